"""A method that an invariant or a metric calls runs once, and as it does in the app."""

from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple
from unittest.mock import patch

import pytest

from grail import I64, U64, Map, Owner, PooledApp, action
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput
from grail.contract.audit.views import get_state_view

ALICE = OWNERS[0]


class Side(Enum):
    BUY = 1
    SELL = 2


class Amounts(NamedTuple):
    base: U64
    quote: U64


@dataclass
class Order:
    owner: Owner
    side: Side = Side.BUY
    size: U64 = 0


@dataclass(frozen=True, slots=True)
class Quote:
    amounts: Amounts
    change: I64


@dataclass
class Scratch:
    size: U64
    doubled: U64 = field(init=False)

    def __post_init__(self):
        self.size += 1
        self.doubled = 2 * self.size


@dataclass(frozen=True, eq=False)
class Tier:
    fee: U64


GOLD = Tier(1)
MINIMUM = Amounts(1, 2)


class Book(PooledApp):
    paused: bool = False
    orders: Map[U64, Order] = Map()

    @action
    def add(self, tx):
        self.orders[1] = Order(tx.sender, Side.SELL, 7)

    def amounts(self, key: U64) -> Amounts:
        return Amounts(self.orders[key].size, 2 * self.orders[key].size)

    def order(self, key: U64):
        return self.orders[key]

    def helpers(self):
        order = self.order(1)
        return (
            self._quote().change,
            self._scratch().size,
            self._table()[1].base,
            self._is_open_for(order, Side.SELL, self.amounts(1)),
            self._is_open_for_all(1, 2),
            self._grow(Scratch(1)),
            self._below_zero().base,
            self._rate(self._constants()[0]),
            self._charge([1]).base,
        )

    def _constants(self):
        return GOLD, MINIMUM

    def _rate(self, tier):
        return 1 if tier == GOLD else 5

    def _charge(self, sizes):
        sizes[0] += 5
        return Amounts(sizes[0], 0)

    def _quote(self):
        return Quote(self.amounts(1), -I64(3))

    def _scratch(self):
        return Scratch(self.orders[1].size)

    def _table(self):
        return {1: self.amounts(1)}

    def _is_open_for(self, order, side, amounts):
        return ~self.paused & (order == self.orders[1]) & (side == order.side) & (amounts.base > 6)

    def _is_open_for_all(self, *sizes):
        return ~self.paused & (sum(sizes) > 2)

    def _grow(self, scratch):
        scratch.size += 10
        return scratch.size

    def _below_zero(self):
        return Amounts(self.orders[1].size - 8, 0)


@pytest.fixture
def book():
    chain = AuditChain(Book)
    state = chain.execute(StepInput(ALICE, "deploy"), None).state
    return get_state_view(chain, chain.execute(StepInput(ALICE, "add"), state).state)


def call_in_app(view, name, *args, **kwargs):
    """Call a method, and fail if it also runs on ordinary integers."""

    def fallback(*_, **__):
        pytest.fail(f"{name} has run on ordinary integers")

    method = getattr(view, name).__func__
    return method.with_function(fallback)(view, *args, **kwargs)


@pytest.mark.parametrize(
    ("name", "args", "expected"),
    [
        ("amounts", [1], Amounts(7, 14)),
        ("order", [1], Order(ALICE, Side.SELL, 7)),
        ("_quote", [], Quote(Amounts(7, 14), -3)),
        ("_scratch", [], Scratch(7)),
        ("_table", [], {1: Amounts(7, 14)}),
    ],
)
def test_a_record_comes_back_from_one_run_with_the_authors_class(book, name, args, expected):
    result = call_in_app(book, name, *args)
    assert (type(result), result, repr(result)) == (type(expected), expected, repr(expected))


def test_the_parts_of_a_result_are_ordinary_integers(book):
    assert book.amounts(1).base - 8 == book.order(1).size - 8 == -1


def test_records_enums_and_further_arguments_reach_the_app(book):
    order = book.orders[1]
    assert call_in_app(book, "_is_open_for", order, Side.SELL, amounts=Amounts(7, 0)) is True
    assert call_in_app(book, "_is_open_for", order, Side.BUY, Amounts(7, 0)) is False
    assert call_in_app(book, "_is_open_for_all", 1, 2) is True


def test_the_caller_sees_a_change_of_its_record_once(book):
    scratch = Scratch(1)
    assert book._grow(scratch) == scratch.size == 12


def test_the_caller_sees_a_change_of_its_list_once(book):
    sizes = [1]
    assert book._charge(sizes).base == sizes[0] == 6


def test_a_constant_record_keeps_its_identity(book):
    tier, minimum = book._constants()
    assert tier is GOLD
    assert minimum is MINIMUM
    assert [book._rate(GOLD), book._rate(Tier(1))] == [1, 5]


def test_a_record_that_the_app_cannot_compute_has_ordinary_integers(book):
    assert book._below_zero() == Amounts(-1, 0)


def test_a_state_remembers_only_results_that_nobody_can_change(book):
    plain = book._chain.plain
    with patch.object(plain, "prepare_view_call", wraps=plain.prepare_view_call) as runs:
        assert [book.amounts(key).base for key in (1, 2, 1, 2)] == [7, 0, 7, 0]
    assert runs.call_count == 2
    book.order(1).size = 0
    assert book.order(1).size == 7
