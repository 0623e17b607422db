"""What Python can say in an app's method, and what it cannot: with the line, and what to write."""

# ruff: noqa: ARG001 -- not every method needs `tx`

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cache
from typing import Any

import pytest

from grail.contract.app_class.call import Call
from grail.contract.compiled.execution_paths import Outcome
from grail.contract.datatypes.values import U64, Token, ceil_div, where
from grail.contract.pipeline.pooled_compiler import describe
from grail.contract.pooled_app import CARRIER, PooledApp, action
from grail.errors import Unsatisfied
from grail.protocol.charms.fact_list import IN, OUT, OWN, Fact, Name

RATES = [3, 5, 7]


class Base(PooledApp):
    """Two numbers and a flag; each test adds one action."""

    coin: Token
    a: U64 = 7
    b: int = 9
    on: bool = False


@cache
def app(method: Callable[..., None]) -> type[PooledApp]:
    return type("App", (Base,), {"act": action(method), "__module__": __name__})


def run(method: Callable[..., None], x: int, **others: int) -> tuple[int, int, bool]:
    """a, b and on after the method with these arguments."""
    described = describe(app(method))
    fields = [name for name, _ in described.coins[0].fields]
    before = {"last_block": 5, "shares": 0, "opened": 0, "coin": 77, "a": 7, "b": 9, "on": 0}
    facts = {Fact(Name.STATE, (IN, 0, 0, i)): before[name] for i, name in enumerate(fields)}
    facts |= {Fact(Name.UNITS, (IN, 0, 0, ref)): 1_000 for ref in described.tokens}
    facts |= {Fact(Name.UNITS, (IN, 0, 0, OWN)): 0, Fact(Name.SATS, (IN, 0, 0)): CARRIER + 60}
    act = described.get_method("act")
    private = {"x": x, **others}
    outcome = act.follow(facts, private)
    prove(described, outcome, facts, private)
    after = dict(zip(fields, map(outcome.evaluate_terms, outcome.way.coins[0].fields), strict=True))
    return after["a"], after["b"], bool(after["on"])


def prove(
    described: Any, outcome: Outcome, facts: dict[Fact, int], private: dict[str, int]
) -> None:
    """The circuit holds of the transaction that the outcome describes."""
    way = outcome.way
    pool = way.coins[0]
    found = dict(facts)
    found |= {
        Fact(Name.STATE, (OUT, 0, 0, i)): outcome.evaluate_terms(t)
        for i, t in enumerate(pool.fields)
    }
    found |= {
        Fact(Name.UNITS, (OUT, 0, 0, ref)): outcome.evaluate_terms(t) for ref, t in pool.units
    }
    found[Fact(Name.SATS, (OUT, 0, 0))] = outcome.evaluate_terms(pool.sats)
    spec = described.compiled.bundle.action(way.action)
    ordered = [found[fact] for fact in spec.facts]
    described.compiled.check(way.action, bytes(32), ordered, private)


def if_else(self: Any, tx: Call, x: U64) -> None:
    if x > self.a:
        self.a = x
    else:
        self.b += 1


def elif_and_return(self: Any, tx: Call, x: U64) -> None:
    if x < 5:
        return
    if x < 50:
        self.a = x
        return
    self.b = x


def min_max_ternary(self: Any, tx: Call, x: U64) -> None:
    self.a = min(x, self.b) + max(x, 3)
    self.b = x if self.on else self.b


def chained_and_or_not(self: Any, tx: Call, x: U64) -> None:
    if (3 < x <= 90 and not self.on) or x == 95:
        self.on = True


def truth_of_a_number(self: Any, tx: Call, x: U64) -> None:
    if x % 2:
        self.a += 1


def loop_over_constants(self: Any, tx: Call, x: U64) -> None:
    for rate in RATES:
        self.a += x * rate // 10
    self.b = sum(x + i for i in range(3))


def where_and_divisions(self: Any, tx: Call, x: U64) -> None:
    self.a = where(x > self.b, x, self.b) + ceil_div(x, 7) + x % 7


def match_statement(self: Any, tx: Call, x: U64) -> None:
    match x:
        case 5:
            self.a = 1
        case _:
            self.b = 1


def only_copied(self: Any, tx: Call, x: U64) -> None:
    self.a = x


