"""What a method cannot do with a map is refused when the class is compiled, with its line."""

# ruff: noqa: ARG001 -- not every method needs `tx`

from __future__ import annotations

import pytest

import grail
from grail import U64, Escrow, Guarded, Map, Note, Owner, PooledApp, Set, action
from grail.contract.app_class.layout import Layout
from grail.contract.execution import branches
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput


class Base(PooledApp):
    a: Map[U64, U64] = Map(capacity=7)
    b: Map[U64, U64] = Map(capacity=7)
    s: Set[tuple[Owner, U64]] = Set(capacity=7)


def counts(self, tx):
    return len(self.a.keys())


def loops(self, tx):
    return sum(self.a.values())


def copies(self, tx):
    return dict(self.a)[1]


def swaps(self, tx):
    self.a, self.b = self.b, self.a


def empties(self, tx):
    self.a = {}


def compares(self, tx):
    tx.require(self.a == self.b)


def adds_to_a_map(self, tx):
    self.a.add(1)


def gives_half_a_key(self, tx):
    self.s.add(tx.sender)


def gives_an_owner_for_a_number(self, tx):
    self.a[tx.sender] = 1


def forges_the_root(self, tx):
    self._a_size = 0


def emits_a_note(self, tx, note: Note):
    tx.emit("Leak", note=note)


def reads_a_secret(self, tx, note: Note):
    self.a[note.secret] = 1


def names_an_event_freely(self, tx):
    tx.emit("paid 5 BTC")


def hashes_a_dict(self, tx):
    return grail.hash({1: 2})


@pytest.mark.parametrize(
    "method",
    [
        *(counts, loops, copies, swaps, empties, compares, adds_to_a_map, gives_half_a_key),
        *(gives_an_owner_for_a_number, forges_the_root, emits_a_note, reads_a_secret),
        *(names_an_event_freely, hashes_a_dict),
    ],
)
def test_a_misuse_is_refused_with_its_line(method):
    app = type("App", (Base,), {method.__name__: action(method)})
    with pytest.raises(
        InvalidInput, match=f"test_entries.py:{method.__code__.co_firstlineno + 1}:"
    ):
        describe(app)


@pytest.mark.parametrize(
    ("hint", "default"),
    [
        (dict[Owner, U64], {}),
        (Map, {}),
        (Map[grail.OracleKey, U64], {}),
        (Map[U64, float], {}),
        (Map[U64, Map[U64, float]], {}),
        (Map[tuple[U64], U64], {}),
        (Map[U64, U64], {1: 2}),
    ],
)
def test_a_wrong_declaration_names_its_field(hint, default):
    with pytest.raises(InvalidInput, match=r"App\.m"):
        describe(type("App", (PooledApp,), {"__annotations__": {"m": hint}, "m": default}))


def test_a_guarded_coin_cannot_have_a_map():
    class App(PooledApp):
        class Box(Guarded):
            m: Map[U64, U64] = Map()

    with pytest.raises(InvalidInput, match=r"Box\.m"):
        describe(App)


def test_start_cannot_write_a_map_that_the_deployer_gives():
    class App(PooledApp):
        given: Set[U64]

        def start(self, _):
            self.given.add(1)

    with pytest.raises(InvalidInput, match="given"):
        describe(App)


def test_an_action_that_publishes_too_much_is_refused():
    class App(Base):
        @action
        def spread(self, tx):
            for i in range(17):
                self.s.add((tx.sender, i))

    with pytest.raises(InvalidInput, match=r"spread publishes 68 words in 17 .* 118 words in 16"):
        describe(App)


class Desk(PooledApp):
    class Order(Escrow):
        number: U64

    totals: Map[U64, U64] = Map()

    @action
    def count(self, _, orders: list[Order]):
        for order in orders:
            self.totals[order.number] += 1

    @action
    def announce(self, tx, orders: list[Order]):
        for _ in orders:
            tx.emit("Served")


@pytest.mark.parametrize(("name", "most"), [("count", 4), ("announce", 8)])
def test_only_orders_that_are_there_write_and_emit(name, most):
    calls = branches.list_successful_calls(
        branches.find_execution_paths(Layout(Desk), name, trial=True)
    )
    counts = [(len(call.answered), len(call.recorder.entries)) for call in calls]
    assert counts == [(n, n) for n in range(1, most + 1)]


def test_a_hash_that_is_written_twice_is_one_key():
    class App(PooledApp):
        seen: Set[grail.Hash] = Set()

        @action
        def see(self, tx, note: Note):
            tx.require(grail.hash(note) not in self.seen)
            self.seen.add(grail.hash(note))
            tx.require(grail.hash(note, 1) not in self.seen)

    [call] = branches.list_successful_calls(
        branches.find_execution_paths(Layout(App), "see", trial=True)
    )
    assert [access.is_write for access in call.recorder.accesses] == [False, True, False]


def test_a_note_never_shows_its_secret():
    note = Note(123_456_789)
    assert "123" not in f"{note} {note!r} {[note]}"
    assert note == Note(note.secret) != Note()
