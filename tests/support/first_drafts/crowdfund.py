"""Crowdfunding: backers release the money by milestones, or vote one down and share what is left."""

from enum import IntEnum

import pytest

from grail import U64, Call, Map, Owner, PooledApp, Set, Token, action
from grail.errors import Unsatisfied

TRANCHES = (20, 30, 50)  # percent


class Stage(IntEnum):
    FUNDING = 0
    BUILDING = 1
    DONE = 2
    FAILED = 3


class WrongStage(Exception):
    """The campaign is at another stage."""


class Crowdfund(PooledApp):
    money: Token
    creator: Owner
    goal: U64
    deadline: U64
    stage: Stage = Stage.FUNDING
    raised: U64 = 0
    milestone: U64 = 0
    yes: U64 = 0
    no: U64 = 0
    pledges: Map[Owner, U64] = Map()
    voted: Set[tuple[U64, Owner]] = Set()

    def before(self, tx: Call):
        if self.stage == Stage.FUNDING and tx.height >= self.deadline:
            self.stage = Stage.BUILDING if self.raised >= self.goal else Stage.FAILED

    def _expect(self, stage: Stage):
        if self.stage != stage:
            raise WrongStage(f"only while {stage.name}")

    @action
    def pledge(self, tx: Call, amount: U64):
        self._expect(Stage.FUNDING)
        self.pledges[tx.sender] += amount
        self.raised += amount
        tx.pay_in(self.money, amount)

    @action
    def vote(self, tx: Call, approve: bool):
        self._expect(Stage.BUILDING)
        if (self.milestone, tx.sender) in self.voted:
            raise ValueError("voted already")
        self.voted.add((self.milestone, tx.sender))
        if approve:
            self.yes += self.pledges[tx.sender]
        else:
            self.no += self.pledges[tx.sender]
        if 2 * self.no >= self.raised:
            self.stage = Stage.FAILED

    @action
    def release(self, tx: Call):
        self._expect(Stage.BUILDING)
        if tx.sender != self.creator:
            raise PermissionError("only the creator may")
        if 2 * self.yes <= self.raised:
            raise ValueError("no majority")
        tx.pay_out(self.money, self.raised * TRANCHES[self.milestone] // 100)
        self.milestone += 1
        self.yes = self.no = 0
        if self.milestone == len(TRANCHES):
            self.stage = Stage.DONE

    @action
    def refund(self, tx: Call):
        self._expect(Stage.FAILED)
        left = sum(TRANCHES[self.milestone :])
        tx.pay_out(self.money, self.pledges.pop(tx.sender) * left // 100)


def story(net):
    creator, alice, bob = (net.wallet(name) for name in ("creator", "alice", "bob"))
    usd = alice.issue(10**6, "USD").token
    alice.transfer(usd, 4_000, bob)
    fund = creator.deploy(
        Crowdfund(money=usd, creator=creator, goal=9_000, deadline=160), name="FUND"
    )
    alice.use(fund.pledge(6_000))
    bob.use(fund.pledge(4_000))
    with pytest.raises(Unsatisfied, match="only while FAILED"):
        bob.use(fund.refund())
    net.mine(160 - net.height)
    assert fund.state.stage is Stage.BUILDING
    bob.use(fund.vote(True))
    with pytest.raises(Unsatisfied, match="no majority"):
        creator.use(fund.release())
    alice.use(fund.vote(True))
    assert creator.use(fund.release()).gets == {"USD": 2_000}
    alice.use(fund.vote(False))
    assert alice.use(fund.refund()).gets == {"USD": 4_800}
    assert bob.use(fund.refund()).gets == {"USD": 3_200}
