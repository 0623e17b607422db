"""Defaults and keywords skip the full argument reader, and mean what they mean to it."""

from enum import IntEnum

import pytest

import grail
from grail import I64, NOBODY, U64, Call, Owner, action
from grail.errors import InvalidInput
from grail.simulation.engine.arguments import SimulatedReader


class Side(IntEnum):
    BUY = 3
    SELL = 7


class Desk(grail.PooledApp):
    total: I64 = 0

    @action
    def trade(
        self, tx: Call, size: U64, shift: I64 = -5, side: Side = Side.SELL, *, to: Owner = NOBODY
    ):
        tx.require(to == NOBODY, "no receiver")
        self.total = size + shift if side == Side.SELL else shift

    def scaled(self, size: U64 = 4, *, is_double: bool = True) -> U64:
        return 2 * size if is_double else size


@pytest.fixture
def alice():
    return grail.simulate().wallet("alice")


@pytest.mark.parametrize(
    ("args", "kwargs", "total"),
    [((9,), {}, 4), ((9, 0), {}, 9), ((), {"size": 1}, -4), ((), {"shift": -1, "size": 9}, 8)],
)
def test_defaults_and_keywords_need_no_full_reader(alice, monkeypatch, args, kwargs, total):
    desk = alice.deploy(Desk)
    monkeypatch.setattr(SimulatedReader, "read", None)
    alice.use(desk.trade(*args, **kwargs))
    assert desk.state.total == total
    assert (desk.scaled(), desk.scaled(is_double=False), desk.scaled(5)) == (8, 4, 10)


def test_a_value_that_needs_the_full_reader_replaces_its_default(alice):
    desk = alice.deploy(Desk)
    alice.use(desk.trade(9, side=Side.BUY))
    assert desk.state.total == -5


@pytest.mark.parametrize(
    ("args", "kwargs", "parameter"),
    [
        ((), {"shift": 1}, "size"),
        ((9,), {"shfit": 1}, "shfit"),
        ((9,), {"size": 9}, "size"),
        ((9, 1), {"shift": 1}, "shift"),
        ((9,), {"shift": None}, "shift"),
        ((9,), {"shift": 2**63}, "shift"),
    ],
)
def test_a_default_hides_no_mistake(alice, args, kwargs, parameter):
    with pytest.raises(InvalidInput, match=parameter):
        alice.use(alice.deploy(Desk).trade(*args, **kwargs))


def test_a_surplus_argument_is_rejected(alice):
    with pytest.raises(InvalidInput):
        alice.deploy(Desk).scaled(*(1, True, 3))
