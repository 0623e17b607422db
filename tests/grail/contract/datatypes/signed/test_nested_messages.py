"""Signed records, tuples, enums and None; and several messages or prices in one parameter."""

# ruff: noqa: ARG002 -- every action takes `tx`

from dataclasses import dataclass
from enum import Enum
from typing import Annotated, NamedTuple

import pytest
from generators.written_modules import import_source

import grail
from grail import (
    I64,
    SATS,
    U64,
    Length,
    OracleKey,
    Owner,
    PooledApp,
    Price,
    PublicKey,
    Signed,
    action,
    invariant,
)
from grail.contract.datatypes.abi.parsing import parse_message_shape
from grail.contract.datatypes.signed.text import parse_message
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied


class Speed(Enum):
    SLOW = 1
    FAST = 2


class Tip(NamedTuple):
    to: Owner
    sats: U64


@dataclass(frozen=True)
class Order:
    speed: Speed
    span: tuple[I64, I64]
    tip: Tip | None

    def __post_init__(self):
        assert self.span[0] < self.span[1], "an empty span"

    @property
    def fee(self):
        return 9 if self.speed is Speed.FAST else 1


class Desk(PooledApp):
    key: PublicKey
    fee: U64 = 0

    @action
    def fill(self, tx, order: Signed[Order]):
        order.require_signed(self.key)
        self.fee = order.fee
        if order.tip is not None:
            tx.pay_in(SATS, order.tip.sats)
            tx.pay_out(SATS, order.tip.sats, to=order.tip.to)

    @invariant
    def spans_are_ordered(self, step):
        return step.action != "fill" or step.args.order.span[0] < step.args.order.span[1]


class Vote(NamedTuple):
    n: U64


class Council(PooledApp):
    keys: list[PublicKey] = [...] * 2
    n: U64 = 0

    @action
    def decide(self, tx, votes: Annotated[list[Signed[Vote]], Length(2)]):
        for vote, key in zip(votes, self.keys, strict=True):
            vote.require_signed(key)
        tx.require(votes[0] == votes[1], "no agreement")
        self.n = votes[0].n


class Spread(PooledApp):
    oracle: OracleKey
    spread: U64 = 0

    @action
    def record(self, tx, prices: tuple[Price, Price], scale: U64):
        for price in prices:
            price.require_signed(self.oracle, within=6)
        self.spread = (prices[1].value - prices[0].value) * scale

    @invariant
    def prices_rise(self, step):
        return step.action != "record" or step.args.prices[0].value <= step.args.prices[1].value


class Relay(PooledApp):
    spread: Spread

    @action
    def relay(self, tx, high: Price, low: Price):
        tx.call(self.spread.record((low, high), 1))


@pytest.fixture
def sim():
    return grail.simulate()


def deploy_desk(sim):
    alice = sim.wallet("alice")
    return alice, alice.deploy(Desk(key=alice.public_key(Desk)))


def test_a_message_has_single_fields_and_the_script_of_a_nested_owner(sim):
    alice, app = deploy_desk(sim)
    bob = sim.wallet("bob")
    message = alice.sign(app, Order(Speed.FAST, (-1, 2), Tip(bob, 900)))
    parsed = parse_message(message)
    assert (
        " ".join(parsed.shape.names)
        == "speed span__item0 span__item1 tip__not_None tip__to tip__sats"
    )
    assert len(parsed.scripts) == 1
    assert "Order(speed=FAST, span=(-1, 2), tip=(to=bob, sats=900))" in repr(message)
    assert message == alice.sign(
        app, "Order", speed="FAST", span=[-1, 2], tip={"sats": 900, "to": bob}
    )


def test_a_signer_cannot_skip_post_init_or_a_field(sim):
    alice, app = deploy_desk(sim)
    with pytest.raises(Unsatisfied, match="an empty span"):
        alice.use(app.fill(alice.sign(app, "Order", speed="FAST", span=(2, 2), tip=None)))
    with pytest.raises(InvalidInput, match="tip"):
        alice.sign(app, "Order", speed="FAST", span=(1, 2), tip={"sats": 900})


@pytest.mark.parametrize("names", ["a a__b", "a__b c a__d", "a__not_None", "__a", "a__"])
def test_names_that_only_look_nested_keep_all_their_fields(names):
    shape = parse_message_shape(f"Signed[M {names.replace(' ', ':Number ')}:Number]")
    leaves = [leaf for type_ in shape.nested_types.values() for leaf in type_.iter_leaves(None)]
    assert len(leaves) == len(names.split())


