"""`PlainApp` on what the random methods of `test_two_meanings` do not reach."""

# ruff: noqa: ARG002 -- actions have fixed parameters

from __future__ import annotations

from enum import IntEnum
from typing import NamedTuple

import pytest
from reference_models.two_meanings import HEAD, Compiled, app_of

import grail
from grail import (
    I64,
    NOBODY,
    SATS,
    U64,
    AgreedPrice,
    Escrow,
    Guarded,
    Hash,
    Map,
    MedianPrice,
    Note,
    OracleKey,
    Owner,
    PooledApp,
    Price,
    Seal,
    Secret,
    Set,
    Token,
    action,
)
from grail.contract.app_class.call import DEPLOY
from grail.contract.datatypes.values import BIAS
from grail.contract.execution.plain.app import PlainApp
from grail.contract.execution.plain.coins import ESCROW, Coin
from grail.contract.execution.plain.maps import get_map_writes
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.execution.plain.stored import Stored
from grail.contract.execution.price import ORACLES_DISAGREE, WRONG_ORACLE, WRONG_SCOPE
from grail.contract.language.texts import encode_text_as_number
from grail.errors import InvalidInput

ALICE, BOB, GOLD, SCOPE = 11, 12, 21, (31, 32)


class Running:
    """A deployed app that keeps its state from call to call."""

    def __init__(self, app, **fields):
        self.app = PlainApp(app)
        self.pool, self.maps = (
            self.app.build_initial_utxo(fields, 100),
            [Stored() for _ in self.app.maps],
        )
        self(DEPLOY)

    def __call__(self, name, *given, by=ALICE):
        tx = self.app.run(name, self.pool, given, self.maps, height=100, sender=by, scope=SCOPE)
        self.pool = tx.after[0]
        for stored, entries in zip(self.maps, tx.maps, strict=True):
            stored.write(get_map_writes(entries))
        return tx

    def refusal(self, name, *given, by=ALICE):
        with pytest.raises(Refusal) as caught:
            self(name, *given, by=by)
        return caught.value


class Quoted(PooledApp):
    oracle: OracleKey
    gold: Token

    def _take(self, price):
        price.require_signed(self.oracle, within=6, of=self.gold)
        return price.of(3 * 10**8)

    @action
    def single(self, tx, price: Price):
        return self._take(price)

    @action
    def agreed(self, tx, price: AgreedPrice):
        return self._take(price)

    @action
    def median(self, tx, price: MedianPrice):
        return self._take(price)


GROUP = grail.OracleGroup(*(grail.Oracle(bytes([n]) * 32) for n in (1, 2, 3)))
SIGNERS = {"single": GROUP.oracles[0], "agreed": GROUP, "median": GROUP}


@pytest.mark.parametrize("name", SIGNERS)
def test_a_price_needs_its_oracle_its_token_and_a_recent_height(name):
    signer, scope = SIGNERS[name], (GOLD, *SCOPE)
    app, price = Running(Quoted, oracle=signer.key, gold=GOLD), signer.signed(700, 94, scope)
    assert app(name, price).answer == 2_100
    forged = dict(price) | dict.fromkeys(("value", "one", "other"), 701)
    assert app.refusal(name, forged).message == WRONG_SCOPE
    assert app.refusal(name, signer.signed(700, 94, (GOLD + 1, *SCOPE))).message == WRONG_SCOPE
    assert app.refusal(name, dict(price) | {"at": 93}).compared == (100, "at most", 99)
    assert app.refusal(name, dict(price) | {"at": 101}).compared == (101, "at most", 100)
    assert Running(Quoted, oracle=5, gold=GOLD).refusal(name, price).message == WRONG_ORACLE


def test_a_median_is_the_mean_of_two_near_prices_of_two_oracles():
    app, (_, second, third) = Running(Quoted, oracle=GROUP.key, gold=GOLD), GROUP.oracles
    one, other = (o.signed(n, 100, (GOLD, *SCOPE)) for o, n in ((second, 700), (third, 705)))
    price = dict(GROUP.agreed(one, other))
    assert app("median", price).answer == 3 * 702
    assert app.refusal("median", price | {"other": 708}).message == ORACLES_DISAGREE
    twice = price | {"other": 700, "last": 0} | {f"{n}2": price[n] for n in ("rx", "ry", "s")}
    assert "twice" in app.refusal("median", twice).message


