"""A simulation runs copies of an app's enums and dataclasses, and no method can tell."""

import pickle
import sys
from abc import ABC, abstractmethod
from collections import defaultdict
from dataclasses import dataclass
from enum import Enum, IntEnum, IntFlag, StrEnum
from functools import cache, cached_property
from types import MappingProxyType
from typing import NamedTuple

import pytest

import grail
from grail import U64, Map, PooledApp, action
from grail.contract.execution.plain.app import PlainApp
from grail.contract.execution.plain.refusal import Refusal


class Fee(IntEnum):
    LOW = 5
    HIGH = 30


@dataclass(frozen=True)
class Point:
    x: int


class Methods:
    __slots__ = ()

    def get(self):
        return Fee.LOW, Point(1)


class Row(NamedTuple):
    fee: Fee = Fee.LOW

    def get(self):
        return self.fee, Point(1)


class Slotted(Methods):
    __slots__ = ("point",)

    def __init__(self):
        self.point = Point(1)

    def get(self):
        return super().get()[0], self.point


class Tier(Methods, Enum):
    BASIC = Fee.LOW, Point(1)
    GOLD = Fee.HIGH, Point(2)


class Word(Methods, StrEnum):
    ONE = "one"


class Policy(ABC):
    @abstractmethod
    def get(self): ...


class Flat(Policy):
    @cached_property
    def fee(self):
        return Fee.LOW

    def get(self):
        return self.fee, Point(1)


@cache
def cached():
    return Fee.LOW, Point(1)


ROW = Row()
SLOTTED = Slotted()
FLAT = Flat()
DEFAULTS = defaultdict(list, {1: (Fee.LOW, Point(1))})
READ_ONLY = MappingProxyType(DEFAULTS)
SOURCES = {
    "NamedTuple": ROW.get,
    "new NamedTuple": lambda: Row().get(),
    "slots": SLOTTED.get,
    "enum's method": Tier.BASIC.get,
    "enum's value": lambda: Tier.BASIC.value,
    "StrEnum": lambda: Word("one").get(),
    "ABC": FLAT.get,
    "cache": cached,
    "defaultdict": lambda: DEFAULTS[1],
    "MappingProxyType": lambda: READ_ONLY[1],
}


def compute(function):
    class Asking(PooledApp):
        def ask(self, n: U64):
            return function(n)

    plain = PlainApp(Asking)
    assert not plain.duplicates
    return plain.run("ask", plain.build_initial_utxo({}, 1), [1], height=1).answer


@pytest.mark.parametrize("get", SOURCES.values(), ids=SOURCES)
def test_a_member_and_a_record_are_the_same_from_any_source(get):
    assert compute(lambda _: (get()[0] is Fee.LOW, get()[1] == Point(1))) == (True, True)


@pytest.mark.parametrize("get", SOURCES.values(), ids=SOURCES)
def test_a_member_from_any_source_gives_an_unsigned_product(get):
    with pytest.raises(Refusal):
        compute(lambda n: get()[0] * n - 6)


def test_members_are_formatted_as_in_python():
    def format_members(_):
        return str(Fee.LOW), f"{Fee.LOW:03d}", repr(Fee.LOW), f"{Word.ONE}", str(Tier.GOLD)

    assert compute(format_members) == format_members(0)


def test_a_member_keeps_a_value_that_differs_from_its_number():
    class Percent(IntEnum):
        def __new__(cls, percent):
            member = int.__new__(cls, 100 * percent)
            member._value_ = percent
            return member

        LOW = 2

    assert compute(lambda _: (Percent.LOW.value, int(Percent(2)))) == (2, 200)


BONUS = 1


class Terms(NamedTuple):
    base: int

    def total(self):
        return self.base + BONUS


TERMS = Terms(10)


class Club(PooledApp):
    tier: Tier = Tier.BASIC
    tiers: Map[U64, Tier] = Map(capacity=3)
    DEFAULT = Fee.HIGH

    @action
    def choose(self, _tx, tier: Tier):
        self.tier = self.tiers[1] = tier
        return tier.value[0] is Fee.HIGH

    def price(self):
        return TERMS.total()


class Visitor(PooledApp):
    club: Club

    @action
    def visit(self, tx):
        tx.call(self.club.choose(Tier.GOLD))
        club = self.club
        return club.tier is Tier.GOLD, club.tiers[1] is Tier.GOLD, club.DEFAULT is Fee.HIGH


def test_a_copied_enum_passes_between_apps_and_their_user():
    alice = grail.simulate().wallet("alice")
    club = alice.deploy(Club)
    assert alice.use(alice.deploy(Visitor(club=club)).visit()).returned == (True, True, True)
    assert club.state.tier is Tier.GOLD
    assert alice.use(club.choose(Tier.GOLD)).returned is True


def test_a_records_method_keeps_the_constants_of_the_deploy(monkeypatch):
    club = grail.simulate().wallet("alice").deploy(Club)
    monkeypatch.setattr(sys.modules[__name__], "BONUS", 2)
    assert club.price() == pickle.loads(pickle.dumps(club)).price() == 11


def test_code_that_cannot_be_copied_gets_a_warning_at_its_line():
    class Right(Methods, IntFlag):
        READ = 1

    class Gate(PooledApp):
        @action
        def enter(self, _tx):
            return Right.READ.get()[0] is Fee.LOW

    with pytest.warns(UserWarning, match="Fee") as caught:
        grail.simulate().wallet("alice").deploy(Gate)
    assert [each.lineno for each in caught] == [Methods.get.__code__.co_firstlineno]
