"""Correct programs that resemble a mistake, for `tests/test_correct_programs.py`.

Each function in `PROGRAMS` takes a simulation. Each entry of `NOTEBOOKS` is a list of cells.
"""

from dataclasses import dataclass

import grail
from grail import SATS, U64, Hash, Map, Note, Private, Seal, Secret, Set, action


class NameRegistry(grail.PooledApp):
    committed_at: Map[Hash, U64] = Map(capacity=3)

    @action
    def commit(self, tx, name: Hash, salt: Note):
        self.committed_at[grail.hash(name, salt)] = tx.height


def commit_to_a_name(sim):
    alice = sim.wallet("alice")
    alice.use(alice.deploy(NameRegistry).commit(grail.hash("alice.btc"), Note()))


class SealedSale(grail.PooledApp):
    seal: Seal
    limit: U64
    price: U64 = 0

    @action
    def reveal(self, tx, secret: Secret):
        assert secret.opens(self.seal), "another bid"
        bid = secret.number if secret.number <= self.limit else 0
        if bid > self.price:
            tx.pay_in(SATS, bid)
            self.price = bid


def reveal_a_sealed_bid(sim):
    alice = sim.wallet("alice")
    secret = Secret(30_000)
    sale = alice.deploy(SealedSale(seal=secret, limit=50_000))
    alice.use(sale.reveal(secret))
    assert sale.state.price == 30_000


class Labels(grail.PooledApp):
    last: Hash = 0

    @action
    def label(self, _tx, text: str):
        self.last = grail.hash(text)


def hash_text_that_begins_with_a_number(sim):
    alice = sim.wallet("alice")
    labels = alice.deploy(Labels)
    for text in "2027 Q1", "5 PM", "100 MB", "1INCH":
        alice.use(labels.label(text))
        assert labels.state.last == grail.hash(text)


class SealedBallots(grail.PooledApp):
    members: Set[Hash] = Set(capacity=3)
    ballots: Set[Hash] = Set(capacity=3)

    @action
    def join(self, tx, note: Note):
        self.members.add(grail.hash(note))
        tx.pay_in(SATS, 5_000)

    @action
    def vote(self, tx, note: Note, yes: Private[bool]):
        assert grail.hash(note) in self.members, "not a member"
        self.ballots.add(grail.hash(note, yes))
        tx.pay_out(SATS, 5_000)


def vote_from_a_new_wallet(sim):
    alice = sim.wallet("alice")
    poll = alice.deploy(SealedBallots)
    alice.use(poll.join(alice.note(poll, 0)))
    sim.wallet("booth").use(poll.vote(alice.note(poll, 0), yes=True))


class TypedAuction(grail.PooledApp):
    best: U64 | None = None
    raised: U64 = 0

    @action
    def bid(self, _tx, first: U64, second: U64):
        best = None
        for sats in first, second:
            best = sats if best is None else max(best, sats)
        assert best is not None
        self.best = best

    @action
    def settle(self, tx):
        tx.require(self.best is not None, "nobody has bid")
        assert self.best is not None
        self.raised += self.best
        self.best = None


def narrow_types_with_asserts(sim):
    alice = sim.wallet("alice")
    auction = alice.deploy(TypedAuction)
    alice.use(auction.bid(5, 7))
    alice.use(auction.settle())
    assert auction.state.raised == 7


class Fundraiser(grail.PooledApp):
    raised: U64 = 0

    def before(self, tx):
        assert tx.height < 1_000, "it is over"

    @action
    def give(self, tx, sats: U64):
        raised_before = self.raised
        self.raised += sats
        tx.pay_in(SATS, sats)
        assert self.raised == raised_before + sats


class LongerFundraiser(Fundraiser):
    def before(self, tx):
        assert tx.height < 2_000, "it is over"


def state_a_postcondition(sim):
    alice = sim.wallet("alice")
    alice.use(alice.deploy(Fundraiser).give(5_000))


def move_the_deadline_of_a_base_class(sim):
    alice = sim.wallet("alice")
    fundraiser = alice.deploy(LongerFundraiser)
    sim.mine(1_000)
    alice.use(fundraiser.give(5_000))


FEE_BPS = 30


def format_sats(sats, unit="sat"):
    if unit not in {"sat", "btc"}:
        raise ValueError(unit)
    return f"{sats / 1e8:.8f}"


@dataclass(frozen=True)
class Parcel:
    size: U64

    @property
    def height(self):
        assert self.size < 100, "too large"
        return self.size

    @property
    def label(self):
        return f"parcel {self.size}"


class Depot(grail.PooledApp):
    fees: U64 = 0
    receipt: Hash = 0

    @action
    def store(self, tx, parcel: Parcel):
        print(tx.height, format_sats(self.fees))
        message = parcel.label
        message = message[0].upper() + message[1:]
        tx.require(parcel.height > 0, message)
        if parcel.size != 0 and FEE_BPS:
            self.fees += FEE_BPS

    @action
    def vote(self, _tx, note: Note, choice: Private[bool]):
        leaf = grail.hash(note)
        assert leaf != 0
        self.receipt = grail.hash(leaf, choice)


def print_beside_rules_and_switches(sim):
    alice = sim.wallet("alice")
    depot = alice.deploy(Depot)
    alice.use(depot.store(Parcel(5)))
    alice.use(depot.vote(Note(), choice=True))
    assert depot.state.fees == FEE_BPS


SCALES = {"interest": 10_000}


@dataclass(frozen=True)
class Tariff:
    percent: U64

    def charge(self, amount):
        try:
            return amount * self.percent // SCALES["fee"]
        except KeyError:
            return amount * self.percent // 100


class Credit(grail.PooledApp):
    percent: U64 = 1
    balance: U64 = 0

    @action
    def add(self, _tx, amount: U64):
        self.balance += amount - Tariff(self.percent).charge(amount)

    @action
    def spend(self, _tx, amount: U64):
        rest = self.balance - amount
        self.balance = rest


def subtract_as_a_balance_check(sim):
    alice = sim.wallet("alice")
    credit = alice.deploy(Credit)
    alice.use(credit.add(200))
    alice.use(credit.spend(98))
    assert credit.state.balance == 100


PROGRAMS = [
    commit_to_a_name,
    reveal_a_sealed_bid,
    hash_text_that_begins_with_a_number,
    vote_from_a_new_wallet,
    narrow_types_with_asserts,
    state_a_postcondition,
    move_the_deadline_of_a_base_class,
    print_beside_rules_and_switches,
    subtract_as_a_balance_check,
]

NOTEBOOKS = {
    "reused_names": [
        "deadline = 500",
        "import grail\nalice = grail.simulate().wallet('alice')",
        "sats = 100\nFEES = []",
        "FEES.append(1)",
        "FEES.append(1)",
        """class Base(grail.PooledApp):
    ends_at: grail.U64 = deadline""",
        """class Jar(Base):
    minimum: grail.U64 = sats

    @grail.action
    def give(self, tx, amount: grail.U64):
        assert amount >= self.minimum + sum(FEES), "too little"
        tx.pay_in(grail.SATS, amount)""",
        "sats = 7\ndeadline = 9\nBase = 'another use of the name'",
        "jar = alice.deploy(Jar())\nassert (jar.state.minimum, jar.state.ends_at) == (100, 500)",
    ],
}
