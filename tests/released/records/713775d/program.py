"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import apps
import grail

PRICES = [1.0, 1.02, 0.99, 1.03, 1.01, 0.98, 1.04]


def same(got, expected) -> None:
    assert (type(got), got) == (type(expected), expected), f"got {got!r}, expected {expected!r}"


def add_liquidity(net):
    return net.existing("bob").add_liquidity(net.app("POOL"), "1_000_000 GOLD", once="liquidity")


def move_liquidity(net):
    with net.existing("bob").together(once="move") as steps:
        removal = steps.remove_liquidity(net.app("POOL"), "50%")
        steps.add_liquidity(net.app("CHEAP"), removal.gets["GOLD"], removal.gets["USD"])
    return steps.receipt


def begin(net) -> None:
    """Deploy an exchange with a standing price. Open two built-in pools, and move liquidity."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    for token in ("GOLD", "USD"):
        alice.issue(10**12, token)
        net.mine()
        alice.transfer(token, 10**10, bob)
        net.mine()
    app = apps.Booth(gold="GOLD", usd="USD", oracle=alice)
    booth = alice.deploy(app, ounces=10**9, dollars=2 * 10**9, name="BOOTH")
    net.mine()
    alice.set_price(booth, "2 USD per GOLD")
    for name, fee in ("POOL", 30), ("CHEAP", 5):
        alice.create_pool("GOLD", 10**9, "USD", 2 * 10**9, fee=fee, name=name)
        net.mine()
    add_liquidity(net)
    net.mine()
    move_liquidity(net)
    net.mine()


def go_on(net) -> None:
    """Use the apps after `begin`, without their classes."""
    same(add_liquidity(net).earlier, True)
    same(int(net.existing("bob").swap(net.app("BOOTH"), "GOLD", 1_000).amount_out), 1_996)
    net.mine()


def leave(net) -> None:
    """Take out the liquidity that `begin` has put in."""
    bob = net.existing("bob")
    for pool in map(net.app, ("POOL", "CHEAP")):
        assert bob.remove_liquidity(pool, "max").gets["GOLD"] > 400_000
        net.mine()
        same(len(bob.liquidity(pool)), 0)


def make_market(net):
    traders = grail.Traders(per_step=2, size=0.002, tolerance=1)
    return grail.Market([net.app("POOL")], PRICES, traders=traders, fee_rate=0)


def serve_steps(net, count: int) -> list[int]:
    """Serve the market for some blocks, and return the steps that had trades."""
    market = make_market(net)
    with market.serve(net.existing("alice").keep()) as keeper:
        for _ in range(count):
            net.mine()
            keeper.step()
        assert not keeper.errors, keeper.errors
    net.mine()
    return sorted({trade.step for trade in market.trades})