class Hidden(PooledApp):
    seal: Seal
    last: Hash = 0

    @action
    def reveal(self, tx, secret: Secret):
        tx.require(secret.opens(self.seal), "another number")
        return secret.number

    @action
    def keep(self, tx, note: Note, n: I64):
        self.last = grail.hash(note, n, n < 0, "gold", tx.sender, NOBODY, self.last)


def test_only_the_sealed_secret_opens_its_seal():
    secret = Secret(7)
    app = Running(Hidden, seal=secret.seal)
    assert app("reveal", secret).answer == 7
    assert app.refusal("reveal", Secret(7)).message == "another number"
    assert app.refusal("reveal", dict(secret) | {"number": 8}).message == "another number"


def test_a_hash_is_the_one_that_a_wallet_computes():
    app, note = Running(Hidden, seal=1), Note()
    found = app("keep", note, BIAS - 5).main_utxo.last.number
    assert found == grail.hash(note, -5, True, "gold", ALICE, 0, 0)


class Order(NamedTuple):
    owner: Owner
    size: U64


class Ticks(PooledApp):
    ticks: Map[I64, U64] = Map(capacity=7)
    orders: Map[tuple[Owner, U64], Order] = Map(capacity=7)
    members: Set[Owner] = Set(capacity=7)

    @action
    def put(self, tx, tick: I64, other: I64):
        self.ticks[tick] += 1
        self.ticks[other] += 1
        return self.ticks.after(tick, -99)

    def below(self, tick: I64):
        return self.ticks.up_to(tick, -99)

    @action
    def order(self, tx, n: U64):
        was = self.orders[tx.sender, n]
        self.orders[tx.sender, n] = Order(tx.sender, was.size + 5)
        return was.owner == NOBODY

    @action
    def leave(self, tx):
        self.members.remove(tx.sender)


def test_signed_keys_keep_their_order_and_a_call_sees_its_own_writes():
    app = Running(Ticks)
    assert app("put", BIAS - 5, BIAS + 3).answer == 3
    assert app("put", BIAS - 5, BIAS - 2).answer == -2
    assert app("put", BIAS + 3, BIAS + 3).answer == -99
    assert [app("below", BIAS + n).answer for n in (-6, -5, 2, 9)] == [-99, -5, -2, 3]


def test_a_full_map_takes_no_new_key_and_a_refused_call_writes_nothing():
    app = Running(Ticks)
    for n in (0, 2, 4):
        app("put", n, n + 1)
    assert "full" in app.refusal("put", 6, 7).message
    assert len(app.maps[0]) == 6
    app("put", 6, 6)
    app("put", 0, 6)
    assert "full" in app.refusal("put", 0, 7).message


def test_a_missing_record_reads_as_zeros_and_a_missing_member_cannot_be_removed():
    app = Running(Ticks)
    assert [bool(app("order", 1).answer) for _ in range(2)] == [True, False]
    assert app.maps[1] == {(ALICE, 1): (ALICE, 10)}
    assert "members" in app.refusal("leave").message


class Hall(PooledApp):
    gold: Token
    keeper: Owner = NOBODY

    class Seat(Guarded):
        owners: list[Owner] = [...] * 2
        name: str = "free"

    class Bid(Escrow):
        most: U64

    @action
    def rent(self, tx):
        tx.open(self.Seat(owners=[tx.sender, NOBODY]), {self.gold: 70, SATS: 5})
        return self.keeper == NOBODY

    @action
    def hand_on(self, tx, seat: Seat, to: Owner):
        tx.give(seat, owners=[to, seat.owners[0]])
        tx.pay_out(self.gold, 30, to=to, out_of=seat)
        tx.pay_out(self.gold, 15, out_of=seat)
        tx.mint(4)
        self.keeper = to

    @action
    def cancel(self, tx, bid: Bid):
        tx.require(bid.belongs_to(tx.sender), "not yours")
        tx.leave(self.gold, bid.most, bid)


