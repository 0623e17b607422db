"""The audit reaches what apps choose by texts and indexes, and invariants see plain values."""

# ruff: noqa: ARG002 -- actions and invariants have fixed parameters

from __future__ import annotations

from random import Random

import grail
from grail import NOBODY, SATS, U64, Owner, PooledApp, action
from grail.auditing.mutants import MutantSearch
from grail.auditing.random_steps import StepGenerator
from grail.auditing.search import Search
from grail.auditing.violations import Violation
from grail.contract.app_class.call import DEPLOY
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.rules import find_rules
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput

KINDS = ("rent", "wage")


class Books(PooledApp):
    last: str = ""
    clerk: Owner = NOBODY
    pages: list[U64] = [0] * 9

    @action
    def book(self, tx, kind: str, page: U64):
        tx.require(kind in KINDS or kind == "tax", "no such kind")
        self.pages[page] += 1
        self.last, self.clerk = kind, tx.sender

    @grail.invariant
    def values_are_plain(self, step):
        if self.clerk == NOBODY:
            return self.last == "" and not {self.clerk} - {NOBODY}
        is_known = self.last in {*KINDS, "tax"} and self.last != "gold"
        return is_known and self.clerk != NOBODY and step.allows(self.clerk, "book", **TAX)

    @grail.invariant
    def owners_keep_their_role(self, step):
        return True


TAX = {"kind": "tax", "page": 0}


def played(app, fields, *deeds):
    """The breach to which a deployment with these fields and these deeds lead, or None."""
    search = Search(app, 1)
    return search.checker.find_violation(
        search.chain, [StepInput(OWNERS[0], DEPLOY, fields), *deeds]
    )


def test_users_try_the_apps_own_texts_and_each_index():
    chain = AuditChain(Books)
    players = StepGenerator(chain, Random(1))
    state = chain.execute(players.choose_deployment(), None).state
    given = [players.choose_call("book", state).args for _ in range(100)]
    assert {each["kind"] for each in given} >= {"rent", "wage", "tax", "gold", "silver"}
    assert {each["page"] for each in given} > set(range(9))


def test_invariants_compare_with_texts_and_with_nobody():
    search = Search(Books, 1)
    games = search.play()
    assert [next(games) for _ in range(3)] == [None] * 3
    assert search.accepted["book"]


class Till(PooledApp):
    keeper: Owner

    @action
    def put(self, tx, sats: U64):
        tx.pay_in(SATS, sats)

    @action
    def give(self, tx, to: Owner):
        tx.require(tx.sender == self.keeper, "only the keeper may")
        tx.pay_out(SATS, 500, to=to)

    @action
    def take(self, tx):
        tx.pay_out(SATS, 500)


def test_a_payee_is_no_thief_until_he_takes_something_himself():
    alice, bob, *_ = OWNERS
    paid = (
        {"keeper": alice},
        StepInput(alice, "put", {"sats": 900}),
        StepInput(alice, "give", {"to": bob}),
    )
    assert played(Till, *paid, StepInput(bob, "put", {"sats": 100})) is None
    theft = played(Till, *paid, StepInput(bob, "put", {"sats": 100}), StepInput(bob, "take"))
    assert theft.invariant.name == "owners_keep_the_pool"


class Raffle(PooledApp):
    ends_at: U64 = 0
    is_drawn: bool = False

    def start(self, tx):
        self.ends_at = tx.height + 5

    @action
    def enter(self, tx):
        tx.require(tx.height < self.ends_at, "too late")
        tx.require(not self.is_drawn, "it is drawn")  # only an outdated height gets here
        tx.pay_in(SATS, 100)

    @action
    def draw(self, tx):
        tx.require(tx.height >= self.ends_at, "too early")
        self.is_drawn = True

    @grail.invariant
    def nobody_enters_after_the_draw(self, step):
        return step.action != "enter" or not self.is_drawn


def test_a_rule_against_an_outdated_height_is_needed():
    search = Search(Raffle, 1)
    assert not any(search.play())
    [rule] = [each for each in find_rules(Raffle) if "it is drawn" in each.text]
    breach = MutantSearch(search).search_without_rule(rule)
    assert isinstance(breach, Violation)
    assert breach.steps[-1].late


class Dial(PooledApp):
    turns: U64 = 0

    @action
    def turn(self, tx, by: grail.I64 = -2, unit: str = "mm", limit: U64 | None = None):
        tx.require(by == -2 and unit == "mm" and limit is None, "only the defaults work")
        self.turns += 1

    @grail.invariant
    def only_the_defaults_work(self, step):
        who = step.sender
        return not step.action or (step.allows(who, "turn") and not step.allows(who, "turn", by=1))


def test_step_allows_uses_the_defaults_of_omitted_arguments():
    alice = grail.simulate(invariants=True).wallet("alice")
    dial = alice.deploy(Dial)
    alice.use(dial.turn())
    assert dial.state.turns == 1
