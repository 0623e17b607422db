"""An optimistic oracle with bonds and disputes, and a drought insurance that reads it."""

from dataclasses import dataclass
from enum import Enum

import pytest

from grail import NOBODY, U64, Call, Guarded, Map, Owner, PooledApp, Token, action
from grail.errors import Unsatisfied

BOND = 500
LIVENESS = 10


class Status(Enum):
    OPEN = "open"
    PROPOSED = "proposed"
    DISPUTED = "disputed"
    SETTLED = "settled"


@dataclass
class Request:
    reward: U64
    status: Status = Status.OPEN
    value: U64 = 0
    ends: U64 = 0
    proposer: Owner = NOBODY
    disputer: Owner = NOBODY


class OptimisticOracle(PooledApp):
    usd: Token
    judge: Owner
    requests: Map[str, Request] = Map()
    apps_may_read = True

    def answer(self, question: str) -> U64 | None:
        request = self.requests[question]
        return request.value if request.status is Status.SETTLED else None

    @action
    def ask(self, tx: Call, question: str, reward: U64):
        assert question not in self.requests, "asked already"
        self.requests[question] = Request(reward)
        tx.pay_in(self.usd, reward)

    @action
    def propose(self, tx: Call, question: str, value: U64):
        assert question in self.requests, f"nobody has asked for {question}"
        request = self.requests[question]
        assert request.status is Status.OPEN, "proposed already"
        request.status, request.value = Status.PROPOSED, value
        request.proposer, request.ends = tx.sender, tx.height + LIVENESS
        tx.pay_in(self.usd, BOND)

    @action
    def dispute(self, tx: Call, question: str):
        request = self.requests[question]
        assert request.status is Status.PROPOSED and tx.height < request.ends, "nothing to dispute"
        request.status, request.disputer = Status.DISPUTED, tx.sender
        tx.pay_in(self.usd, BOND)

    @action
    def settle(self, tx: Call, question: str, verdict: U64 = 0):
        request = self.requests[question]
        match request.status:
            case Status.PROPOSED:
                assert tx.height >= request.ends, "it can still be disputed"
                winner, bonds = request.proposer, BOND
            case Status.DISPUTED:
                assert tx.sender == self.judge, "only the judge may"
                winner = request.proposer if verdict == request.value else request.disputer
                request.value, bonds = verdict, 2 * BOND
            case _:
                raise ValueError("nothing to settle")
        request.status = Status.SETTLED
        tx.pay_out(self.usd, request.reward + bonds, to=winner)


class Insurance(PooledApp):
    """Pays nothing at 100 mm of rain or more, all at 20 mm or less, and in proportion between."""

    usd: Token
    oracle: OptimisticOracle
    insurer: Owner
    question: str
    season: U64

    class Policy(Guarded):
        owner: Owner

    def start(self, tx: Call, capital: U64):
        tx.pay_in(self.usd, capital)

    @action
    def ask(self, tx: Call):
        tx.call(self.oracle.ask(self.question, 100))

    @action
    def buy(self, tx: Call, cover: U64):
        assert tx.height < self.season, "the season has begun"
        tx.pay_in(self.usd, cover // 10)
        policy = tx.open(self.Policy(owner=tx.sender))
        tx.pay_out(self.usd, cover, to=policy)

    @action
    def claim(self, tx: Call, policy: Policy):
        assert tx.sender == policy.owner, "not your policy"
        rain = self.oracle.answer(self.question)
        assert rain is not None, "no answer yet"
        cover = policy.holds(self.usd)
        lack = min(100 - min(rain, 100), 80)
        tx.pay_in(self.usd, cover - cover * lack // 80)
        tx.close(policy)

    @action
    def collect(self, tx: Call):
        assert tx.sender == self.insurer, "only the insurer may"
        tx.pay_out(self.usd, self.holds(self.usd))


def story(net):
    insurer, farmer, judge = (net.wallet(name) for name in ("insurer", "farmer", "judge"))
    usd = insurer.issue(10**6, "USD").token
    insurer.transfer(usd, 2_100, farmer)
    oracle = judge.deploy(OptimisticOracle(usd=usd, judge=judge), name="ORACLE")
    dry, wet = (
        insurer.deploy(
            Insurance(usd=usd, oracle=oracle, insurer=insurer, question=q, season=200),
            capital=10_000,
        )
        for q in ("rain in May", "rain in June")
    )
    for each in (dry, wet):
        insurer.use(each.ask())
        assert farmer.use(each.buy(8_000)).gets["USD"] == -800
    net.mine(200 - net.height)
    insurer.use(oracle.propose("rain in May", 120))
    farmer.use(oracle.dispute("rain in May"))
    assert oracle.answer("rain in May") is None
    with pytest.raises(Unsatisfied, match="no answer yet"):
        farmer.use(dry.claim(1))
    judge.use(oracle.settle("rain in May", 40))
    assert farmer.balance().units(usd) == 1_100  # both bonds and the reward
    assert farmer.use(dry.claim(1)).gets["USD"] == 6_000
    insurer.use(oracle.propose("rain in June", 130))
    net.mine(LIVENESS)
    judge.use(oracle.settle("rain in June"))
    assert "USD" not in farmer.use(wet.claim(1)).gets
    assert [insurer.use(each.collect()).gets["USD"] for each in (dry, wet)] == [4_700, 10_700]
