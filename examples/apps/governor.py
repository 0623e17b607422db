"""A governor with a timelock: the holders of a token spend its treasury, and set its parameters.

An app cannot read old balances, so there is no snapshot. Voters stake their tokens instead, and a
vote locks its stake until the voting is over. So no token votes twice, and a flash loan cannot
vote. As in OpenZeppelin's governor, abstentions count for the quorum, and votes against do not.
Unlike there, a proposal to set the quorum or the threshold to n needs at least n votes.
"""

from typing import Annotated

import grail
from grail import NOBODY, SATS, U64, Call, Guarded, Owner, Set, Step, Token, action, where

AGAINST, FOR, ABSTAIN = range(3)

PARAMETERS = ("period", "delay", "quorum", "threshold")

MARGIN = 6
"""Blocks for which a stake stays locked after the voting. `tx.height` may be old, so without a
margin the same tokens could vote again from a new stake."""

MONTH, GRACE = 4_320, 2_016
"""In blocks: the longest period or delay, and the time in which a proposal can be executed."""

Votes = Annotated[U64, grail.AmountOf("token")]
Sats = Annotated[U64, grail.AmountOf("sats")]
Blocks = Annotated[U64, grail.AmountOf(None)]
Choice = Annotated[U64, grail.AmountOf(None)]


