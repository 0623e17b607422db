"""A class that runs as plain Python is exact, remembers only its fields, and explains mistakes."""

# ruff: noqa: ARG002

import collections
import heapq
import pydoc
from contextlib import suppress
from types import SimpleNamespace

import numpy as np
import pytest

import grail
from grail import SATS, U64, PooledApp, Token, action
from grail.errors import InvalidInput, Unsatisfied

KEPT = np.int64(997)
FEES = np.array([3, 997])

# A deploy also warns of a class that no chain would take.
pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


class Exact(PooledApp):
    @action
    def product(self, tx, n: U64):
        return KEPT * n * n

    @action
    def others(self, tx, n: U64):
        return (KEPT + n) * n + (KEPT // n + KEPT % n)

    @action
    def row(self, tx, n: U64):
        return (FEES * n)[1] * n

    @action
    def less(self, tx, n: U64):
        return KEPT - n


def test_numpys_integers_do_not_wrap():
    alice, n = grail.simulate().wallet("alice"), 2**63 + 5
    app = alice.deploy(Exact)
    assert alice.use(app.product(n)).returned == alice.use(app.row(n)).returned == 997 * n * n
    assert alice.use(app.others(n)).returned == (997 + n) * n + 997
    assert alice.use(app.product(10**12)).returned == 997 * 10**24
    with pytest.raises(Unsatisfied):
        alice.use(app.less(998))


HEAP, QUEUE, SETTINGS, COUNT = [0] * 2_000, collections.deque(), SimpleNamespace(total=0), 0


class Forgets(PooledApp):
    sizes = {"seen": [], "kinds": set()}  # noqa: RUF012

    @action
    def add(self, tx, size: U64):
        global COUNT
        COUNT += size
        SETTINGS.total += size
        heapq.heappush(HEAP, size)
        QUEUE.append(size)
        self.sizes["seen"].append(size)
        self.sizes["kinds"].add(size)
        tx.require(size != 13, "not 13")
        return sum(
            (COUNT, SETTINGS.total, *HEAP, *QUEUE, *self.sizes["seen"], *self.sizes["kinds"])
        )


@pytest.mark.usefixtures("unchecked_deploys")
def test_what_is_no_field_is_forgotten_after_each_call():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    app = alice.deploy(Forgets, name="APP")
    with suppress(Unsatisfied):
        alice.use(app.add(13))
    app.preview(alice, app.add(1_000))
    other = sim.copy()
    other.wallet("alice").use(other.app("APP").add(10_000))
    with pytest.warns(UserWarning, match="Forgets.add"):
        assert alice.use(app.add(1)).returned == 6


class Habits(PooledApp):
    @action
    def clock(self, tx, a: Token, b: Token):
        return tx.timestamp

    @action
    def sort(self, tx, a: Token, b: Token):
        tx.require(a < b)

    @action
    def make(self, tx, a: Token, b: Token):
        tx.mint(a, 100)


class Unset(PooledApp):
    other: Exact = None

    @action
    def go(self, tx):
        tx.pay_in(SATS, 1_000)


@pytest.mark.parametrize(
    ("name", "fact"), [("clock", "tx.height"), ("sort", "Token"), ("make", "Token")]
)
def test_a_habit_from_solidity_gets_its_line_and_no_internal_name(name, fact):
    alice = grail.simulate().wallet("alice")
    tokens = [alice.issue(1_000, each).token for each in ("GOLD", "USD")]
    with pytest.raises(InvalidInput, match=r"test_plain_python\.py:\d+") as refused:
        alice.use(alice.deploy(Habits).action(name)(*tokens))
    assert fact in f"{refused.value} {refused.value.hint}"
    assert "Plain" not in str(refused.value)


def test_an_app_field_with_a_default_is_named():
    with pytest.raises(InvalidInput, match="other"):
        grail.simulate().wallet("alice").deploy(Unset())


def test_the_help_of_call_has_no_old_names():
    shown = pydoc.render_doc(grail.Call, renderer=pydoc.plaintext)
    assert "pay_in" in shown
    assert "state_of" not in shown


class Prints(PooledApp):
    @action
    def buy(self, tx, n: U64):
        cost = n // 3
        print(cost)
        tx.pay_in(SATS, cost)


def test_a_printed_quotient_that_is_then_rounded_up_says_so(capsys):
    alice = grail.simulate().wallet("alice")
    alice.use(alice.deploy(Prints).buy(10_000))
    out, err = capsys.readouterr()
    assert "3333" in out
    assert "3,334" in err