@pytest.mark.parametrize("x", [0, 3, 5, 49, 50, 90, 95])
@pytest.mark.parametrize(
    ("method", "expected"),
    [
        (if_else, lambda x: (x, 9, False) if x > 7 else (7, 10, False)),
        (elif_and_return, lambda x: (7 if x < 5 or x >= 50 else x, 9 if x < 50 else x, False)),
        (min_max_ternary, lambda x: (min(x, 9) + max(x, 3), 9, False)),
        (chained_and_or_not, lambda x: (7, 9, 3 < x <= 90 or x == 95)),
        (truth_of_a_number, lambda x: (7 + x % 2, 9, False)),
        (loop_over_constants, lambda x: (7 + sum(x * r // 10 for r in RATES), 3 * x + 3, False)),
        (where_and_divisions, lambda x: (max(x, 9) - -x // 7 + x % 7, 9, False)),
        (match_statement, lambda x: (1, 9, False) if x == 5 else (7, 1, False)),
        (only_copied, lambda x: (x, 9, False)),
    ],
)
def test_python_means_what_it_says(
    method: Callable[..., None], expected: Callable[[int], tuple[int, int, bool]], x: int
) -> None:
    assert run(method, x) == expected(x)


def test_rules_follow_a_constant_that_got_another_value(monkeypatch: pytest.MonkeyPatch) -> None:
    """A notebook's user writes another number into one cell, and runs only that one again."""
    before = run(loop_over_constants, 50)
    monkeypatch.setitem(globals(), "RATES", [9, 5, 7])
    assert run(loop_over_constants, 50)[0] == before[0] + 50 * 9 // 10 - 50 * 3 // 10


def test_a_list_that_holds_itself_may_stand_beside_an_app(monkeypatch: pytest.MonkeyPatch) -> None:
    ring: list[Any] = []
    ring.append(ring)
    monkeypatch.setitem(globals(), "a", ring)  # as the app's field is called
    assert run(loop_over_constants, 50)[0] == 7 + 15 + 25 + 35


def one_of_two(self: Any, tx: Call, x: U64, y: U64, first: bool) -> None:
    if first:
        self.a = x + 1
    else:
        self.a = y + 1


def test_an_argument_may_count_in_one_branch_alone() -> None:
    assert [run(one_of_two, 20, y=30, first=first)[0] for first in (1, 0)] == [21, 31]


def raising(self: Any, tx: Call, x: U64) -> None:
    if x > 50:
        raise AssertionError("too much")
    if x < 3:
        tx.require(False, "too little")
    self.a = x


def requiring(self: Any, tx: Call, x: U64) -> None:
    tx.require(x >= 3 and x <= 50, "out of range")
    assert x != 7, "unlucky"
    self.a = x


def computing(self: Any, tx: Call, x: U64) -> None:
    tx.require((self.a + x) * (self.b - 1) <= 200, "product")
    tx.require(x * 2 + self.b * 4 >= 42, "sum")
    tx.require((x + self.b) * 100 <= self.a * 200 + 50, "percent")
    tx.require(where(x == 4, x + 6, self.b) <= 9, "choice")
    rest = self.b % 5  # has no name
    tx.require(rest * 100 >= x * 90, "nameless")
    self.a = x


@pytest.mark.parametrize(
    ("x", "said"),
    [
        (21, "product: (a + x) * (b - 1) is 224, expected at most 200"),
        (2, "sum: 2 * x + 4 * b is 40, expected at least 42"),
        (12, "percent: x + b is 21, expected at most 14"),
        (5, "nameless: got 4, expected at least 5"),
        (4, "choice: where(x == 4, x + 6, b) is 10, expected at most 9"),
    ],
)
def test_a_refusal_says_what_the_app_says(x: int, said: str) -> None:
    with pytest.raises(Unsatisfied, match=re.escape(said)):
        run(computing, x)


@pytest.mark.parametrize(
    ("method", "x", "said"),
    [
        (raising, 51, "too much: x is 51, expected at most 50"),
        (raising, 2, "too little"),
        (requiring, 2, "out of range"),
        (requiring, 51, "out of range"),
        (requiring, 7, "unlucky"),
    ],
)
def test_a_way_that_ends_in_a_refusal(method: Callable[..., None], x: int, said: str) -> None:
    assert run(method, 20) == (20, 9, False)
    with pytest.raises(Unsatisfied, match=said):
        run(method, x)
