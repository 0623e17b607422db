"""The audit calls no rule needless that a promise needs."""

# ruff: noqa: ARG002 -- actions and invariants have fixed parameters

from __future__ import annotations

import pytest

import grail
from grail import SATS, U64, Guarded, Owner, PooledApp, action
from grail.auditing.mutants import MutantSearch
from grail.auditing.search import Search
from grail.auditing.violations import Violation
from grail.contract.app_class.call import DEPLOY
from grail.contract.audit.named_values import OWNERS, NamedText
from grail.contract.audit.rules import find_rules
from grail.contract.audit.steps import CoinRef, SearchNode, StepInput


class Gauge(PooledApp):
    level: U64 = 0

    def is_safe(self, level: U64) -> bool:
        return level > 10 and level < 5_000

    def capped(self, level: U64) -> U64:
        return min(level, 9_000)

    @action
    def fill(self, tx, level: U64):
        tx.require(level != 77, "not this level")
        self.level = self.capped(level)

    @grail.invariant
    def tells_the_truth(self, step):
        return self.is_safe(self.level) == (10 < self.level < 5_000)

    @grail.invariant
    def is_capped(self, step):
        return self.level == self.capped(self.level)

    @grail.invariant
    def refuses(self, step):
        return not step.action or not step.allows(step.sender, "fill", level=77)


@pytest.fixture(scope="module")
def gauge():
    search = Search(Gauge, 1)
    games = search.play()
    assert [next(games) for _ in range(3)] == [None] * 3
    return search


@pytest.mark.parametrize(
    ("text", "promise"),
    [("level < 5000", "tells_the_truth"), ("min(", "is_capped"), ("tx.require(", "refuses")],
)
def test_a_promise_that_runs_the_apps_code_notices_a_removed_rule(gauge, text, promise):
    [rule] = [each for each in find_rules(Gauge) if each.text.startswith(text)]
    breach = MutantSearch(gauge).search_without_rule(rule)
    assert isinstance(breach, Violation)
    assert breach.invariant.name == promise
    assert gauge.checker.find_violation(gauge.chain, breach.steps) is None


class Bounded(PooledApp):
    price: U64

    def start(self, tx):
        tx.require(self.price <= 10**15, "too high")

    @action
    def set_price(self, tx, price: U64):
        tx.require(price < (1 << 60) - 1, "too high")
        self.price = price

    @grail.invariant
    def is_bounded(self, step):
        return self.price < 2**60 - 1


def test_a_rule_whose_bound_is_a_constant_expression_is_covered():
    search = Search(Bounded, 1)
    assert next(search.play()) is None
    rules = [rule for rule in find_rules(Bounded) if rule.text.startswith("tx.require(")]
    outcomes = [MutantSearch(search).search_without_rule(rule) for rule in rules]
    assert [type(outcome) for outcome in outcomes] == [Violation, Violation]


class Office(PooledApp):
    class Order(Guarded):
        kind: str
        sats: U64
        to: Owner

    @action
    def fund(self, tx, sats: U64):
        tx.pay_in(SATS, sats)

    @action
    def order(self, tx, kind: str, sats: U64, to: Owner):
        tx.open(self.Order(kind=kind, sats=sats, to=to))

    @action
    def carry_out(self, tx, order: Order):
        if order.kind == "pay":
            tx.pay_out(SATS, order.sats, to=order.to)
        tx.close(order)

    @grail.invariant
    def pays_the_payee(self, step):
        if step.action != "carry_out" or step.args.order.kind != "pay":
            return True
        return step.gets(step.args.order.to, SATS) == step.args.order.sats


def test_the_story_of_a_rare_action_is_varied_until_it_takes_another_branch(monkeypatch):
    monkeypatch.setattr("grail.auditing.mutants.FOLLOW_UP_GAMES", 0)
    search, alice = Search(Office, 1), OWNERS[0]
    search.checker.invariants = [
        each for each in search.checker.invariants if each.name == "pays_the_payee"
    ]
    deed = StepInput(alice, DEPLOY)
    moment = SearchNode(search.chain.execute(deed, None).state, deed, None)
    deed = StepInput(alice, "order", {"kind": NamedText("gold"), "sats": 5_000, "to": alice})
    search.accepted["order"] += [(moment, deed)] * 100
    moment = SearchNode(search.chain.execute(deed, moment.state).state, deed, moment)
    order = CoinRef(1, search.chain.get_serial(moment.state.coins[0]))
    search.accepted["carry_out"].append((moment, StepInput(alice, "carry_out", {"order": order})))
    [rule] = [each for each in find_rules(Office) if each.text == "to=order.to"]
    breach = MutantSearch(search).search_without_rule(rule)
    assert isinstance(breach, Violation)
    assert {deed.action for deed in breach.steps} == {DEPLOY, "order", "fund", "carry_out"}


class Ballot(PooledApp):
    votes: U64 = 0

    def has_won(self) -> bool:
        return self.votes > 0 and self.votes % 2 == 0

    @action
    def vote(self, tx):
        self.votes += 1

    @action
    def execute(self, tx):
        tx.require(self.has_won(), "not won")
        self.votes = 0

    @grail.invariant
    def even_votes_win(self, step):
        return step.action != "vote" or self.has_won() == (self.votes % 2 == 0)


def test_a_question_of_one_action_is_tried_after_all_actions():
    search = Search(Ballot, 1)
    games = search.play()
    assert [next(games) for _ in range(3)] == [None] * 3
    mutants = MutantSearch(search)
    mutants._continue_games = lambda *_: None  # further games would find it by luck
    [rule] = [each for each in find_rules(Ballot) if "% 2" in each.text]
    assert mutants.search_without_rule(rule).invariant.name == "even_votes_win"
