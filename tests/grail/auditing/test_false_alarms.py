"""An audit blames no correct app, and the circuits confirm what it finds."""

# ruff: noqa: ARG002 -- actions and invariants have fixed parameters

from __future__ import annotations

from itertools import islice

import pytest

from grail import I64, SATS, U64, Guarded, Owner, PooledApp, Token, action, invariant, where
from grail.auditing import report, search
from grail.auditing.search import Search
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput
from grail.contract.audit.views import View
from grail.contract.execution.plain import numbers

ALICE, BOB, *_ = OWNERS


@pytest.fixture
def short(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(search, "GAMES", 4)


class Jar(PooledApp):
    keeper: Owner
    total: U64 = 40
    paused: bool = False

    class Lid(Guarded):
        is_on: bool = True

        def is_off(self):
            return ~self.is_on

    @action
    def put(self, tx, sats: U64):
        lid = self.Lid()
        tx.require(self._is_open() & ~lid.is_off() & (self.room > 0))
        tx.open(lid, {SATS: sats})

    def _is_open(self):
        return ~self.paused

    @property
    def room(self):
        return where(~self.paused, self.total, 0)

    def is_open(self):
        return ~self.paused

    def is_stranger(self, who: Owner):
        return ~(who == self.keeper)

    def part(self, percent: U64):
        return self.total * percent // 100

    def less(self, n: U64):
        return self.total - n

    def is_far(self, tick: I64):
        return ~(tick - 50 < self.total)

    @property
    def _share(self):
        return self.total / 80 if self.paused is False else 0


@pytest.fixture(scope="module")
def jar():
    chain = AuditChain(Jar)
    state = chain.execute(StepInput(ALICE, "deploy", {"keeper": ALICE}), None).state
    state = chain.execute(StepInput(BOB, "put", {"sats": 5}), state).state
    return View(chain, state.main_utxo), View(chain, state.coins[0])


def test_an_invariant_reads_a_property(jar):
    assert (jar[0].room, jar[0]._share) == (40, 0.5)


def test_an_invariant_asks_with_keywords(jar):
    assert jar[0].part(percent=50) == 20


def test_a_question_negates_a_condition_as_the_app_does(jar):
    pool, lid = jar
    assert pool.is_open() is pool._is_open() is pool.is_stranger(BOB) is True
    assert lid.is_off() is pool.is_stranger(who=ALICE) is pool.is_far(5) is False


def test_an_invariant_still_computes_with_ordinary_ints(jar):
    pool, _ = jar
    assert {type(pool.total), type(pool.part(33)), type(pool.room)} == {int}
    assert (pool.less(50), pool.part(2.5), pool.paused + 1) == (-10, 1, 1)


class Curve(PooledApp):
    keeper: Owner
    goods: Token
    sold: U64 = 0
    BONUS = 0

    def start(self, tx, stock: U64):
        tx.pay_in(self.goods, stock)
        tx.pay_in(SATS, 10**6)

    @action
    def buy(self, tx):
        self.sold += 1
        tx.pay_in(SATS, 1_000 * self.sold)
        tx.pay_out(self.goods, 1)

    @action
    def sell(self, tx):
        tx.pay_in(self.goods, 1)
        tx.pay_out(SATS, 1_000 * self.sold + self.BONUS)
        self.sold -= 1


def test_a_profit_that_other_traders_pay_for_is_no_theft():
    looking = Search(Curve, 1)
    deploy = looking.generator.choose_deployment()
    deploy.args = {**deploy.args, "stock": 9}
    trades = StepInput(BOB, "buy"), StepInput(ALICE, "buy"), StepInput(BOB, "sell")
    assert looking.checker.replay_steps(looking.chain, [deploy, *trades]) is None
    assert not any(islice(looking.play(), 8))


def test_a_profit_that_the_pools_owner_pays_for_is_a_theft():
    class Generous(Curve):
        BONUS = 1

    audit = Generous.audit(progress=False)
    assert (audit.promise, audit.doubt) == ("owners_keep_the_pool", "")


@pytest.mark.usefixtures("short")
def test_the_most_frequent_refusals_of_an_unused_action_come_first():
    class Closed(PooledApp):
        @action
        def enter(self, tx, n: U64):
            tx.require(n % 10 != 1, "seldom")
            tx.require(n % 10 == 1, "often")

    [said] = Closed.audit(progress=False).unused
    assert said.index("often") < said.index("seldom")


class Limit(PooledApp):
    most: U64 = 0

    @action
    def note(self, tx, n: U64):
        tx.require(n < 10_000, "too much")
        self.most = n % 1_000

    @invariant
    def is_small(self, step):
        return self.most < 1_000 and getattr(step.args, "n", 0) < 10_000


@pytest.mark.parametrize(
    ("name", "planted", "doubt"),
    [("__mod__", lambda a, _: a, "another result"), ("__lt__", lambda *_: True, "too much")],
)
def test_a_finding_that_the_circuit_does_not_confirm_says_so(monkeypatch, name, planted, doubt):
    monkeypatch.setattr(numbers.Unsigned, name, planted)
    audit = Limit.audit(progress=False)
    assert audit.broken
    assert doubt in audit.doubt
    assert "not confirmed" in str(audit)


@pytest.mark.usefixtures("short")
def test_an_app_that_only_plain_python_can_run_does_not_pass():
    class Loop(PooledApp):
        count: U64 = 0

        @action
        def add(self, tx, n: U64):
            self.count += len(range(n % 3))

    [said] = Loop.audit(progress=False).unused
    assert said.startswith("add cannot be compiled: test_false_alarms.py:")
