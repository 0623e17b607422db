"""Coverage counts the calls that a program made, and nothing that the SDK ran for itself."""

from __future__ import annotations

import inspect
from pathlib import Path

import pytest
from sample_apps.map_apps import Ledger

import grail
from grail import SATS, U64, Escrow, Guarded, PooledApp, action
from grail.contract.measure.coverage import Coverage, measure_app_coverage
from grail.contract.measure.recording import record_calls
from grail.errors import Unsatisfied

pytestmark = pytest.mark.devnet


def small(tx, amount):
    tx.require(amount < 90_000, "too much")


class Till(PooledApp):
    total: U64 = 0
    closed: bool = False

    class Slip(Guarded):
        amount: U64

    @action
    def pay(self, tx, amount: U64):
        tx.require(
            not self.closed,
            "closed",
        )
        small(tx, amount)
        if amount > 1_000:
            assert amount != 7_777, "unlucky"
            self.total += amount
        else:
            tx.open(self.Slip(amount=amount))
        tx.require(amount - 1 != 12, "thirteen")
        tx.pay_in(SATS, amount)

    @action
    def close(self, tx):
        tx.require(self.total < 2**63, "out of reach")  # pragma: no cover
        self.closed = True

    def doubled(self, slip: Slip):
        return 2 * slip.amount


BIG, LITTLE = "amount is more than 1000", "amount is at most 1000"


@pytest.fixture(scope="module")
def world():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        yield net, alice, alice.deploy(Till, name="TILL"), alice.deploy(Ledger)


@pytest.fixture
def recorded(world):
    with world[0].undo(), record_calls() as found:
        yield found


def measured(recorded, app=Till):
    found = Coverage()
    found.add(measure_app_coverage(app, inspect.getfile(app), recorded.endings))
    return found


def cases(recorded, method, app=Till):
    """Counts by a rule's message or a path's conditions."""
    return {
        item.text.removeprefix("path: ").partition(" (line")[0]: tuple(count)
        for item, count in measured(recorded, app).items.items()
        if item.method == method and item.kind != "line"
    }


def line_of(text):
    [found] = [n for n, line in enumerate(inspect.getsource(Till).splitlines()) if text in line]
    return inspect.getsourcelines(Till)[1] + found


def refused(call, *given):
    with pytest.raises(Unsatisfied):
        call(*given)


def test_compiling_the_audit_costs_and_reading_cover_nothing(world, recorded):
    class Flag(PooledApp):
        up: bool = False

        @action
        def hoist(self, _tx):
            self.up = True

    till = world[2]
    Flag.audit(progress=False)
    grail.costs(Till, timed=False)
    assert (till.state.total, till.positions) == (0, [])
    assert recorded.endings == []
    assert not any(n for count in measured(recorded).items.values() for n in count)


def test_a_call_covers_its_own_path_once(world, recorded):
    """The SDK also plans this call with a hundredth of the amount, which takes the other path."""
    _, alice, till, _ = world
    alice.use(till.pay(5_000))
    alice.use(till.pay(1_300))  # the app refuses a hundredth of this
    assert cases(recorded, "pay") == {
        BIG: (2, None),
        LITTLE: (0, None),
        "too much": (2, 0),
        "closed": (2, 0),
        "unlucky": (2, 0),
        "thirteen": (2, 0),
    }


def test_a_refusal_covers_only_the_rule_that_refused(world, recorded):
    _, alice, till, _ = world
    for amount in (90_000, 7_777, 7_777, 0):  # 0 fails in the subtraction, not in its line's rule
        refused(alice.use, till.pay(amount))
    alice.use(till.close())
    refused(till.preview, alice, till.pay(5))
    assert cases(recorded, "pay") == {
        BIG: (0, None),
        LITTLE: (0, None),
        "too much": (0, 1),
        "closed": (0, 1),
        "unlucky": (0, 2),
        "thirteen": (0, 0),
    }
    assert cases(recorded, "close") == {"the only path": (1, None)}


def test_a_rule_does_not_hold_in_a_call_that_runs_its_line_and_skips_it(world, recorded):
    class Gate(PooledApp):
        last: U64 = 0

        @action
        def enter(self, tx, x: U64):
            _ = tx.require(x < 9, "nine") if x > 5 else None
            self.last = x

    alice = world[1]
    alice.use(alice.deploy(Gate).enter(1))
    assert cases(recorded, "enter", Gate)["nine"] == (0, 0)


def test_a_query_counts_only_when_the_program_asks_it(world, recorded):
    _, alice, till, _ = world
    alice.use(till.pay(5))
    [slip] = till.positions
    assert slip.doubled == 10
    assert cases(recorded, "doubled") == {"the only path": (0, None)}
    assert till.doubled(slip) == 10
    assert cases(recorded, "doubled") == {"the only path": (1, None)}


def test_previews_steps_and_apps_without_their_class_count(world, recorded):
    net, alice, till, ledger = world
    till.preview(alice, till.pay(5))
    with alice.together() as t:
        refused(t.use, ledger.send(alice, 1))
        t.use(net.app("TILL").pay(5_000))
        t.use(ledger.deposit(5_000))
    found = cases(recorded, "pay")
    assert (found[BIG], found[LITTLE], found["unlucky"]) == ((1, None), (1, None), (1, 0))
    assert cases(recorded, "deposit", Ledger) == {"the only path": (1, None)}
    assert cases(recorded, "send", Ledger)["more than you have"] == (0, 1)


def test_a_repeated_call_with_a_key_counts_once(world, recorded):
    _, alice, till, _ = world
    for _ in range(2):
        alice.use(till.pay(5_000), once="rent")
    assert cases(recorded, "pay")[BIG] == (1, None)


def test_lcov_has_the_lines_that_calls_ran(world, recorded):
    _, alice, till, _ = world
    alice.use(till.pay(5_000))
    refused(alice.use, till.pay(7_777))
    found = measured(recorded)
    lines = found.format_lcov(Path(__file__).parent).splitlines()
    assert lines[:2] == ["TN:", "SF:test_coverage.py"]
    ran = {"self.total += amount": 1, "unlucky": 2, "tx.open": 0, "self.closed = True": 0}
    assert {f"DA:{line_of(text)},{n}" for text, n in ran.items()} <= {*lines}
    assert {"BRF:13", "BRH:6"} <= {*lines}
    assert found.percent == pytest.approx(100 * 6 / 13)


def test_each_number_of_escrows_is_a_path(recorded):
    class Counter(PooledApp):
        seen: U64 = 0

        class Order(Escrow):
            pass

        @action
        def count(self, tx, orders: list[Order]):
            tx.require(len(orders) <= 2, "too many")
            self.seen += len(orders)

    assert cases(recorded, "count", Counter) == {
        "1 of Order": (0, None),
        "2 of Order": (0, None),
        "too many": (0, 0),
    }
