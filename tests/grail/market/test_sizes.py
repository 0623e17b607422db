"""A market's estimated sizes are those of real transactions."""

import pytest

import grail
from grail import U64, Call, Token, action


class Box(grail.PooledApp):
    token: Token

    class Order(grail.Escrow):
        tip: U64

    @action
    def settle(self, tx: Call, order: Order):
        tx.require(order.tip > 0, "no tip")


def deploy_apps(net):
    alice = net.wallet("alice")
    net.wallet("bob")
    for name in "AB":
        alice.issue(10**12, name)
    pool = alice.deploy(grail.Pool(asset_a="A", asset_b="B", fee=30), a=10**9, b=10**9)
    return alice, pool, alice.deploy(Box(token="A"))


def send_in_stages(alice, pool, swaps):
    with alice.together() as t:
        for _ in range(swaps):
            t.swap(pool, "A", 10**5)
        t.add_liquidity(pool, "1_000_000 A")
    return t.receipt


def send_each_kind(alice, pool, box):
    return {
        "payment": alice.pay(10_000, "bob"),
        "transfer": alice.transfer("A", 10**6, "bob"),
        "issue": alice.issue(10**9, "C"),
        "swap": alice.swap(pool, "A", 10**6),
        "deposit": alice.add_liquidity(pool, "1_000_000 A"),
        "order": alice.place(box, {"A": 10**6}, tip=1),
        "two stages": send_in_stages(alice, pool, swaps=1),
        "eight stages": send_in_stages(alice, pool, swaps=7),
    }


@pytest.mark.devnet
def test_estimated_sizes_are_within_a_tenth_of_real_ones():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        real = {kind: r.vsize for kind, r in send_each_kind(*deploy_apps(net)).items()}
    apps = deploy_apps(grail.simulate())
    market = grail.Market(apps[1], [1, 1], traders=None, fee_rate=1, btc_price=1)
    receipts = {}
    market.on_step(lambda _: receipts.update(send_each_kind(*apps)))
    market.run()
    assert {kind: r.fee for kind, r in receipts.items()} == pytest.approx(real, rel=0.1)
