"""What the compiler refuses in an app that names other apps, and what it writes down for them."""
# ruff: noqa: ARG002 -- every action takes `tx`

import inspect
from dataclasses import replace

import pytest

import grail
from grail import U64, Bytes32, Call, Guarded, Map, Owner, PooledApp, action, codec
from grail.contract.app_class.other_apps.rules import check_app_fields
from grail.contract.compiled import app_bytes
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, SpellIncorrect
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.fact_list import Fact, FieldRef, Name


class Counter(PooledApp):
    count: U64 = 0
    last: Bytes32 = bytes(32)
    seen: Map[Owner, U64] = Map(capacity=7)

    class Ticket(Guarded):
        number: U64

    @action
    def add(self, tx: Call, more: U64) -> None:
        self.count += more

    @action
    def mark(self, tx: Call, ticket: Ticket, value: Bytes32) -> None:
        self.last = value
        tx.close(ticket)

    @action
    def reveal(self, tx: Call, secret: grail.Secret, seal: grail.Seal) -> None:
        tx.require(secret.opens(seal))


class Base(PooledApp):
    counter: Counter
    total: U64 = 0


class Twice(Base):
    @action
    def go(self, tx: Call) -> None:
        tx.call(self.counter.add(1))
        tx.call(self.counter.add(2))  # here


class Forgotten(Base):
    @action
    def go(self, tx: Call) -> None:
        self.total = 1
        self.counter.add(1)  # here


class Assigns(Base):
    @action
    def go(self, tx: Call) -> None:
        tx.call(self.counter.add(1))
        self.counter.count = 1  # here


class WritesMap(Base):
    @action
    def go(self, tx: Call) -> None:
        tx.call(self.counter.add(1))
        self.counter.seen[tx.sender] = 1  # here


class TooMany(Base):
    @action
    def go(self, tx: Call) -> None:
        self.total = 1
        tx.call(self.counter.add(1, 2))  # here


class PassesSecret(Base):
    @action
    def go(self, tx: Call, secret: grail.Secret, seal: grail.Seal) -> None:
        self.total = 1
        tx.call(self.counter.reveal(secret, seal))  # here


class UnprovenCoin(Base):
    @action
    def go(self, tx: Call, ticket: Counter.Ticket) -> None:
        tx.call(self.counter.add(1))
        self.total = ticket.number  # here


class InStart(Base):
    def start(self, tx: Call) -> None:
        self.total = 1
        self.total = self.counter.count  # here


class InBefore(Base):
    def before(self, tx: Call) -> None:
        self.total = 1
        tx.call(self.counter.add(1))  # here

    @action
    def go(self, tx: Call) -> None:
        self.total = 2


class ReadsClosedApp(Base):
    @action  # here
    def go(self, tx: Call) -> None:
        self.total = self.counter.count


class Honest(Base):
    def entry(self, who: Owner) -> U64:
        return self.counter.seen[who]

    @action
    def go(self, tx: Call, ticket: Counter.Ticket, value: Bytes32) -> None:
        tx.call(self.counter.mark(ticket, value))
        self.total = ticket.number + self.counter.seen[tx.sender]


@pytest.mark.parametrize(
    "app",
    [
        *(Twice, Forgotten, Assigns, WritesMap, TooMany, PassesSecret, UnprovenCoin, InStart),
        *(InBefore, ReadsClosedApp),
    ],
)
def test_a_misuse_is_refused_with_its_line(app):
    lines, first = inspect.getsourcelines(app)
    [line] = [first + at for at, text in enumerate(lines) if text.endswith("# here\n")]
    with pytest.raises(InvalidInput, match=f"test_other_apps.py:{line}:"):
        describe(app)


class Ping(PooledApp):
    other: "Pong"


class Pong(PooledApp):
    other: Ping


def test_a_cycle_and_a_fifth_app_in_a_chain_are_refused():
    chain = [Base]
    for name in ("Third", "Fourth", "Fifth"):
        chain.append(type(name, (PooledApp,), {"__annotations__": {"next": chain[-1]}}))
    check_app_fields(chain[-2])
    for app in (Ping, chain[-1]):
        with pytest.raises(InvalidInput, match=f"{app.__name__} -> "):
            describe(app)


@pytest.fixture(scope="module")
def honest():
    return describe(Honest)


def test_a_description_keeps_the_calls_and_reads(honest):
    read = app_bytes.parse(app_bytes.serialize(honest), honest.compiled.bundle)
    assert (read.apps, read.app_rules) == ({"counter": "Counter"}, honest.app_rules)
    for name in ("go", "entry"):
        assert read.get_method(name).paths[0].links == honest.get_method(name).paths[0].links
    [call] = read.get_method("go").paths[0].calls
    assert (call.method, call.coins, len(call.accesses)) == ("mark", ("ticket",), 1)


@pytest.mark.parametrize(
    ("action_", "number", "args"),
    [
        ("go", Name.READ, (0, 1, 9)),  # the field is no id
        ("go", Name.READ, (99, 1, 9)),
        ("go", Name.READ, (3, 1 << 253, 9)),
        ("go", Name.READ, (3, 1, 0)),
        ("go", Name.READ, (3, 1, 513)),
        ("go", Name.READ, (3, 1, 9, 1)),
        ("go", Name.CALL, (3, 1, 9)),
        ("go", Name.CALL, (3, 1, 9, 256)),
        ("go", Name.RECEIVED, ("t", FieldRef(0, 0, 3))),
        ("deploy", Name.READ, (3, 1, 9)),
        ("deploy", Name.RECEIVED, ()),
    ],
)
def test_a_malformed_fact_about_another_app_is_refused(honest, action_, number, args):
    def with_fact(name, fact):
        bundle = honest.compiled.bundle
        was = bundle.action(name)
        facts = sorted((*was.facts, fact), key=lambda each: codec.encode(each.to_cbor()))
        actions = {**bundle.actions, was.number: replace(was, facts=tuple(facts))}
        return Bundle.parse(replace(bundle, actions=actions).serialize())

    with_fact("go", Fact(Name.READ, (3, 1, 9)))
    with pytest.raises(SpellIncorrect) as refused:
        with_fact(action_, Fact(number, args))
    assert refused.value.rule == "DescriptorInvalid"
