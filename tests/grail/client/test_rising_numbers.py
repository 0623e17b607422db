"""The default limit rejects a large rise of a number that may be a price or a debt."""

import re
from dataclasses import dataclass

import pytest
from generators.grouped_apps import open_rival

import grail
from grail import SATS, U64, Map, Owner, action
from grail.errors import LimitMissed


@dataclass(frozen=True)
class Position:
    size: U64
    entry_price: U64


class Futures(grail.PooledApp):
    price: U64 = 1_000
    count: U64 = 1
    positions: Map[Owner, Position | None] = Map(capacity=3)
    numbers: Map[Owner, U64] = Map(capacity=3)

    @action
    def move(self, _tx, price: U64):
        self.price = price
        self.count += 1

    @action
    def go_long(self, tx):
        tx.pay_in(SATS, 50_000)
        self.positions[tx.sender] = Position(5, self.price + 3)

    @action
    def lock_price(self, tx):
        tx.pay_in(SATS, 50_000)
        self.numbers[tx.sender] = self.price

    @action
    def borrow(self, tx):
        tx.mint(5)
        self.numbers[tx.sender] += 5 * self.price

    @action
    def repay(self, tx):
        tx.pay_in(SATS, 2_000)
        self.numbers[tx.sender] = self.numbers[tx.sender] * self.price // 1_000 - 2_000

    @action
    def claim(self, tx):
        tx.mint(self.price)
        self.numbers[tx.sender] += self.price

    @action
    def take_ticket(self, tx):
        self.numbers[tx.sender] = self.count
        self.count += 1


@pytest.fixture(scope="module")
def stage():
    with grail.local(1, 1, proofs=False) as net:
        alice = net.wallet("alice")
        app = alice.deploy(Futures)
        net.mine()
        yield net, alice, app


@pytest.fixture
def front_run(stage):
    net, alice, app = stage

    def move_price(price):
        rival, handle = open_rival(net, app, Futures)
        rival.use(handle.move(price))
        return alice, app

    with net.undo():
        yield move_price


@pytest.mark.parametrize("name", ["go_long", "lock_price", "borrow"])
def test_a_raised_price_or_debt_needs_the_slippage_of_the_hint(front_run, name):
    alice, app = front_run(1_500)
    with pytest.raises(LimitMissed) as caught:
        alice.use(app.action(name)())
    details = caught.value.details
    assert "[alice]" in details["entry"]
    assert int(details["current"]) / int(details["quoted"]) == pytest.approx(1.5, rel=0.01)
    slippage = int(re.search(r"slippage=(\d+)", caught.value.hint)[1])
    assert alice.use(app.action(name)(), slippage=slippage).wrote


@pytest.mark.parametrize(
    ("name", "price", "slippage"),
    [
        ("go_long", 1_100, 50),
        ("go_long", 1_400, 5_000),
        ("claim", 2_000, 50),
        ("take_ticket", 1, 50),
    ],
)
def test_a_small_allowed_or_harmless_rise_passes(front_run, name, price, slippage):
    alice, app = front_run(price)
    assert alice.use(app.action(name)(), slippage=slippage).wrote


def test_a_rise_stops_a_call_and_a_block_until_they_are_previewed(stage, front_run):
    alice, app = front_run(2_000)
    with pytest.raises(LimitMissed):
        alice.use(app.go_long())
    with pytest.raises(LimitMissed), alice.together() as tx:
        tx.use(app.go_long())
    assert alice not in app.state.positions
    with stage[0].undo(), alice.together() as tx:
        tx.use(app.go_long())
        tx.preview()
    assert tx.receipt.steps[0].wrote
    alice.use(app.preview(alice, app.go_long()))
    assert app.state.positions[alice].entry_price == 2_003


def test_a_lower_number_is_still_rejected_since_it_may_be_shares(front_run):
    alice, app = front_run(500)
    with pytest.raises(LimitMissed):
        alice.use(app.go_long())


def test_a_repayment_that_now_raises_the_debt_needs_a_preview(stage, front_run):
    net, alice, app = stage
    alice.use(app.borrow())
    net.mine()
    front_run(3_000)
    with pytest.raises(LimitMissed):
        alice.use(app.repay())
    assert app.state.numbers[alice] == 5_000
    alice.use(app.preview(alice, app.repay()))
    assert app.state.numbers[alice] == 13_000