@pytest.mark.parametrize(
    ("record", "fact"),
    [
        ("@dataclass\nclass M: a: U64", "frozen"),
        ("class M(NamedTuple): a: tuple[U64, U64]; a__item1: U64", "ambiguous"),
        ("class M(NamedTuple): a: tuple[(U64 | None,) * 7]", "13"),
        ("class M(NamedTuple): a: tuple[U64, Annotated[str, MaxBytes(40)]]", "MaxBytes"),
        ("@dataclass(frozen=True)\nclass M: a: U64 = field(init=False)", r"M\.a"),
    ],
)
def test_a_record_that_cannot_be_signed_is_rejected(record, fact):
    module = import_source(
        f"{record}\nclass App(PooledApp):\n    @action\n    def go(self, tx, m: Signed[M]): pass\n"
    )
    with pytest.raises(InvalidInput, match=fact):
        describe(module.App)


def test_a_list_has_several_messages(sim):
    alice, bob = signers = [sim.wallet("alice"), sim.wallet("bob")]
    app = alice.deploy(Council(keys=[signer.public_key(Council) for signer in signers]))
    votes = [signer.sign(app, Vote(7)) for signer in signers]
    with pytest.raises(Unsatisfied, match="another key"):
        bob.use(app.decide(votes[::-1]))
    with pytest.raises(InvalidInput, match="votes has 1"):
        bob.use(app.decide(votes[:1]))
    bob.use(app.decide(votes=votes))
    assert app.state.n == 7


def use_messages_and_prices(net):
    alice, desk = deploy_desk(net)
    alice.use(desk.fill(alice.sign(desk, Order(Speed.FAST, (-1, 2), None))))
    assert desk.state.fee == 9
    alice.use(desk.fill(alice.sign(desk, Order(Speed.SLOW, (1, 2), Tip(net.wallet("bob"), 5_000)))))
    assert desk.state.fee == 1

    oracle = grail.Oracle()
    spread = alice.deploy(Spread(oracle=oracle))
    low, high = (oracle.sign(spread, value) for value in (10, 17))
    alice.use(spread.record((low, high), 2), once="first")
    assert spread.state.spread == 14
    alice.use(spread.record(prices_0=low, prices_1=high, scale=3))
    assert spread.state.spread == 21
    alice.use(alice.deploy(Relay(spread=spread)).relay(high, low))
    assert spread.state.spread == 7


def test_methods_get_nested_messages_and_tuples_of_prices(sim):
    use_messages_and_prices(sim)


def test_a_messages_methods_keep_the_constants_of_the_deploy(sim):
    rate = 2

    class Size(Enum):
        LARGE = 1

        def get_fee(self):
            return rate

    class Item(NamedTuple):
        size: Size

        def get_fee(self):
            return 10 * rate + self.size.get_fee() if self.size is Size.LARGE else 0

    class Ticket(NamedTuple):
        item: Item

    class Counter(PooledApp):
        key: PublicKey
        fee: U64 = 0

        @action
        def fill(self, tx, ticket: Signed[Ticket]):
            ticket.require_signed(self.key)
            self.fee = ticket.item.get_fee()

    alice = sim.wallet("alice")
    app = alice.deploy(Counter(key=alice.public_key(Counter)))
    rate = 5
    alice.use(app.fill(alice.sign(app, Ticket(Item(Size.LARGE)))))
    assert app.state.fee == 22


@pytest.mark.nightly
def test_a_network_agrees(sim):
    use_messages_and_prices(sim)
    with grail.local(1, 1, automine=True, proofs=False) as net:
        with net.undo():
            assert "the network agrees" in str(sim.replay(net))
        use_messages_and_prices(net)


BALLOTS = """
{header}
    n: U64
    {method}

class Poll(PooledApp):
    key: PublicKey

    @action
    def cast(self, tx, ballot: Signed[Ballot]):
        ballot.require_signed(self.key)
        match ballot:
            case {pattern}: return 1
        return 0
"""
DATACLASS = "@dataclass(frozen=True)\nclass Ballot:"
NAMED_TUPLE = "class Ballot(NamedTuple):"


def test_a_pattern_that_cannot_match_a_message_is_a_compile_error():
    module = import_source(BALLOTS.format(header=NAMED_TUPLE, method="", pattern="[0]"))
    with pytest.raises(InvalidInput, match="signed message"):
        describe(module.Poll)


def test_a_message_is_false_if_its_record_is():
    method = "def __bool__(self): return bool(self.n)"
    module = import_source(BALLOTS.format(header=DATACLASS, method=method, pattern="_ if ballot"))
    alice = grail.simulate().wallet("alice")
    poll = alice.deploy(module.Poll(key=alice.public_key(module.Poll)))
    ballots = [alice.sign(poll, module.Ballot(n)) for n in (0, 5)]
    assert [alice.use(poll.cast(ballot)).returned for ballot in ballots] == [0, 1]
