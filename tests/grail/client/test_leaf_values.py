"""The wallet's guards see each field of a record, and the value of an `X | None`."""

from dataclasses import dataclass
from typing import NamedTuple

import pytest
from generators.grouped_apps import Till, open_rival
from scenarios.risks import send_despite_risk

import grail
from grail import I64, SATS, U64, Guarded, Map, Owner, PooledApp, Seal, action
from grail.client.guards.name_clashes import AppWarning
from grail.errors import InvalidInput, LimitMissed


class Key(NamedTuple):
    market: U64
    who: Owner


class Stake(NamedTuple):
    units: U64
    since: U64


@dataclass
class Account:
    stake: Stake = Stake(0, 0)  # noqa: RUF009 -- a tuple


class Payment(NamedTuple):
    to: Owner
    amount: U64


class Bid(NamedTuple):
    seal: Seal
    lot: U64


class Sale(PooledApp):
    price: U64 = 100
    count: U64 = 0
    units: Map[Key, U64] = Map(capacity=7)
    accounts: Map[Owner, Account] = Map(capacity=7)
    credits: Map[Owner, I64 | None] = Map(capacity=7)
    heirs: Map[Key, U64] = Map(capacity=7)

    class Bond(Guarded):
        stake: Stake

    class Sealed(Guarded):
        bid: Bid

    def _buy(self, tx):
        tx.pay_in(SATS, 10_000)
        return 100_000_000 // self.price

    @action
    def move(self, _tx, price: U64):
        self.price = price
        self.count += 1

    @action
    def record_key(self, tx):
        self.units[Key(1, tx.sender)] += self._buy(tx)

    @action
    def inner_record(self, tx):
        account = self.accounts[tx.sender]
        account.stake = Stake(account.stake.units + self._buy(tx), tx.height)

    @action
    def optional(self, tx):
        self.credits[tx.sender] = self._buy(tx)

    @action
    def counted_key(self, tx):
        self.units[Key(self.count, tx.sender)] = self._buy(tx)
        self.count += 1

    @action
    def priced_key(self, tx):
        self.units[Key(self.price, tx.sender)] = 5

    @action
    def pay_price(self, tx):
        tx.pay_in(SATS, 100 * self.price)
        self.units[Key(1, tx.sender)] += 100 * self.price

    @action
    def owe_price(self, tx):
        self.credits[tx.sender] = I64(0) - self.price

    @action
    def zero_or_none(self, tx):
        self.credits[tx.sender] = 0 if self.price == 100 else None

    @action
    def bond(self, tx):
        tx.open(self.Bond(stake=Stake(self._buy(tx), tx.height + 1_000)), {SATS: 5_000})

    @action
    def bid(self, tx, bid: Bid):
        tx.open(self.Sealed(bid=bid), {SATS: 5_000})

    @action
    def swap(self, tx, order: Stake):
        tx.pay_in(SATS, order.units)
        tx.mint(order.units * 100_000 // (order.units + 100_000))

    @action
    def name_heir(self, _tx, heir: Owner):
        self.heirs[Key(1, heir)] = 1

    @action
    def pay(self, tx, payments: list[Payment], to: Owner | None = None):
        tx.pay_in(SATS, payments[0].amount)
        tx.pay_out(SATS, payments[0].amount, to=to or payments[0].to)


def deploy_apps(net):
    alice = net.wallet("alice")
    token = alice.issue(10, "USD").token
    net.mine()
    till = alice.deploy(Till(usd=token), name="TILL")
    sale = alice.deploy(Sale, name="SALE")
    net.mine()
    return net, alice, sale, till


@pytest.fixture(scope="module")
def local_stage():
    with grail.local(1, 1, proofs=False) as net:
        yield deploy_apps(net)


@pytest.fixture(params=["simulated", "local"])
def stage(request):
    if request.param == "local":
        stage = request.getfixturevalue("local_stage")
    else:
        stage = deploy_apps(grail.simulate(automine=False))
    with stage[0].undo():
        yield stage


@pytest.fixture
def front_run(local_stage):
    net, alice, sale, _ = local_stage

    def move_price(price):
        rival, handle = open_rival(net, sale, Sale)
        rival.use(handle.move(price))
        return alice, sale

    with net.undo():
        yield move_price


@pytest.mark.parametrize("name", ["record_key", "inner_record", "optional", "counted_key"])
def test_the_default_limit_stops_a_loss_and_names_the_slippage_that_allows_it(front_run, name):
    alice, sale = front_run(1_000)
    with pytest.raises(LimitMissed) as caught:
        alice.use(sale.action(name)())
    assert (caught.value.got, caught.value.expected) == ("100000", "1000000")
    assert "slippage=9000" in caught.value.hint
    assert alice.use(sale.action(name)(), slippage=9_000).wrote


def test_a_loss_beyond_any_slippage_is_allowed_by_a_preview(front_run):
    alice, sale = front_run(1_000)
    with pytest.raises(LimitMissed) as caught:
        alice.use(sale.owe_price(), slippage=10_000)
    assert "preview" in caught.value.hint
    assert alice.use(sale.preview(alice, sale.owe_price())).wrote == {"credits[alice]": -1_000}


@pytest.mark.parametrize("name", ["inner_record", "counted_key", "pay_price", "zero_or_none"])
def test_the_default_limit_allows_a_change_that_is_no_loss(front_run, name):
    alice, sale = front_run(50)
    assert alice.use(sale.action(name)()).wrote


def test_a_key_does_not_follow_a_price(front_run):
    alice, sale = front_run(1_000)
    with pytest.raises(LimitMissed):
        alice.use(sale.priced_key())


@pytest.mark.parametrize("name", ["bond", "inner_record"])
def test_a_preview_outlasts_a_block_but_not_a_moved_price(stage, name):
    net, alice, sale, _ = stage
    preview = sale.preview(alice, sale.action(name)())
    net.mine()
    with net.undo():
        alice.use(preview)
    alice.use(sale.move(125))
    with pytest.raises(LimitMissed, match=r"stake\.units") as caught:
        alice.use(preview)
    assert "slippage=200" in caught.value.hint


def test_a_large_balance_hides_no_change_of_a_previewed_update(stage):
    _, alice, sale, _ = stage
    for call in (sale.move(1), sale.inner_record(), sale.move(1_000)):
        alice.use(call)
    preview = sale.preview(alice, sale.inner_record())
    alice.use(sale.move(500))
    with pytest.raises(LimitMissed):
        alice.use(preview)


def test_a_preview_tells_none_from_zero(stage):
    _, alice, sale, _ = stage
    preview = sale.preview(alice, sale.zero_or_none())
    alice.use(sale.move(101))
    with pytest.raises(LimitMissed) as caught:
        alice.use(preview, slippage=10_000)
    assert (caught.value.got, caught.value.expected) == ("None", "0")


def test_a_preview_may_overwrite_a_value_that_has_changed(stage):
    _, alice, sale, _ = stage
    preview = sale.preview(alice, sale.optional())
    alice.use(sale.optional())
    assert alice.use(preview).wrote == preview.wrote


def test_a_lost_payment_is_rejected_unless_the_app_has_stored_the_payee(stage):
    _, alice, sale, till = stage
    with pytest.raises(InvalidInput, match="TILL"):
        alice.use(sale.pay([Payment(till, 5_000)]))
    with pytest.raises(InvalidInput, match="TILL"):
        alice.use(sale.pay([Payment(alice, 5_000)], till))
    alice.use(sale.name_heir(till))
    with pytest.warns(AppWarning, match="TILL"):
        alice.use(sale.pay([Payment(till, 5_000)]))


def test_a_reused_seal_in_a_record_needs_a_preview(stage):
    _, alice, sale, _ = stage
    secret = grail.Secret(7)
    alice.use(sale.bid(Bid(secret, 1)))
    send_despite_risk(alice, sale, sale.bid(Bid(secret, 2)))


def test_a_large_trade_in_a_record_warns(stage):
    _, alice, sale, _ = stage
    assert sale.preview(alice, sale.swap(Stake(200_000, 0))).warning
    assert not sale.preview(alice, sale.swap(Stake(5_000, 0))).warning
