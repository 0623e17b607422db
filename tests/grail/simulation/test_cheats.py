"""`sim.mint`, `sim.set` and `travel(days=)` set up a state without the calls that lead to it."""

# ruff: noqa: ARG002, RUF012 -- the classes are apps

import io
import pickle
from dataclasses import dataclass
from enum import Enum
from unittest.mock import patch

import pytest

import grail
from grail import I64, SATS, U64, U128, Map, Owner, Set, Token, action
from grail.errors import InvalidInput, NotOnThisNetwork
from grail.simulation.cheats import minting
from grail.types import MAX_MONEY


class Stage(Enum):
    OPEN = 0
    CLOSED = 1


@dataclass(frozen=True)
class Terms:
    payee: Owner
    change: I64
    stage: Stage = Stage.OPEN


class Store(grail.PooledApp):
    usd: Token
    points: Token = grail.OwnToken()
    fee: U64 = 0
    wide: U128 = 0
    paused: bool = False
    title: str = ""
    digest: grail.Bytes32 = bytes(32)
    stage: Stage = Stage.OPEN
    limit: U64 | None = 5
    span: tuple[U64, I64] = (0, 0)
    terms: Terms | None = None
    weights: list[I64] = [0, 0]
    credit: Map[Owner, U64] = Map(capacity=7)
    offers: Map[Stage, Terms] = Map()
    allowed: Map[Owner, Map[Token, U64]] = Map()
    members: Set[Owner] = Set()

    class Lock(grail.Guarded):
        owner: Owner
        until: U64

    @action
    def take(self, tx, units: U64):
        self.credit[tx.sender] -= units
        tx.pay_out(self.usd, units - self.fee)

    @action
    def lock(self, tx, units: U64):
        tx.open(self.Lock(owner=tx.sender, until=tx.height + 1_000), {self.usd: units})

    @action
    def unlock(self, tx, lock: Lock):
        tx.require(tx.sender == lock.owner, "not yours")
        tx.require(tx.height >= lock.until, "too early")
        tx.close(lock)

    @action
    def burn(self, tx, units: U64):
        tx.burn(units)
        tx.burn(units, token=self.points)


class Tally(grail.PooledApp):
    description: U64 = 0

    @action
    def add(self, tx):
        self.description += 1


@pytest.fixture(scope="module")
def deployed():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    sim.wallet("bob")
    usd = alice.issue(1_000, "USD").token
    store = alice.deploy(Store(usd=usd), name="STORE")
    alice.use(store.lock(70))
    return sim


@pytest.fixture
def sim(deployed):
    return deployed.copy()


@pytest.fixture
def store(sim):
    return sim.app("STORE", Store)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


def test_minted_tokens_of_an_app_can_be_burned(sim, store):
    sim.mint(store.token, 9, "bob")
    sim.mint("STORE.points", 7, "bob")
    sim.wallet("bob").use(store.burn(5))
    assert (store.state.shares, store.state.points_supply) == (4, 2)
    assert sim.wallet("bob").balance().units("STORE.points") == 2


def test_minted_zkbtc_is_backed_by_the_vault(sim):
    sim.mint(sim.zkbtc, 300_000, "bob")
    assert sim.books().supply == 300_000
    sim.wallet("bob").peg_out(300_000)
    assert sim.books().supply == 0


def test_the_supply_limit_counts_what_coins_hold(sim):
    for units in (0, -1, 1.5, 2**64 - 1_000):
        with pytest.raises(InvalidInput):
            sim.mint("USD", units, "bob")
    sim.mint("USD", 2**64 - 1_001, "bob")


def test_an_app_gets_only_tokens_that_it_can_hold(sim, store):
    sim.mint(SATS, 7, "STORE")
    with pytest.raises(InvalidInput):
        sim.mint(sim.zkbtc, 5, store)
    assert store.state.holds == {"sats": 7}
    assert sim.books().supply == 0


def test_actions_use_the_state_that_cheats_leave(sim, store):
    before = (sim.height, len(sim.receipts))
    old_state = store.state
    sim.mint("USD", 900, store)
    sim.set(store, credit={"alice": 1})
    sim.set("STORE", fee=5, credit={"bob": 900})
    assert (sim.height, len(sim.receipts)) == before
    assert sim.wallet("bob").use(store.take(900)).gets == {"USD": 895}
    assert pickle.loads(pickle.dumps(store)).state.credit["alice"] == 1
    assert not old_state.credit


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("wide", 2**100),
        ("paused", True),
        ("title", "sale"),
        ("digest", b"\xff" * 32),
        ("stage", Stage.CLOSED),
        ("limit", None),
        ("span", (3, -4)),
        ("terms", Terms("bob", -2, Stage.CLOSED)),
        ("weights", [-1, 2]),
        ("offers", {Stage.CLOSED: Terms("bob", -2)}),
        ("allowed", {("bob", "USD"): 4}),
        ("members", {"bob"}),
    ],
)
def test_a_value_of_each_type_reads_back_and_can_be_set_again(sim, store, name, value):
    sim.set(store, **{name: value})
    assert store.state.fields[name] == value
    sim.set(store, **{name: store.state.fields[name]})
    assert store.state.fields[name] == value


def test_a_guarded_coin_can_be_set_twice(sim, store):
    [lock] = store.positions
    sim.set(lock, owner="bob")
    sim.set(lock, until=0)
    assert sim.wallet("bob").use(store.unlock(1)).gets == {"USD": 70}
    with pytest.raises(InvalidInput):
        sim.set(lock, until=5)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("wide", -1),
        ("fees", 1),
        ("usd", "zkBTC"),
        ("shares", 1),
        ("points_supply", 1),
        ("weights", [1]),
        ("span", (1, 2**63)),
        ("credit", dict.fromkeys("cdefghi", 1)),
    ],
)
def test_a_wrong_value_is_named_and_changes_nothing(sim, store, name, value):
    for letter in "cdefghi":
        sim.wallet(letter)
    sim.set(store, credit={"alice": 1})
    before = store.state.as_dict()
    with pytest.raises(InvalidInput, match=name):
        sim.set(store, fee=6, members=["bob"], **{name: value})
    assert store.state.as_dict() == before