class Governor(grail.PooledApp):
    """Holds sats, and changes only by a vote and after a delay."""

    token: Token
    period: Blocks  # blocks of voting
    delay: Blocks  # the timelock: blocks from the end of the voting to the execution
    quorum: Votes  # the least votes, for or abstaining
    threshold: Votes  # the least stake of a proposer
    voted: Set[tuple[U64, U64]] = Set()  # the serials of a proposal and of a stake

    class Stake(Guarded):
        """Tokens that can vote."""

        owner: Owner
        locked_until: U64 = 0

    class Proposal(Guarded):
        """To "pay" `value` sats to `to`, or to set the parameter `subject` to `value`."""

        subject: str
        value: U64
        to: Owner
        quorum: Votes  # a proposal keeps the terms under which it was made
        ends_at: U64
        ready_at: U64
        votes: list[Votes] = [0] * 3

    def start(self, tx: Call) -> None:
        """Check the first parameters."""
        self.check_time(tx, self.period)
        self.check_time(tx, self.delay)

    def check_time(self, tx: Call, blocks: Blocks) -> None:
        """Refuse a time that leaves no chance to react, or that would stop all change."""
        tx.require(MARGIN <= blocks <= MONTH, "a period or a delay is 6 blocks to a month")

    def has_won(self, proposal: Proposal) -> bool:
        """Whether a proposal has a majority and a quorum so far."""
        against, yes, abstain = proposal.votes
        return (yes > against) & (yes + abstain >= proposal.quorum)

    @action
    def fund(self, tx: Call, sats: Sats) -> None:
        """Give sats to the treasury."""
        tx.pay_in(SATS, sats)

    @action
    def stake(self, tx: Call, amount: Votes) -> None:
        """Stake tokens, to propose and to vote."""
        tx.open(self.Stake(owner=tx.sender), {self.token: amount})

    @action
    def unstake(self, tx: Call, stake: Stake) -> None:
        """Take a stake back."""
        tx.require(tx.sender == stake.owner, "this is somebody else's stake")
        tx.require(tx.height >= stake.locked_until, "its vote is still open")
        tx.close(stake)

    @action
    def propose(self, tx: Call, stake: Stake, subject: str, value: U64, to: Owner = NOBODY) -> None:
        """Propose to "pay", or to set "period", "delay", "quorum" or "threshold"."""
        tx.require(tx.sender == stake.owner, "this is somebody else's stake")
        tx.require(stake.holds(self.token) >= self.threshold, "the stake is too small")
        if subject in ("period", "delay"):
            self.check_time(tx, value)
        else:
            tx.require(subject in ("pay", "quorum", "threshold"), "no such parameter")
        # A higher quorum or threshold needs that many votes, which shows that it can be reached.
        counts_tokens = (subject == "quorum") | (subject == "threshold")
        quorum = where(counts_tokens & (value > self.quorum), value, self.quorum)
        end = tx.height + self.period
        ready = end + self.delay
        tx.open(
            self.Proposal(
                subject=subject, value=value, to=to, quorum=quorum, ends_at=end, ready_at=ready
            )
        )

    @action
    def vote(self, tx: Call, proposal: Proposal, stake: Stake, choice: Choice) -> None:
        """Vote with a whole stake: 0 is against, 1 is for, 2 abstains."""
        tx.require(tx.sender == stake.owner, "this is somebody else's stake")
        tx.require(tx.height < proposal.ends_at, "the voting is over")
        tx.require((proposal.serial, stake.serial) not in self.voted, "this stake has voted")
        self.voted.add((proposal.serial, stake.serial))
        proposal.votes[choice] += stake.holds(self.token)
        end = proposal.ends_at + MARGIN
        stake.locked_until = where(end > stake.locked_until, end, stake.locked_until)

    @action
    def execute(self, tx: Call, proposal: Proposal) -> None:
        """Carry out a proposal that has won, after the delay. Anybody may."""
        tx.require(self.has_won(proposal), "it has no majority, or no quorum")
        tx.require(tx.height >= proposal.ready_at, "the timelock has not passed")
        tx.require(tx.height < proposal.ready_at + GRACE, "it has expired")
        if proposal.subject == "pay":
            tx.pay_out(SATS, proposal.value, to=proposal.to)
        else:
            for name in PARAMETERS:  # `where` needs one circuit; each `if` would add another
                new = where(proposal.subject == name, proposal.value, getattr(self, name))
                setattr(self, name, new)
        tx.close(proposal)

    @grail.metric
    def votes_for(self, proposal: Proposal) -> Votes:
        """The stakes that have voted for the proposal."""
        return proposal.votes[FOR]

    @grail.metric
    def votes_against(self, proposal: Proposal) -> Votes:
        """The stakes that have voted against it."""
        return proposal.votes[AGAINST]

    @grail.metric
    def abstentions(self, proposal: Proposal) -> Votes:
        """The stakes that have abstained."""
        return proposal.votes[ABSTAIN]

    @grail.metric
    def short_of_quorum(self, proposal: Proposal) -> Votes:
        """How many more votes for it, or abstentions, it needs."""
        return max(0, proposal.quorum - self.votes_for(proposal) - self.abstentions(proposal))

    @grail.metric
    def status(self, proposal: Proposal) -> str:
        """Voting, defeated, queued, ready or expired. Only a ready proposal can be executed."""
        if self.height < proposal.ends_at:
            return "voting"
        if not self.has_won(proposal):
            return "defeated"
        if self.height < proposal.ready_at:
            return "queued"
        return "ready" if self.height < proposal.ready_at + GRACE else "expired"

    @grail.invariant
    def times_are_sane(self, step: Step) -> bool:
        """The period and the delay, and proposals for them, are between 6 blocks and a month."""
        proposed = [p.value for p in step.coins(self.Proposal) if p.subject in {"period", "delay"}]
        return all(6 <= blocks <= MONTH for blocks in (*proposed, self.period, self.delay))

    @grail.invariant
    def proposals_hold_no_sats(self, step: Step) -> bool:
        """Closing a proposal pays its sender nothing."""
        return all(proposal.holds(SATS) == 0 for proposal in step.coins(self.Proposal))

    @grail.invariant
    def only_holders_act(self, step: Step) -> bool:
        """A stake holds what was staked. Only its owner uses it, and gets it all back."""
        args, got = step.args, step.gets(step.sender, self.token)
        if step.action == "stake":
            return bool(got == -args.amount)
        if step.action == "unstake" and got != args.stake.holds(self.token):
            return False
        return not hasattr(args, "stake") or args.stake.owner == step.sender

    @grail.invariant
    def proposals_are_in_order(self, step: Step) -> bool:
        """A proposal has a large stake behind it, a known subject, and the present terms."""
        if step.action != "propose":
            return True
        [new] = step.opened(self.Proposal)
        proposed = new.value if new.subject in {"quorum", "threshold"} else 0
        terms = new.quorum, new.ends_at - step.height, new.ready_at - new.ends_at
        return (
            step.args.stake.holds(self.token) >= self.threshold
            and new.subject in {"pay", *PARAMETERS}
            and terms == (max(self.quorum, proposed), self.period, self.delay)
        )

    @grail.invariant
    def each_token_votes_once(self, step: Step) -> bool:
        """While the voting is open, the votes are the stakes that cast them. Later none come."""
        stakes = step.coins(self.Stake)
        for old, new in step.changes(self.Proposal):
            if new and step.height < new.ends_at:
                cast = [each for each in stakes if (new.serial, each.serial) in self.voted]
                if sum(new.votes) != sum(each.holds(self.token) for each in cast):
                    return False
            elif old and new and old.votes != new.votes:
                return False
        return True

    @grail.invariant
    def votes_decide(self, step: Step) -> bool:
        """A vote locks its stake, and a proposal wins only with a majority and a quorum."""
        if step.action != "vote":
            return True
        [stake] = [s for s in step.coins(self.Stake) if s.serial == step.args.stake.serial]
        [new] = [p for p in step.coins(self.Proposal) if p.serial == step.args.proposal.serial]
        has_quorum = sum(new.votes) - new.votes[AGAINST] >= new.quorum
        has_won = has_quorum and new.votes[FOR] > new.votes[AGAINST]
        return stake.locked_until > new.ends_at and self.has_won(new) == has_won

    @grail.invariant
    def only_what_has_won_happens(self, step: Step) -> bool:
        """A proposal takes effect once, as it was written, if it has won and its time has come."""
        if step.action != "execute":
            return True
        won = step.args.proposal
        wanted = [won.value if won.subject == p else getattr(step.before, p) for p in PARAMETERS]
        return (
            self.has_won(won)
            and 0 <= step.height - won.ready_at < GRACE
            and len(step.closed(self.Proposal)) == 1
            and step.gets(won.to, SATS) == (won.value if won.subject == "pay" else 0)
            and [getattr(self, p) for p in PARAMETERS] == wanted
        )


def main(net: grail.Connection) -> Governor:
    """Alice's 60 votes beat bob's 40, and raise the quorum."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    token = alice.issue(100, "GOV").token
    net.mine()
    alice.transfer(token, 40, to=bob)
    dao = alice.deploy(Governor(token=token, period=16, delay=6, quorum=10, threshold=5))
    net.mine()
    [hers], [his] = alice.use(dao.stake(60)).opened, bob.use(dao.stake(40)).opened
    [proposal] = alice.use(dao.propose(hers, "quorum", 50)).opened
    alice.use(dao.vote(proposal.serial, hers.serial, FOR))
    bob.use(dao.vote(proposal.serial, his.serial, AGAINST))
    net.mine(16 + 6)
    print(dao.positions)
    bob.use(dao.execute(proposal.serial))
    bob.use(dao.unstake(his.serial))
    net.mine()
    print(dao.state)
    return dao


if __name__ == "__main__":
    with grail.local() as net:
        main(net)