def test_a_coin_that_is_given_keeps_all_else_and_the_sender_gets_the_balance():
    app = Running(Hall, gold=GOLD)
    rent = app("rent")
    assert (bool(rent.answer), rent.compute_net_amounts()) == (True, [0, -70, -5])
    tx = app("hand_on", rent.after[1], BOB)
    seat = dict(zip(app.app.kinds[1].names, tx.after[1].fields, strict=True))
    assert seat == {
        "serial": 1,
        "owners_0": BOB,
        "owners_1": ALICE,
        "name": encode_text_as_number("free"),
    }
    assert (tx.after[1].holds, tx.paid, tx.compute_net_amounts()) == (
        (0, 25, 5),
        [(BOB, 1, 30)],
        [4, 15, 0],
    )
    assert not app("rent").answer


def test_an_escrow_belongs_to_the_owner_with_its_mark():
    app, bid = Running(Hall, gold=GOLD), Coin(ESCROW, (ALICE, 20), (0, 50, 0))
    tx = app("cancel", bid, by=ALICE + (7 << 64))
    assert (tx.payouts[0].holds, tx.compute_net_amounts()) == ((0, 20, 0), [0, 30, 0])
    assert app.refusal("cancel", bid, by=BOB).message == "not yours"


class Fee(IntEnum):
    LOW = 5
    HIGH = 30

    def doubled(self):
        return 2 * self


class Toll(PooledApp):
    fee: U64 = Fee.LOW
    MOST = Fee.HIGH

    @action
    def enter(self, tx, amount: U64):
        tx.pay_in(SATS, Fee.LOW * amount // 1_000)
        self.fee = self.MOST - amount % 100 + Fee(5).doubled()
        return ~(Fee.HIGH == amount)  # noqa: SIM300


def test_a_member_of_an_int_enum_computes_as_a_constant_does():
    app = Running(Toll)
    tx = app("enter", 30)
    assert (tx.compute_net_amounts(), bool(tx.answer), int(tx.main_utxo.fee)) == (
        [0, -1],
        False,
        10,
    )
    assert app.refusal("enter", 31).values == {"left": 30, "right": 31}


def test_an_installed_app_can_call_its_base_class():
    class Dearer(Toll):
        @action
        def enter(self, tx, amount: U64):
            super().enter(tx, 10 * amount)

    Dearer.__module__ = Dearer.enter.__module__ = "pytest"  # any module in site-packages
    assert Running(Dearer)("enter", 30).compute_net_amounts() == [0, -2]


MISUSES = [
    "self.x = a / 2",
    "self.x = U64(2) ** a",
    "self.x = a ** a",
    "self.x = a ** -1",
    "self.x = a >> (a > 1)",
    "self.x = 1.5 << a",
    "self.x = a * 0.5",
    "self.x = a & (a > 1)",
    "self.x = a > 1",
    "self.x = a > 1",
    "self.t = a",
    "tx.require(a, 'no')",
    "self.x = -1",
    "self.x = 2**64",
    "self.z = a",
    "self.shares = a",
    "self.coin = self.coin",
    "self.t = tx.sender == a",
    "self.t = tx.sender == self.coin",
    "self.votes = [a]",
    "tx.pay_in(tx.sender, a)",
    "tx.pay_out(self.coin, 0, to=a)",
    "tx.close(self)",
    "tx.open(self.Box(n=a))",
    "tx.pay_in(self.coin, a, to=self.Box(owner=tx.sender, n=a))",
    "tx.emit('no name', n=a)",
    "tx.emit('Said', n={1: a})",
    "self.t = grail.hash({1: a}) == 0",
]


def run_with_user_errors(source):
    try:
        Running(app_of(source), coin=GOLD)("go", 5)
    except Refusal as rejection:
        raise rejection.make_error() from None


@pytest.mark.parametrize("line", MISUSES)
def test_what_the_compiler_refuses_is_refused_at_the_same_line(line):
    source = f"{HEAD}    @action\n    def go(self, tx, a: U64):\n        {line}\n"
    place = rf"written\d+\.py:{len(source.splitlines()) + 1}: "
    with pytest.raises(InvalidInput, match=place):
        Compiled(source)
    with pytest.raises(InvalidInput, match=place):
        run_with_user_errors(source)
