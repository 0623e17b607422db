"""A metric must not show another price, or another rule, than the app's actions use."""

from typing import Annotated

import pytest
from sample_apps.metric_apps import open_pawnshop

import grail
from grail import U64, OracleKey, Price, PriceOf, Token, action
from grail.errors import InvalidInput

Quote = Annotated[Price, PriceOf("gold", "usd")]

PERCENT = 80


class Lender(grail.PooledApp):
    gold: Token
    usd: Token
    oracle: OracleKey
    limit: U64 = 0

    def _compute_limit(self, price):
        price.require_signed(self.oracle, within=0)
        return price.of(1) * PERCENT // 100

    @action
    def update(self, tx, price: Quote):
        tx.pay_in(grail.SATS, 1)
        self.limit = self._compute_limit(price)

    @grail.metric
    def can_borrow(self, price: Quote) -> int:
        return self._compute_limit(price)


def open_lender(net):
    olga = net.wallet("olga")
    gold, usd = (olga.issue(1_000, name).token for name in ("GOLD", "USD"))
    lender = olga.deploy(Lender(gold=gold, usd=usd, oracle=olga))
    olga.set_price(lender, "100 USD per GOLD")
    return lender, olga


def list_updates(lender):
    frame = lender.metrics().history().to_frame()
    return frame[frame.event == "update"].can_borrow


def test_a_helper_that_takes_a_price_keeps_the_deployed_rule(monkeypatch):
    lender, olga = open_lender(grail.simulate())
    monkeypatch.setitem(globals(), "PERCENT", 95)
    olga.use(lender.update())
    assert lender.can_borrow() == lender.state.limit == 80


def test_the_history_has_no_price_of_a_replaced_oracle():
    sim = grail.simulate()
    lender, olga = open_lender(sim)
    olga.use(lender.update())
    oracle = grail.Oracle()
    sim.set(lender, oracle=oracle)
    olga.use(lender.update(oracle.sign(lender, "50 USD per GOLD")))
    assert list(list_updates(lender).isna()) == [False, True]
    sim.set(lender, oracle=olga)
    with pytest.raises(InvalidInput, match="price is missing"):
        olga.use(lender.update())


def test_an_action_that_replaces_a_removed_one_has_its_own_price():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        lender, olga = open_lender(net)
        alice = net.wallet("alice")
        with net.undo():
            txid = alice.pay(10_000, olga).txid
            double_spend = net.session.ledger.get_seen_tx(txid).serialize().hex()
        receipt = alice.use(lender.update())
        olga.set_price(lender, "50 USD per GOLD")
        net.reorg(1, drop=[receipt])
        net.portal.call(net.session.node.call, "generateblock", "raw(6a)", [double_spend])
        net.mine(10)
        olga.use(lender.update())
        assert list(list_updates(lender)) == [lender.state.limit] == [40]


def test_a_loop_of_calls_sees_each_change():
    sim = grail.simulate(automine=False)
    shop, _, bob, olga = open_pawnshop(sim)
    olga.set_price(shop, "2000 USD per GOLD")
    bob.use(shop.borrow(1, "1000 USD"))
    health_factor, blocks = shop.health_factor, shop.blocks
    age = blocks()
    assert health_factor(1) == 2
    with sim.undo():
        olga.set_price(shop, "4000 USD per GOLD")
        assert health_factor(1) == 4
        assert sim.copy().app("SHOP").health_factor(1) == 4
        bob.use(shop.borrow(1, "1000 USD"))
        assert health_factor(1) == 2
        sim.set(shop.positions[0], debt=500 * 10**6)
        assert health_factor(1) == 8
        sim.mine(3)
        assert blocks() == age + 3
        sim.set(shop, oracle=bob)
        with pytest.raises(InvalidInput):
            health_factor(1)
    assert (health_factor(1), blocks()) == (2, age)