def test_a_copy_rejects_the_handles_of_its_original(sim, store):
    with pytest.raises(InvalidInput):
        sim.copy().set(store, fee=1)
    with pytest.raises(InvalidInput):
        sim.copy().mint("USD", 1, store)


def test_a_chain_sets_no_field_and_replays_no_mint_of_shares(sim, chain):
    with pytest.raises(NotOnThisNetwork):
        chain.set("STORE", fee=1)
    height = chain.height
    sim.mint("STORE", 1, "bob")
    with pytest.raises(InvalidInput, match=r"sim\.mint"):
        sim.replay(chain)
    assert chain.height == height


@pytest.mark.parametrize("name", ["fee", "weights", "credit", "reserves", "fees"])
def test_assigning_to_a_handle_raises(store, name):
    with pytest.raises(AttributeError, match=r"sim\.set"):
        setattr(store, name, 5)
    assert name not in vars(store)


def test_assigning_to_a_handle_on_a_chain_raises(chain):
    tally = chain.wallet("alice").deploy(Tally)
    for handle in (tally, tally.inner):
        for name in "description", "reserves":
            with pytest.raises(AttributeError):
                setattr(handle, name, 5)


def test_travel_takes_days_or_blocks(sim, chain):
    for net in (sim, chain):
        height = net.height
        assert net.travel(days=1) == height + 144
        assert net.travel(days=1 / 24) == height + 150
        assert net.travel(days=0) == height + 150
        for days in (None, -0.001, float("nan"), "7", True):
            with pytest.raises(InvalidInput):
                net.travel(days=days)
        with pytest.raises(InvalidInput):
            net.travel(1, days=1)


@pytest.mark.parametrize(("minutes", "blocks"), [(1, 1), (5, 1), (8, 1), (15, 2)])
def test_a_step_that_rounding_would_distort_is_rejected(sim, chain, minutes, blocks):
    for net in (sim, chain):
        height = net.height
        with pytest.raises(InvalidInput) as rejected:
            net.travel(days=minutes / 1_440)
        assert net.travel(int(rejected.value.hint.split()[-1])) == height + blocks


def test_too_long_a_step_names_the_limit_in_days(chain):
    with pytest.raises(InvalidInput) as caught:
        chain.travel(days=4 * 365)
    assert "1,458 days" in caught.value.hint


@dataclass(frozen=True)
class Schedule:
    rate: I64 = -1
    months: U64 = 12


@dataclass(frozen=True)
class Loan:
    due: U64 | None
    debt: U64 = 0
    schedule: Schedule | None = Schedule()


class Credit(grail.PooledApp):
    loans: Map[Owner, Loan] = Map()
    offers: Map[Owner, Loan | None] = Map()

    @action
    def borrow(self, tx):
        self.loans[tx.sender] = Loan(9, 300, Schedule(-5, 6))
        self.offers[tx.sender] = Loan(9, 300, Schedule(-5, 6))


@pytest.mark.parametrize("name", ["loans", "offers"])
def test_set_keeps_the_fields_that_it_is_not_given(sim, name):
    bob = sim.wallet("bob")
    app = bob.deploy(Credit)
    bob.use(app.borrow())
    for entries, expected in [
        ({bob: {"debt": 50}, "alice": {"debt": 1}}, (9, 50, (-5, 6))),
        ({bob: {"schedule": {"months": 3}}}, (9, 50, (-5, 3))),
        (io.StringIO("address,due,debt\nbob,8,\n"), (8, 50, (-5, 3))),
        ({bob: {"schedule": None, "debt": 0}}, (8, 0, None)),
        ({bob: {"due": None}}, (None, 0, None)),
        ({bob: {"schedule": {"months": 2}}}, (None, 0, (-1, 2))),
        ({bob: Loan(4)}, (4, 0, (-1, 12))),
    ]:
        sim.set(app, **{name: entries})
        assert app.state.fields[name][bob] == expected
    assert app.state.fields[name]["alice"] == (None, 1, (-1, 12))


def test_set_rejects_a_column_that_it_would_have_to_guess(sim, store):
    with pytest.raises(InvalidInput) as caught:
        sim.set(store, credit=io.StringIO("time,address\n5,bob\n"))
    assert caught.value.error_code == "ambiguous_column"


def test_funding_many_wallets_counts_each_supply_at_most_once(sim, store):
    tokens = ("USD", SATS, sim.zkbtc, store.token)
    with patch.object(minting, "_count_supply", wraps=minting._count_supply) as count_supply:
        for number in range(10):
            wallet = sim.wallet(f"trader{number}")
            for token in tokens:
                sim.mint(token, 1_000, wallet)
            wallet.use(store.lock(5))
    assert count_supply.call_count <= len(tokens)


def test_the_supply_limit_follows_mints_faucets_and_undos(sim, store):
    with sim.undo():
        sim.mint("USD", 2**63, store)
        sim.mint("USD", 2**62, "bob")
        with pytest.raises(InvalidInput):
            sim.mint("USD", 2**62, "bob")
    sim.mint("USD", 2**64 - 1_001, "bob")
    sim.mint(SATS, MAX_MONEY - 2 * sim.funds - 10**6, "bob")
    sim.faucet("bob", 900_000)
    with pytest.raises(InvalidInput):
        sim.mint(SATS, 900_000, "bob")
