"""Records, lists and None have one hash: outside an app, in its methods and in `verify`."""

# ruff: noqa: ARG002, RUF012 -- actions have fixed parameters, and a list declares a field
import itertools
from collections import namedtuple
from dataclasses import dataclass, make_dataclass
from enum import Enum, IntEnum
from typing import Annotated, NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from reference_models.structure_hashes import reference_hash
from reference_models.unique_apps import choices
from sample_apps.proved_apps import induction, proved, written

import grail
from grail import I64, U64, Bytes32, Hash, Length, Map, MaxBytes, Owner, PooledApp, Token, action
from grail.contract.datatypes.abi.record import Record
from grail.errors import InvalidInput

LEAVES = st.none() | st.integers(-(2**63), 2**253 - 1) | st.binary(min_size=32, max_size=32)
TREES = st.recursive(LEAVES, lambda items: st.lists(items, max_size=16), max_leaves=20)


def with_random_classes(value, random):
    if not isinstance(value, list):
        return value
    items = [with_random_classes(item, random) for item in value]
    names = [f"field{number}" for number in random.sample(range(99), len(items))]
    make_class = random.choice([None, namedtuple, make_dataclass])  # noqa: PYI024
    return make_class("Row", names)(*items) if make_class else random.choice([list, tuple])(items)


@settings(max_examples=60, derandomize=True, deadline=None)
@given(st.lists(TREES, min_size=1, max_size=4), st.randoms(use_true_random=True))
def test_a_hash_equals_the_reference_whatever_its_classes(parts, random):
    values = [with_random_classes(part, random) for part in parts]
    assert grail.hash(*values) == reference_hash(parts)


@pytest.mark.parametrize("length", [0, 13, 14, 15, 28, 29])
def test_a_list_at_the_end_of_a_block_equals_the_reference(length):
    items = list(range(length))
    assert grail.hash(items) == reference_hash([items])


def test_nesting_length_and_none_count():
    def list_pairs(items):
        return [row for size in (1, 2) for row in itertools.product(items, repeat=size)]

    leaves = [0, None, (), grail.hash(0)]
    calls = list_pairs([*leaves, *list_pairs(leaves), (bytes(32),)])
    assert len({grail.hash(*parts) for parts in calls}) == len(calls)


class Side(Enum):
    BUY = 7
    SELL = 3


class Tier(IntEnum):
    LOW = 10
    HIGH = 20


@dataclass
class Terms:
    side: Side
    change: I64
    memo: Annotated[str, MaxBytes(48)]


class Order(NamedTuple):
    owner: Owner
    limits: tuple[Tier, bool]
    script: Bytes32


