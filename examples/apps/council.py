"""A council with a timelock, which is the keeper of the gallery's Uniswap pair and earns its fee.

Two of three members decide. Their decision waits for `delay` blocks, so that liquidity providers
can leave before a fee begins. The pair must exist before a council can name it, so a person is its
first keeper and hands it over, as with Uniswap's `setFeeToSetter`.
"""

from typing import Annotated

import grail
from grail import NOBODY, U64, Call, Guarded, Owner, Step, action, invariant

if not __package__:  # a copy of this file uses the pair in its folder
    from uniswap_v2 import Pair
else:
    from grail.examples.apps.uniswap_v2 import Pair  # type: ignore[import-not-found, no-redef]

Blocks = Annotated[U64, grail.AmountOf(None)]


class GovernedPair(Pair):
    """A pair whose keeper can name the next one."""

    @action
    def hand_over(self, tx: Call, to: Owner) -> None:
        """Pay the fee, switch it off, and name another keeper, who may switch it on again.

        While the fee is on, `add` and `remove` pay the keeper. So a keeper who cannot be paid, such
        as NOBODY, would lock all liquidity. One who has signed `set_fee` can be paid.
        """
        self.set_fee(tx, on=False)
        self.keeper = to

    @invariant
    def only_the_keeper_sets_the_fee(self, step: Step) -> bool:
        """Only the keeper switches the fee or names the next keeper, who begins without a fee."""
        was = step.before
        is_same = (self.keeper, self.fee_on) == (was.keeper, was.fee_on)
        return is_same or (step.sender == was.keeper and not (self.fee_on and was.fee_on))


class Council(grail.PooledApp):
    """Keeps a pair, and holds the shares that its protocol fee brings."""

    pair: GovernedPair
    delay: Blocks  # the timelock, in blocks
    members: list[Owner] = [...] * 3

    class Proposal(Guarded):
        """To set the "fee" (1 is on), "pay" `number` shares `to` somebody, or "resign" for him."""

        kind: str
        number: U64
        to: Owner
        proposer: Owner
        ready_at: U64 = 0  # 0 until a second member agrees

    @action
    def propose(self, tx: Call, kind: str, number: U64, to: Owner = NOBODY) -> None:
        """Propose "fee", "pay" or "resign"."""
        tx.require(tx.sender in self.members, "only a member may")
        tx.require((kind == "fee") | (kind == "pay") | (kind == "resign"), "no such kind")
        tx.open(self.Proposal(kind=kind, number=number, to=to, proposer=tx.sender))

    @action
    def second(self, tx: Call, proposal: Proposal) -> None:
        """Agree to another member's proposal. This starts its timelock."""
        tx.require(tx.sender in self.members, "only a member may")
        tx.require(tx.sender != proposal.proposer, "another member must agree")
        tx.require(proposal.ready_at == 0, "it is agreed already")
        proposal.ready_at = tx.height + self.delay

    @action
    def cancel(self, tx: Call, proposal: Proposal) -> None:
        """Take your own proposal back."""
        tx.require(tx.sender == proposal.proposer, "this is somebody else's proposal")
        tx.close(proposal)

    @action
    def execute(self, tx: Call, proposal: Proposal) -> None:
        """Carry out a proposal whose timelock has ended."""
        tx.require(tx.sender in self.members, "only a member may")
        tx.require(0 < proposal.ready_at <= tx.height, "it is not agreed, or its timelock runs")
        match proposal.kind:
            case "fee":
                tx.call(self.pair.set_fee(proposal.number > 0))
            case "pay":
                tx.pay_out(self.pair.token, proposal.number, to=proposal.to)
            case _:
                tx.call(self.pair.hand_over(proposal.to))
        tx.close(proposal)

    @action
    def collect(self, tx: Call) -> U64:
        """Take in the shares that the pair has paid to its keeper. Anybody may."""
        return tx.collect(self.pair.token)

    @invariant
    def two_members_decide(self, step: Step) -> bool:
        """A member proposes, and may take that back. Another member starts the timelock, once."""
        if step.action == "propose":
            is_known = [p.kind in {"fee", "pay", "resign"} for p in step.opened(self.Proposal)]
            return is_known == [True] and step.sender in self.members
        if step.action == "second":
            old = step.args.proposal
            [new] = [each for each in step.coins(self.Proposal) if each.serial == old.serial]
            is_another = step.sender in set(self.members) - {old.proposer}
            return is_another and (old.ready_at, new.ready_at) == (0, step.height + self.delay)
        closers = [each.proposer for each in step.closed(self.Proposal)]
        return step.action != "cancel" or closers == [step.sender]

    @invariant
    def only_what_was_decided_happens(self, step: Step) -> bool:
        """The fee, the keeper and the shares change as was decided, once, after the timelock."""
        if step.action != "execute":
            return True
        asked, pair, was = step.args.proposal, self.pair, step.before.pair
        paid = asked.number if asked.kind == "pay" else 0
        is_on = asked.number > 0 if asked.kind == "fee" else was.fee_on and asked.kind == "pay"
        return bool(
            step.sender in self.members
            and 0 < asked.ready_at <= step.height
            and len(step.closed(self.Proposal)) == 1
            and pair.fee_on == is_on
            and pair.keeper == (asked.to if asked.kind == "resign" else was.keeper)
            and step.gets(asked.to, pair.token) == paid
        )


def main(net: grail.Connection) -> Council:
    """The council switches the fee on, collects what traders pay, and gives that to dave."""
    alice, bob, carol, dave = (net.wallet(name) for name in ("alice", "bob", "carol", "dave"))
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    net.mine()
    first = GovernedPair(token0=gold, token1=usd, keeper=alice)
    pair = alice.deploy(first, amount0=10**9, amount1=4 * 10**9, name="PAIR")
    net.mine()
    terms = Council(pair=pair, delay=6, members=[alice, bob, carol])
    council = alice.deploy(terms, name="COUNCIL")
    net.mine()
    alice.use(pair.hand_over(council))

    def decide(kind: str, number: int, to: Owner = NOBODY) -> None:
        [proposal] = bob.use(council.propose(kind, number, to)).opened
        carol.use(council.second(proposal))
        net.mine(6)
        bob.use(council.execute(proposal))

    decide("fee", 1)
    alice.use(pair.sell(gold, 10**8))
    alice.use(pair.add(10**6, 10**7))  # the pair pays its keeper whenever its shares change
    net.mine()
    earned = carol.use(council.collect()).returned
    print("shares that the fee has earned:", earned)
    decide("pay", earned, dave)
    net.mine()
    print("dave turns them into:", dave.use(pair.remove(earned)).gets)
    return council


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
