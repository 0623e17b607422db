"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import apps
import grail

PRICES = [1.0, 1.02, 0.99, 1.03, 1.01, 0.98, 1.04]


def same(got, expected) -> None:
    assert (type(got), got) == (type(expected), expected), f"got {got!r}, expected {expected!r}"


def open_pools(net) -> None:
    """Give Alice, Bob and Carol both tokens, and open two equal built-in pools."""
    alice = net.wallet("alice")
    for token in ("GOLD", "USD"):
        alice.issue(10**12, token)
        net.mine()
        for name in ("bob", "carol"):
            alice.transfer(token, 10**10, net.wallet(name))
            net.mine()
    for name in ("POOL", "OTHER"):
        alice.create_pool("GOLD", 10**9, "USD", 2 * 10**9, name=name)
        net.mine()


def deploy_router(net, exchange: str, name: str):
    router = apps.Router(usd="USD", gold="GOLD", exchange=net.app(exchange))
    return net.existing("alice").deploy(router, name=name)


def deposit_dollars(net):
    """Send two actions of one pool, which is a transaction with two stages."""
    with net.existing("bob").together(once="dollars") as steps:
        steps.add_liquidity(net.app("POOL"), steps.swap(net.app("POOL"), "USD", 10**5).amount_out)
    return steps.receipt


def begin(net) -> None:
    """Deploy ROUTER, which trades through an adapter, and LOTS, which needs none. Use all apps."""
    open_pools(net)
    alice, bob = net.existing("alice"), net.existing("bob")
    alice.deploy(apps.Kiosk(usd="USD", gold="GOLD"), stock=10**6, name="KIOSK")
    safe = alice.deploy(apps.Safe(gold="GOLD"), name="SAFE")
    net.mine()
    router = deploy_router(net, "POOL", "ROUTER")
    net.mine()
    lots = deploy_router(net, "KIOSK", "LOTS")
    net.mine()

    same(int(bob.use(router.buy(1_000, 495)).returned), 498)
    net.mine()
    same(int(bob.use(lots.buy(1_050, 500)).returned), 500)
    net.mine()
    bob.use(safe.put(700))
    net.mine()
    deposit_dollars(net)
    net.mine()


def go_on(net) -> None:
    """Use the apps after `begin`, without their classes. Each exchange takes the whole amount."""
    bob = net.existing("bob")
    same(deposit_dollars(net).earlier, True)
    assert 490 <= bob.use(net.app("ROUTER").buy(1_000, 490)).returned <= 500
    net.mine()

    with bob.together() as steps:
        for _ in range(2):
            steps.use(net.app("SAFE").take(100))
    same(int(steps.receipt.gets["GOLD"]), 200)
    net.mine()


def make_market(net):
    traders = grail.Traders(per_step=2, size=0.002, tolerance=1)
    return grail.Market([net.app("POOL")], PRICES, traders=traders, fee_rate=0)
