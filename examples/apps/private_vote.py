"""An anonymous vote, like Semaphore's: each member votes once, and no ballot shows its voter.

Members first register the hash of a secret note. A ballot proves that its note is registered, and
publishes a nullifier. It is cast from a new wallet, and its fee comes out of sats that the member
left at the registration: a coin of his own would name him. A member who does not vote loses them.

Hidden: which of the registered members cast a ballot.
Public: who has registered, each ballot's choice and time, the address that gets the rest of its
sats, and the running count. A unanimous result shows every vote, and members who pool what they
know learn about the others. A voter can prove his choice by showing his note, so he can sell it.
"""

from typing import Annotated

import grail
from grail import SATS, U64, Call, Hash, Note, Owner, Set, Step, action, invariant, where

POSTAGE = 5_000
"""Sats that a member leaves for the fee of his ballot. If the fee is higher, a coin of the voter
would have to pay. The new wallet gets the rest, which names him if he sends it home."""

YEAR = 52_560
"""In blocks. Without a limit, a date passed as `blocks` would lock the postage for good."""

Blocks = Annotated[U64, grail.AmountOf(None)]


class PrivateVote(grail.PooledApp):
    """One question, with the answers yes and no."""

    members: Set[Owner]  # no value: the deployer gives the list
    opens_at: U64 = 0  # the registration ends, and the voting begins
    closes_at: U64 = 0
    registered: Set[Owner] = Set()
    notes: Set[Hash] = Set()
    used: Set[Hash] = Set()
    yes: U64 = 0
    no: U64 = 0

    def start(self, tx: Call, blocks: Blocks) -> None:
        """Members have `blocks` to register, and then as many to vote."""
        tx.require(blocks <= YEAR, "the registration lasts a year at most")
        self.opens_at = tx.height + blocks
        self.closes_at = self.opens_at + blocks

    @action
    def register(self, tx: Call, note: Note) -> None:
        """Register as a member, with `wallet.note(vote, 0)`."""
        # A member who registered between two ballots could not have cast the first one.
        tx.require(tx.height < self.opens_at, "the registration is over")
        tx.require(self.yes + self.no == 0, "the voting has begun")  # `tx.height` may be old
        tx.require(tx.sender in self.members, "not a member")
        tx.require(tx.sender not in self.registered, "registered already")
        tx.require(grail.hash(note) not in self.notes, "this note is used")
        self.registered.add(tx.sender)
        self.notes.add(grail.hash(note))
        tx.pay_in(SATS, POSTAGE)

    @action
    def vote(self, tx: Call, note: Note, yes: bool) -> None:
        """Cast a member's ballot. Call this from a new wallet."""
        tx.require(self.opens_at <= tx.height < self.closes_at, "the voting is not open")
        tx.require(grail.hash(note) in self.notes, "this note is not registered")
        nullifier = grail.hash(note, "voted")
        tx.require(nullifier not in self.used, "this note has voted")
        self.used.add(nullifier)
        self.yes += where(yes, 1, 0)
        self.no += where(yes, 0, 1)
        tx.pay_out(SATS, POSTAGE)

    @invariant
    def one_member_one_ballot(self, _: Step) -> bool:
        """Each registered member has one note, and each note one ballot, whose postage is there."""
        return (
            self.registered <= self.members
            and len(self.registered) == len(self.notes)
            and self.yes + self.no == len(self.used)
            and self.holds(SATS) == POSTAGE * (len(self.notes) - len(self.used))
        )

    @invariant
    def ballots_count_as_cast(self, step: Step) -> bool:
        """A ballot has a registered note, comes in time, and adds one to its choice."""
        if step.action != "vote":
            return True
        return (
            grail.hash(step.args.note) in self.notes
            and self.opens_at <= step.height < self.closes_at
            and self.yes == step.before.yes + step.args.yes
        )

    @invariant
    def all_ballots_hide_among_the_same(self, step: Step) -> bool:
        """Nobody registers after the voting has opened."""
        return step.action != "register" or (step.height < self.opens_at and not self.used)

    @invariant
    def the_voting_ends(self, _: Step) -> bool:
        """The voting lasts a year at most."""
        return self.closes_at <= self.opens_at + YEAR


def main(net: grail.Connection) -> PrivateVote:
    """Three members vote 2 to 1."""
    members = [net.wallet(name) for name in ("alice", "bob", "carol")]
    vote = members[0].deploy(PrivateVote, members=members, blocks=20, name="VOTE")
    net.mine()
    for member in members:
        member.use(vote.register(member.note(vote, 0)))
    net.mine(20)
    # A ballot pays its wallet in public, so each comes from a wallet that has done nothing else.
    for booth, (index, yes) in enumerate([(1, False), (2, True), (0, True)]):
        net.wallet(f"booth{booth}").use(vote.vote(members[index].note(vote, 0), yes))
    net.mine()
    print(vote.history())
    return vote


if __name__ == "__main__":
    with grail.local() as net:
        main(net)
