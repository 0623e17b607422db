"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import warnings

import apps
import grail


def same(got, expected) -> None:
    assert (type(got), got) == (type(expected), expected), f"got {got!r}, expected {expected!r}"


def add_liquidity(net):
    return net.existing("bob").add_liquidity(net.app("EXCHANGE"), "100 EUR", once="liquidity")


def begin(net) -> None:
    """Deploy an exchange, and add liquidity. Leave an order open at each of its two desks."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    for token in ("EUR", "USD"):
        alice.issue(f"1_000_000 {token}", token, decimals=2)
        net.mine()
        alice.transfer(token, f"1_000 {token}", bob)
        net.mine()
    app = apps.SharedExchange(eur="EUR", usd="USD")
    exchange = alice.deploy(app, euros="10_000 EUR", dollars="12_500 USD", name="EXCHANGE")
    net.mine()
    same(int(add_liquidity(net).gets["USD"]), -12_500)
    net.mine()
    first = grail.OrderDesk.deploy(net, alice, exchange)
    net.mine()
    bob.place(first.sell("USD", "50 USD", price="1 EUR"))
    net.mine()
    with warnings.catch_warnings(action="ignore"):  # of the open order at the first desk
        second = grail.OrderDesk.deploy(net, alice, exchange)
    net.mine()
    bob.place(second.sell("EUR", "40 EUR", price="1.5 USD"))
    net.mine()


def go_on(net) -> None:
    """Use the apps after `begin`, without their classes."""
    bob, exchange = net.existing("bob"), net.app("EXCHANGE")
    same(add_liquidity(net).earlier, True)
    same(len(grail.OrderDesk(net, exchange).orders(bob)), 2)
    quoted = int(exchange.quote("USD", "20 USD").amount_out)
    same(int(bob.swap(exchange, "USD", "20 USD").amount_out), quoted)
    net.mine()
    [before] = bob.liquidity(exchange)
    bob.add_liquidity(exchange, "10 EUR")
    net.mine()
    [after] = bob.liquidity(exchange)
    assert after.share > before.share


def leave(net) -> None:
    """Take out all that `begin` has put in: the orders at both desks, and the liquidity."""
    bob, exchange = net.existing("bob"), net.app("EXCHANGE")
    desk, refunds = grail.OrderDesk(net, exchange), {}
    for order in desk.orders(bob):
        refunds |= bob.use(desk.cancel(order)).gets
        net.mine()
    same((int(refunds["USD"]), int(refunds["EUR"])), (5_000, 4_000))
    same(len(desk.orders(bob)), 0)
    assert bob.remove_liquidity(exchange, "max").gets["EUR"] > 10_000
    net.mine()
    same(len(bob.liquidity(exchange)), 0)
