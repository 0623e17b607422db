"""A treasury: members vote, and what is agreed is paid as a stream."""

import grail
from grail import U64, Guarded, Owner, PooledApp, Token, action


class Treasury(PooledApp):
    """Members vote on payments; each is paid out block by block."""

    money: Token
    founder: Owner
    members: U64 = 0
    free: U64 = 1  # the next member's bit

    class Member(Guarded):
        owner: Owner
        bit: U64  # a power of two of his own: there are no maps, so votes are kept as bits

    class Proposal(Guarded):
        to: Owner
        amount: U64
        blocks: U64
        ends: U64
        yes: U64
        voted: U64

    class Stream(Guarded):
        owner: Owner
        amount: U64
        begin: U64
        blocks: U64
        taken: U64

    @action
    def fund(self, tx, amount: U64):
        tx.pay_in(self.money, amount)

    @action
    def invite(self, tx, who: Owner):
        """The founder names a member."""
        tx.require(tx.sender == self.founder, "only the founder may")
        tx.open(self.Member(owner=who, bit=self.free))
        self.free *= 2
        self.members += 1

    @action
    def propose(self, tx, member: Member, to: Owner, amount: U64, blocks: U64):
        tx.require(tx.sender == member.owner, "you are no member")
        tx.require(blocks > 0, "no time")
        tx.open(
            self.Proposal(to=to, amount=amount, blocks=blocks, ends=tx.height + 144, yes=0, voted=0)
        )

    @action
    def vote(self, tx, member: Member, proposal: Proposal, yes: bool):
        tx.require(tx.sender == member.owner, "you are no member")
        tx.require(tx.height <= proposal.ends, "the vote is over")
        tx.require(proposal.voted // member.bit % 2 == 0, "you have voted")
        proposal.voted += member.bit
        if yes:
            proposal.yes += 1

    @action
    def execute(self, tx, proposal: Proposal):
        """More than half said yes: the money begins to flow."""
        tx.require(proposal.yes * 2 > self.members, "too few said yes")
        stream = self.Stream(
            owner=proposal.to,
            amount=proposal.amount,
            begin=tx.height,
            blocks=proposal.blocks,
            taken=0,
        )
        tx.open(stream)
        tx.leave(self.money, proposal.amount, stream)
        tx.leave(self.money, self.holds(self.money) - proposal.amount)
        tx.close(proposal)

    def due(self, stream: Stream, height: U64):
        return stream.amount * min(height - stream.begin, stream.blocks) // stream.blocks

    @action
    def take(self, tx, stream: Stream):
        """What has flowed until now."""
        tx.require(tx.sender == stream.owner, "this is somebody else's")
        due = self.due(stream, tx.height)
        tx.pay_out(self.money, due - stream.taken, out_of=stream)
        stream.taken = due

    @grail.invariant
    def owners_keep_the_pool(self, step: grail.Step) -> bool:
        """Money leaves the pool only for what more than half agreed to."""
        agreed = sum(p.amount for p in step.closed(self.Proposal) if p.yes > self.members / 2)
        return step.before.holds(self.money) - self.holds(self.money) <= agreed

    @grail.invariant
    def one_vote_each(self, step: grail.Step) -> bool:
        """No proposal has more votes than there are members."""
        return all(p.yes <= self.members for p in step.coins(self.Proposal))

    @grail.invariant
    def nothing_flows_early(self, step: grail.Step) -> bool:
        """A stream keeps what is not due."""
        return all(
            s.holds(self.money) * s.blocks >= s.amount * (s.begin + s.blocks - step.height)
            for s in step.coins(self.Stream)
        )

    @grail.invariant
    def members_are_invited(self, step: grail.Step) -> bool:
        """The founder alone makes members, each with a bit of his own."""
        new = step.opened(self.Member)
        if step.action != "invite":
            return not new
        return step.sender == self.founder and [(m.owner, m.bit) for m in new] == [
            (step.args.who, 2**step.before.members)
        ]

    @grail.invariant
    def members_propose(self, step: grail.Step) -> bool:
        """A proposal is a member's, and says what he said."""
        new = step.opened(self.Proposal)
        if step.action != "propose":
            return not new
        [p], said = new, step.args
        return (
            said.member.owner == step.sender
            and (p.to, p.amount, p.blocks) == (said.to, said.amount, said.blocks)
            and p.blocks > 0
            and (p.yes, p.voted, p.ends) == (0, 0, step.height + 144)
        )

    @grail.invariant
    def votes_count(self, step: grail.Step) -> bool:
        """A member votes once, in time, and a yes counts as one."""
        if step.action != "vote":
            return True
        was, member = step.args.proposal, step.args.member
        [now] = [p for p in step.coins(self.Proposal) if p.serial == was.serial]
        return (
            member.owner == step.sender
            and step.height <= was.ends
            and now.yes - was.yes == int(step.args.yes)
            and now.voted - was.voted == member.bit
            and not was.voted & member.bit
        )

    @grail.invariant
    def streams_pay(self, step: grail.Step) -> bool:
        """What is agreed leaves the pool, and its owner gets what has flowed."""
        if step.action == "execute":
            [stream], p = step.opened(self.Stream), step.args.proposal
            return (
                stream.holds(self.money) == p.amount == stream.amount
                and step.before.holds(self.money) - self.holds(self.money) == p.amount
                and (stream.owner, stream.begin, stream.blocks) == (p.to, step.height, p.blocks)
            )
        if step.action == "take":
            s = step.args.stream
            flowed = s.amount * min(step.height - s.begin, s.blocks) // s.blocks
            [now] = [x for x in step.coins(self.Stream) if x.serial == s.serial]
            got = step.gets(s.owner, self.money)
            return s.owner == step.sender and got == flowed - s.taken and now.taken == flowed
        return True