class Book(PooledApp):
    gold: Token
    digest: Hash = 0
    terms: Terms = Terms(Side.BUY, 0, "")
    leader: Owner | None = None
    sizes: list[U64] = [4, 5]
    orders: Map[U64, Order] = Map(capacity=1)

    @action
    def place(self, tx, orders: Annotated[list[Order], Length(2, 3)], terms: Terms):
        self.digest = grail.hash(orders, terms)
        self.terms = terms
        self.orders[0] = orders[0]
        self.leader = tx.sender

    @action
    def snapshot(self, tx):
        self.digest = grail.hash(self.terms, self.leader, self.sizes, [self.gold, grail.NOBODY])

    @action
    def look_up(self, tx):
        self.digest = grail.hash(self.orders[0])

    @action
    def choose(self, tx, n: U64):
        pair = (n, Side.BUY) if n > 5 else (-1, Side.SELL)
        extra = n if n > 7 else None
        items = [1]
        if n > 9:
            items.append(n // 2)
        self.digest = grail.hash(pair, extra, items)


@pytest.fixture(params=["plain", "circuits"])
def network(request):
    if request.param == "plain":
        yield grail.simulate()
    else:
        with grail.local(4, 3, automine=True, proofs=False) as net:
            yield net


@pytest.mark.filterwarnings("error:grail.hash")
def test_a_method_and_its_caller_get_the_same_hash(network):
    alice = network.wallet("alice")
    book = alice.deploy(Book(gold=alice.issue(100, "GOLD").token))

    def check_snapshot():
        alice.use(book.snapshot())
        state = book.state
        parts = state.terms, state.leader, state.sizes, [state.gold, grail.NOBODY]
        assert state.digest == grail.hash(*parts)

    check_snapshot()
    for length, memo in (2, "short"), (3, "long " * 9):
        orders = [Order(alice, (Tier.HIGH, True), bytes(range(32)))] * length
        terms = Terms(Side.SELL, -2, memo)
        alice.use(book.place(orders, terms))
        assert book.state.digest == grail.hash(orders, terms)
    check_snapshot()
    alice.use(book.look_up())
    assert book.state.digest == grail.hash(book.state.orders[0]) == grail.hash(orders[0])
    for n, parts in (0, [[-1, 1], None, [1]]), (8, [[8, 0], 8, [1]]), (11, [[11, 0], 11, [1, 5]]):
        alice.use(book.choose(n))
        assert book.state.digest == reference_hash(parts)


def test_Z1_hashes_of_records_and_lists_have_one_witness():
    assert choices(Book, merged=True) == []


class Bid(PooledApp):
    boss: Owner
    sealed: Hash

    @action
    def open(self, tx, n: U64):
        assert grail.hash([(tx.sender, n)] * 8) == self.sealed


def test_a_replay_translates_the_owners_in_a_list():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    bid = alice.deploy(Bid(boss=alice, sealed=grail.hash([(alice, 5)] * 8)), name="BID")
    alice.use(bid.open(5))
    with grail.local(4, 3, automine=True, proofs=False) as net:
        sim.replay(net)
        assert net.app("BID").state.sealed == grail.hash([(net.wallet("alice"), 5)] * 8)


def test_a_name_among_single_values_is_rejected():
    alice = grail.simulate().wallet("alice")
    boss = alice.deploy(Bid(boss=alice, sealed=0)).state.boss
    with pytest.raises(InvalidInput, match=r"name\.number"):
        grail.hash(boss)
    assert grail.hash(str(boss)) == grail.hash("alice")
    assert grail.hash(boss.number) == grail.hash(alice)


@pytest.mark.parametrize("text", ["500 USD", "ab" * 32])
def test_an_amount_or_a_key_as_text_in_a_list_needs_a_declared_type(text):
    class Memo(NamedTuple):
        text: str

    class Text(str):
        __slots__ = ()

    with pytest.raises(InvalidInput, match="as text"):
        grail.hash([1, [text]])
    assert grail.hash([1, Memo(text)]) == grail.hash([1, [Text(text)]])


@pytest.mark.parametrize(
    ("value", "fact"),
    [
        (Order("bob", (Tier.LOW, True), bytes(32)), "Order.owner"),
        (Order(grail.NOBODY, ("LOW", True), bytes(32)), "Order.limits"),
        (Order(grail.NOBODY, (10, True), "00" * 32), "Order.script"),
        (Terms(7, 0, ""), "Terms.side"),
        (Terms(Side.BUY, "5", ""), "Terms.change"),
        (Record.of({"side": "BUY"}), "class"),
        ({"side": 1}, "dict"),
        ({1, 2}, "set"),
        (1.5, "cannot hash"),
        (2**253, "cannot hash"),
    ],
)
def test_a_value_that_a_method_would_not_hash_alike_is_rejected(value, fact):
    with pytest.raises(InvalidInput, match=fact):
        grail.hash([value])


def test_a_list_that_contains_itself_is_rejected():
    items = []
    items.append(items)
    with pytest.raises(InvalidInput, match="32"):
        grail.hash(items)


FIELDS = """h: Hash = 0
xs: list[U64] = [1, 2]
who: Owner | None = None
@dataclasses.dataclass
class Pair:
    left: U64
    right: U64
"""


@pytest.mark.parametrize(
    ("stored", "equal", "different"),
    [
        ("[n, 1]", "(self.a, 1)", "self.a, 1"),
        ("[n], 1", "[self.a], 1", "self.a, [1]"),
        ("self.Pair(n, 2)", "[self.a, 2]", "[2, self.a]"),
        ("self.xs, self.who", "self.xs, self.who", "self.xs, 0"),
        ("[n] * 20", "[self.a] * 20", "[self.a] * 19 + [0]"),
        ("[]", "()", "None"),
    ],
)
def test_verify_proves_only_equal_hashes_equal(stored, equal, different):
    method = f"self.a = n\nself.h = grail.hash({stored})"
    true, false = (
        written(method, f"self.h == 0 or self.h == grail.hash({parts})", FIELDS)
        for parts in (equal, different)
    )
    assert proved(induction(true))
    assert not proved(induction(false))


def test_the_model_of_verify_computes_the_hashes_of_sample_calls():
    method = "self.who = tx.sender\nself.a = n\nself.h = grail.hash([n] * 15, self.who, self.xs)"
    claim = "self.h == 0 or self.h == grail.hash([self.a] * 15, self.who, self.xs)"
    verdicts = grail.verify(written(method, claim, FIELDS))
    assert verdicts, str(verdicts)
