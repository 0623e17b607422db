"""What the matrix of types leaves out: errors, defaults, and the details of tuples."""

# ruff: noqa: ARG002 -- every action takes `tx`

from dataclasses import dataclass, field

import pytest
from generators.written_modules import import_source

import grail
from grail import I64, U64, Guarded, Map, Owner, PooledApp, action, invariant
from grail.contract.datatypes.declarations.stored_names import get_stored_type_name
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput


def test_every_traced_class_has_the_type_that_descriptions_record():
    for annotation in (*FIELD_CLASSES, PooledApp, tuple[U64, bool]):
        class_ = FIELD_CLASSES[annotation]
        assert class_.ABI.name == get_stored_type_name(class_)


@pytest.mark.parametrize(
    ("member", "parameter", "body", "fact"),
    [
        ("x: tuple[U64, ...]", "", "pass", r"App\.x"),
        ("x: tuple[U64, float]", "", "pass", "float"),
        ("x: tuple[U64, Other]", "", "pass", "an app"),
        ("x: tuple[(Owner,) * 9]", "", "pass", "18 words"),
        ("x: Map[U64, OracleKey] = Map()", "", "pass", "OracleKey"),
        ("x: tuple[U64, U64]", "", "self.x = 1, 2, 3", "3 items"),
        ("x: tuple[Token, U64]", "t: Token", "self.x = t, 1", "fixed"),
        ("class Box(Guarded): n: U64", "x: tuple[Box, U64]", "pass", "parameter x"),
        ("", "x: list[grail.Seal]", "pass", "Seal"),
        ("", "x: list[Price]", "pass", r"tuple\[Price, Price\]"),
        ("", "x: tuple[Price, U64]", "pass", "parameter x"),
        ("", "x: tuple[Price, Price], x_1: U64", "pass", "x_1"),
        ("", "x: tuple[Price, Price]", "return x[1].value", "nobody has signed"),
        ("", "", "tx.emit('Seen', xs=[])", "xs is empty"),
        ("", "", "tx.emit('Seen', xs=[1] * 17)", "17 words"),
        ("", "", "tx.emit('Seen', xs=[tx])", "xs"),
    ],
)
def test_a_type_that_cannot_work_is_rejected(member, parameter, body, fact):
    module = import_source(f"""
class Other(PooledApp):
    n: U64 = 0

class App(PooledApp):
    {member}

    @action
    def go(self, tx, {parameter}):
        {body}
""")
    with pytest.raises(InvalidInput, match=fact):
        describe(module.App)


class Ranges(PooledApp):
    span: tuple[U64, U64] = (0, 1)
    ticks: Map[U64, tuple[I64, I64]] = Map(capacity=7)

    @action
    def move(self, tx, span: tuple[U64, U64] = (2, 3)):
        low, high = span
        tx.require(low < high, "an empty range")
        self.span = span

    @invariant
    def is_ordered(self, step):
        return self.span[0] < self.span[1]

    def read_ticks(self, key: U64):
        return self.ticks[key]


def test_a_tuple_has_defaults_and_reads_as_a_plain_tuple():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    app = alice.deploy(Ranges())
    alice.use(app.move())
    assert repr(app.state.span) == "(2, 3)"
    assert app.read_ticks(5) == app.state.ticks[5] == (0, 0)
    sim.check()


class Reporter(PooledApp):
    totals: list[U64] = [1] * 2

    @action
    def report(self, tx, n: U64, change: I64):
        tx.emit("Report", totals=self.totals, rows=[(tx.sender, n * n), ("change", change)])


def test_an_event_has_list_fields_and_nested_tuples():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    [event] = alice.use(alice.deploy(Reporter()).report(2**40, -3)).events
    assert event.totals == (1, 1)
    assert event.rows == ((alice, 2**80), ("change", -3))
    sim.check()


@dataclass
class Totals:
    count: U64 = 5


def define_with_factories():
    class Counter(PooledApp):
        boss: Owner = field()
        step: U64 = field(default=2)
        totals: Totals = field(default_factory=Totals)
        votes: list[U64] = field(default_factory=lambda: [0, 7])
        seen: Map[U64, U64] = field(default_factory=dict)

        class Box(Guarded):
            totals: Totals = field(default_factory=Totals)

        @action
        def add(self, tx):
            self.totals.count += self.step + self.votes[1]
            tx.open(self.Box())

    return Counter


def test_field_declares_a_default_as_in_a_dataclass():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    app = alice.deploy(define_with_factories()(boss=alice))
    alice.use(app.add())
    assert app.state.totals == Totals(14)
    assert app.positions[0].totals == Totals(5)
    sim.check()
    assert list(describe(define_with_factories()).get_method("deploy").parameters) == ["boss"]
