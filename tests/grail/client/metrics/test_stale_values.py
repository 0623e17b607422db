"""A metric must not show another price, or another rule, than the app's actions use."""

from typing import Annotated
from unittest.mock import patch

import pytest
from sample_apps.metric_apps import open_pawnshop

import grail
from grail import U64, OracleKey, Price, PriceOf, Token, action
from grail.client.metrics.runner import MetricRunner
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


class Locker(grail.PooledApp):
    """Its coins hold any token, and a view method of one coin is shared by its metrics."""

    factor: U64 = 1

    class Box(grail.Guarded):
        owner: grail.Owner
        token: Token

    def weigh(self, box: Box) -> U64:
        return box.holds(box.token) * self.factor

    @action
    def store(self, tx, token: Token, amount: U64):
        tx.pay_in(token, amount, to=tx.open(self.Box(owner=tx.sender, token=token)))

    @grail.metric
    def weight(self, box: Box) -> int:
        return self.weigh(box) + box.holds(box.token)


def test_a_metric_sees_new_tokens_and_changed_coins_and_lists_tokens_only_then():
    sim = grail.simulate(automine=False)
    ann = sim.wallet("ann")
    locker = ann.deploy(Locker())
    for name, amount in ("GOLD", 5), ("OIL", 7):
        ann.issue(100, name)
        ann.use(locker.store(name, amount))
        assert locker.weight(locker.positions[-1]) == 2 * amount
    with sim.undo():
        ann.use(locker.store("GOLD", 1))
        assert locker.weight(3) == 2
    ann.use(locker.store("GOLD", 2))
    sim.set(locker, factor=10)

    with patch.object(MetricRunner, "set_other_tokens", side_effect=AssertionError):
        assert [locker.weight(box) for box in locker.positions] == [55, 77, 22]
    assert [locker.weigh(box) for box in locker.positions] == [50, 70, 20]


class Tariff(grail.PooledApp):
    apps_may_read = True
    rates: grail.Map[U64, U64] = grail.Map(capacity=7)


class Toll(grail.PooledApp):
    tariff: Tariff
    extras: grail.Map[U64, U64] = grail.Map(capacity=7)

    @grail.metric
    def toll(self) -> int:
        # These edits change only the metric's own copies.
        return self.tariff.rates.pop(0, 0) + self.extras.pop(0, 0)


def test_a_loop_prepares_one_state_and_sees_each_change_of_maps_and_other_apps():
    sim = grail.simulate(automine=False)
    ann = sim.wallet("ann")
    tariff = ann.deploy(Tariff())
    app = ann.deploy(Toll(tariff=tariff))
    assert app.toll() == 0
    sim.set(app, extras={0: 1})
    assert app.toll() == 1
    with sim.undo():
        sim.set(tariff, rates={0: 10})
        assert app.toll() == 11
    sim.set(tariff, rates={0: 20})  # after as many changes as in the undone block
    assert app.toll() == 21
    with patch.object(MetricRunner, "_build_state", side_effect=AssertionError):
        assert app.toll() == 21


class ListedLocker(Locker):
    """Its map names tokens that a metric meets only when it reads the keys."""

    apps_may_read = True
    weights: grail.Map[Token, U64] = grail.Map(capacity=7)

    @action
    def tip(self, tx, sats: U64):
        tx.pay_in(grail.SATS, sats)

    @grail.metric
    def listed_count(self) -> int:
        return len(list(self.weights.items()))

    @grail.metric
    def listed_units(self) -> int:
        return sum(self.holds(token) for token in self.weights)


class LockerWatch(grail.PooledApp):
    locker: ListedLocker

    @grail.metric
    def sats(self) -> int:
        return self.locker.holds(grail.SATS)

    @grail.metric
    def listed_units(self) -> int:
        return sum(self.locker.holds(token) for token in self.locker.weights)


def open_listed_locker():
    sim = grail.simulate(automine=False)
    ann = sim.wallet("ann")
    ann.issue(100, "GOLD")
    locker = ann.deploy(ListedLocker())
    ann.use(locker.tip(777))
    sim.set(locker, weights={"GOLD": 2})
    return ann, locker


@pytest.mark.parametrize("has_read_keys", [False, True])
def test_an_app_holds_none_of_a_token_that_only_its_map_names(has_read_keys):
    _, locker = open_listed_locker()
    if has_read_keys:
        assert locker.listed_count() == 1
    assert locker.listed_units() == 0


def test_a_loop_reads_another_apps_holdings_after_other_reads_have_met_new_tokens():
    ann, locker = open_listed_locker()
    watch = ann.deploy(LockerWatch(locker=locker))
    sats = watch.sats()
    assert sats >= 777
    assert watch.listed_units() == 0
    assert watch.metrics()["sats"] == sats
    assert (watch.sats(), watch.listed_units()) == (sats, 0)
