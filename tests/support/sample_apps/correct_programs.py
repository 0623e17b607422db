"""Correct programs that resemble a mistake, for `tests/test_correct_programs.py`.

Each function in `PROGRAMS` takes a simulation. Each entry of `NOTEBOOKS` is a list of cells.
"""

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


PROGRAMS = [
    commit_to_a_name,
    reveal_a_sealed_bid,
    hash_text_that_begins_with_a_number,
    vote_from_a_new_wallet,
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
