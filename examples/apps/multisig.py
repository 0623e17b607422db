"""A multisig wallet: three owners, of whom `required` must confirm each payment or change.

Each proposal is a coin, which records who has confirmed it. A new owner voids all open
proposals, so that a replaced key has no say in them. Others can pay only an address that is on the
chain: before you execute a payment to a new one, send it a few sats.
"""

from typing import Annotated

import grail
from grail import NOBODY, SATS, U64, Call, Guarded, Owner, Step, action, invariant, where

SEATS = 3

Sats = Annotated[U64, grail.AmountOf("sats")]
Count = Annotated[U64, grail.AmountOf(None)]


class Multisig(grail.PooledApp):
    """Holds sats for several owners."""

    required: Count
    owners: list[Owner] = [...] * SEATS
    epoch: U64 = 0  # how often an owner was replaced

    class Proposal(Guarded):
        """To "pay" `number` sats to `who`, "seat" `who` at index `number`, or "require" so many."""

        kind: str
        number: U64
        who: Owner
        epoch: U64
        confirmed: list[bool] = [False] * SEATS

    def start(self, tx: Call) -> None:
        """Refuse owners and a threshold that would lock the sats, or protect nothing."""
        tx.require(1 <= self.required <= SEATS, "require at least one owner, and at most all")
        for seat, owner in enumerate(self.owners):
            tx.require(owner not in [NOBODY, *self.owners[:seat]], "each seat needs its own owner")

    def confirmations(self, proposal: Proposal) -> U64:
        """How many owners have confirmed a proposal."""
        return sum(where(yes, 1, 0) for yes in proposal.confirmed)

    def mark(self, tx: Call, proposal: Proposal, yes: bool) -> None:
        """Record the sender's answer at his seat."""
        proposal.confirmed[self.owners.index(tx.sender)] = yes  # `index` refuses a stranger

    @action
    def deposit(self, tx: Call, sats: Sats) -> None:
        """Pay in. Anybody may."""
        tx.pay_in(SATS, sats)

    @action
    def propose(self, tx: Call, kind: str, number: U64, who: Owner = NOBODY) -> None:
        """Propose to "pay", "seat" or "require", and confirm that."""
        tx.require((kind == "pay") | (kind == "seat") | (kind == "require"), "no such kind")
        proposal = self.Proposal(kind=kind, number=number, who=who, epoch=self.epoch)
        self.mark(tx, proposal, yes=True)
        tx.open(proposal)

    @action
    def confirm(self, tx: Call, proposal: Proposal, yes: bool = True) -> None:
        """Agree to a proposal, or take that back with `yes=False`."""
        self.mark(tx, proposal, yes)

    @action
    def execute(self, tx: Call, proposal: Proposal) -> None:
        """Carry out a proposal that enough owners have confirmed."""
        tx.require(tx.sender in self.owners, "only an owner may")
        tx.require(proposal.epoch == self.epoch, "the owners have changed: propose it again")
        tx.require(self.confirmations(proposal) >= self.required, "too few have confirmed")
        match proposal.kind:
            case "pay":
                tx.pay_out(SATS, proposal.number, to=proposal.who)
            case "seat":
                self.owners[proposal.number] = proposal.who
                self.epoch += 1
            case _:
                self.required = proposal.number
        self.start(tx)  # the new owners and threshold must pass the same checks
        tx.close(proposal)

    @invariant
    def the_owners_can_agree(self, _: Step) -> bool:
        """The owners differ, and the threshold is between one and all of them."""
        return 1 <= self.required <= len(set(self.owners) - {NOBODY}) == SEATS

    @invariant
    def proposals_are_well_formed(self, step: Step) -> bool:
        """Each open proposal is of one of the three kinds, and holds no sats."""
        return all(
            each.kind in {"pay", "seat", "require"} and each.holds(SATS) == 0
            for each in step.coins(self.Proposal)
        )

    @invariant
    def owners_speak_for_themselves(self, step: Step) -> bool:
        """An owner gives or takes back his own confirmation, and nobody else's."""
        if step.action == "propose":
            [new] = step.opened(self.Proposal)
            is_his = new.confirmed == [owner == step.sender for owner in self.owners]
            return is_his and any(new.confirmed) and new.kind in {"pay", "seat", "require"}
        if step.action == "confirm":
            old = step.args.proposal
            [new] = [each for each in step.coins(self.Proposal) if each.serial == old.serial]
            seats = zip(self.owners, old.confirmed, strict=True)
            return new.confirmed == [step.args.yes if o == step.sender else c for o, c in seats]
        return step.action != "execute" or step.sender in step.before.owners

    @invariant
    def only_what_was_confirmed_happens(self, step: Step) -> bool:
        """The sats, the owners and the threshold change as enough owners have confirmed, once."""
        if step.action != "execute":
            return True
        old, asked = step.before, step.args.proposal
        paid = asked.number if asked.kind == "pay" else 0
        seated = {asked.number: asked.who} if asked.kind == "seat" else {}
        return (
            sum(asked.confirmed) >= old.required
            and asked.epoch == old.epoch == self.epoch - len(seated)
            and len(step.closed(self.Proposal)) == 1
            and step.gets(asked.who, SATS) == paid == old.holds(SATS) - self.holds(SATS)
            and self.owners == [seated.get(seat, owner) for seat, owner in enumerate(old.owners)]
            and self.required == (asked.number if asked.kind == "require" else old.required)
        )


def main(net: grail.Connection) -> Multisig:
    """Two of three owners pay dave."""
    alice, bob, carol, dave = (net.wallet(name) for name in ("alice", "bob", "carol", "dave"))
    safe = alice.deploy(Multisig(required=2, owners=[alice, bob, carol]), name="SAFE")
    net.mine()
    alice.use(safe.deposit(500_000))
    [proposal] = alice.use(safe.propose("pay", 100_000, dave)).opened
    bob.use(safe.confirm(proposal))
    print(safe.positions)
    print(carol.use(safe.execute(safe.positions[0])))
    net.mine()
    return safe


if __name__ == "__main__":
    with grail.local() as net:
        main(net)
