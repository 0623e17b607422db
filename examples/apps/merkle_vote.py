"""An anonymous vote whose members are the leaves of a Merkle tree. The app stores only the root.

Each member makes a new note, and gives its hash to the organizer, who publishes the list. A ballot
proves a private path from one leaf to the root, and publishes a nullifier. The app pays its fee, so
the transaction has no sender. Unlike in `private_vote.py`, members make no other transaction.

Hidden: which member cast a ballot.
Public: each ballot's choice and time, the address that gets the rest of its sats, and the count.
Members must check that the published list has the app's root, and no leaves of outsiders. A voter
can prove their choice by showing the note, so they can sell it.
"""

from collections.abc import Sequence
from typing import Annotated

import grail
from grail import SATS, U64, Call, Hash, Note, Owner, Private, Set, Step, action, invariant

DEPTH = 3
SEATS = 1 << DEPTH

FEE_ALLOWANCE = 5_000
"""Sats for the fee of one ballot. If the fee is higher, a coin of the voter would have to pay."""

YEAR = 52_560
"""In blocks. Without a limit, a date passed as `blocks` would lock the unused sats for good."""

Blocks = Annotated[U64, grail.AmountOf(None)]

Path = Annotated[list[tuple[Hash, bool]], grail.Length(DEPTH)]
"""For each level from the leaf up: the sibling, and whether the path's own node is on the right."""


def compute_root(node: Hash, path: Path) -> Hash:
    """Return the root to which a path leads from a leaf. This works inside and outside the app."""
    for sibling, is_right in path:
        node = grail.hash(sibling, node) if is_right else grail.hash(node, sibling)
    return node


def build_path(leaves: Sequence[Hash], index: int) -> Path:
    """Return the path of one leaf. Empty seats repeat the first leaf, which still votes once."""
    if not 0 <= index < len(leaves) <= SEATS:
        raise ValueError(f"expected at most {SEATS} leaves, and the index of one of them")
    level = [*leaves, *[leaves[0]] * (SEATS - len(leaves))]
    path = []
    for _ in range(DEPTH):
        path.append((level[index ^ 1], index % 2 == 1))
        level = [grail.hash(*level[start : start + 2]) for start in range(0, len(level), 2)]
        index //= 2
    return path


class MerkleVote(grail.PooledApp):
    """One question, with the answers yes and no."""

    root: Hash
    organizer: Owner
    closes_at: U64 = 0
    used: Set[Hash] = Set(capacity=SEATS)
    yes: U64 = 0
    no: U64 = 0

    def start(self, tx: Call, blocks: Blocks) -> None:
        """Open the vote for `blocks`, and pay the fees of all ballots in advance."""
        tx.require(blocks <= YEAR, "the voting lasts a year at most")
        self.closes_at = tx.height + blocks
        tx.pay_in(SATS, SEATS * FEE_ALLOWANCE)

    @action
    def vote(self, tx: Call, note: Note, path: Private[Path], yes: bool) -> None:
        """Cast a member's ballot. Call this from a new wallet."""
        tx.require(tx.height < self.closes_at, "the voting is over")
        tx.require(compute_root(grail.hash(note), path) == self.root, "not a member")
        nullifier = grail.hash(note, "voted")
        tx.require(nullifier not in self.used, "this note has voted")
        self.used.add(nullifier)
        if yes:
            self.yes += 1
        else:
            self.no += 1
        tx.pay_out(SATS, FEE_ALLOWANCE)

    @action
    def reclaim(self, tx: Call) -> None:
        """Take back the sats that no ballot has used."""
        tx.require(tx.sender == self.organizer, "only the organizer reclaims")
        tx.require(tx.height >= self.closes_at, "the voting is not over")
        tx.pay_out(SATS, self.holds(SATS))

    def turnout(self) -> U64:
        """The number of ballots."""
        return self.yes + self.no

    @invariant
    def one_note_one_ballot(self, step: Step) -> bool:
        """Each ballot has its own nullifier, and the voting ends within a year."""
        return self.yes + self.no == len(self.used) and self.closes_at <= step.height + YEAR

    @invariant
    def ballots_count_as_cast(self, step: Step) -> bool:
        """A ballot is a member's, comes in time, and adds one to its choice."""
        if step.action != "vote":
            return True
        return (
            compute_root(grail.hash(step.args.note), step.args.path) == self.root
            and step.height < self.closes_at
            and self.yes == step.before.yes + step.args.yes
        )

    @invariant
    def each_seat_keeps_its_fee(self, step: Step) -> bool:
        """The sats of unused seats stay until the end, and then go to the organizer."""
        if step.height < self.closes_at:
            return self.holds(SATS) == FEE_ALLOWANCE * (SEATS - len(self.used))
        return step.action != "reclaim" or (step.sender == self.organizer and self.holds(SATS) == 0)

    @invariant
    def owners_keep_the_pool(self, step: Step) -> bool:  # replaces a built-in invariant
        """Others than the organizer get only a ballot's fee."""
        allowance = FEE_ALLOWANCE if step.action == "vote" else 0
        return step.sender == self.organizer or max(step.flows(step.sender)) <= allowance


def main(net: grail.Connection) -> MerkleVote:
    """Three of five members vote 2 to 1."""
    notes = [Note() for _ in range(5)]  # each member makes one, and keeps it secret
    leaves = [grail.hash(note) for note in notes]
    root = compute_root(leaves[0], build_path(leaves, 0))
    alice = net.wallet("alice")
    vote = alice.deploy(MerkleVote, root=root, organizer=alice, blocks=20, name="VOTE")
    net.mine()
    # A ballot pays its wallet in public, so each comes from a wallet that has done nothing else.
    for booth, (index, yes) in enumerate([(4, True), (1, False), (2, True)]):
        net.wallet(f"booth{booth}").use(vote.vote(notes[index], build_path(leaves, index), yes))
    net.mine()
    print(vote.history())
    return vote


if __name__ == "__main__":
    with grail.local() as net:
        main(net)
