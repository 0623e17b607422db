"""The pool's rules: who gets how many shares, and what no step of it can be."""

from __future__ import annotations

from math import isqrt

import pytest
from drivers.circuits import DIGEST, described
from generators.order_facts import facts_of, prove, transaction

from grail.apps.pool.rules import LOCKED, Pool
from grail.auditing.search import Search
from grail.contract.app_class.call import Call
from grail.contract.compiled.execution_paths import Outcome
from grail.contract.datatypes.values import U64, mul_div
from grail.contract.pooled_app import action
from grail.errors import Unsatisfied
from grail.protocol.charms.fact_list import OUT, Fact, Name


def after(outcome: Outcome) -> tuple[int, int, int]:
    """Both reserves and all shares, as the method leaves them."""
    pool = outcome.way.coins[0]
    a, b = (outcome.evaluate_terms(terms) for _, terms in pool.units[1:])
    return a, b, outcome.evaluate_terms(pool.fields[1]) + LOCKED


def test_who_opens_a_pool_gets_the_root_of_its_product_less_the_locked_shares() -> None:
    given_ = {Fact(Name.STATE, (OUT, 0, 0, 3 + i)): value for i, value in enumerate((1, 2, 30))}
    given_ |= {Fact(Name.HEIGHT, ()): 5, Fact(Name.FRESH, ()): 1}
    outcome = described(Pool).get_method("deploy").follow(given_, {"a": 150_000, "b": 600_000_000})
    shares = isqrt(150_000 * 600_000_000)
    assert after(outcome) == (150_000, 600_000_000, shares)
    assert outcome.minted == shares - LOCKED
    for amounts_, fee, said in (((1_000, 1_000), 30, "no share"), ((9_999, 9_999), 1_001, "10 %")):
        given_[Fact(Name.STATE, (OUT, 0, 0, 5))] = fee
        with pytest.raises(Unsatisfied, match=said):
            described(Pool).get_method("deploy").follow(
                given_, dict(zip("ab", amounts_, strict=True))
            )


@pytest.mark.parametrize("action", ["add", "remove", "swap"])
def test_no_fact_of_a_step_can_be_another(action: str) -> None:
    """The pool's fields, reserves, sats and shares: each altered, before or after, is refused."""
    fields = {"asset_a": 1, "asset_b": 2, "fee": 30, "last_block": 5, "opened": 0}
    private = {"amount": 10_000, "a_to_b": 1} if action == "swap" else {"shares": 10_000}
    app = described(Pool)
    given_ = facts_of(app, {**fields, "shares": 9_485_832}, (150_000, 600_000_000))
    outcome = app.get_method(action).follow(given_, private)
    given_ |= {Fact(Name.SUPPLY, (0, "t")): 50_000}
    given_ |= {Fact(Name.SUPPLY, (1, "t")): 50_000 + outcome.minted}
    prove(app, outcome, given_, private)
    honest = transaction(app, outcome, given_)
    for at in range(len(honest)):
        changed = [*honest]
        changed[at] += 1
        with pytest.raises(Unsatisfied):
            app.compiled.check(action, DIGEST, changed, private)


class FreeSwaps(Pool):
    """Takes no fee."""

    @action
    def swap(self, tx: Call, amount: U64, a_to_b: bool) -> None:  # noqa: ARG002
        a, b = self.holds(self.asset_a), self.holds(self.asset_b)
        tx.pay_in(self.asset_a, amount)
        tx.pay_out(self.asset_b, mul_div(b, amount, a + amount))


class DearSwaps(Pool):
    """Takes the highest fee, whatever was agreed."""

    @action
    def swap(self, tx: Call, amount: U64, a_to_b: bool) -> None:  # noqa: ARG002
        a, b = self.holds(self.asset_a), self.holds(self.asset_b)
        tx.pay_in(self.asset_a, amount)
        tx.pay_out(self.asset_b, mul_div(b, amount * 9, a * 10 + amount * 9))


class GenerousSwaps(Pool):
    """Gives one for one, whatever the reserves are."""

    @action
    def swap(self, tx: Call, amount: U64, a_to_b: bool) -> None:  # noqa: ARG002
        tx.pay_in(self.asset_a, amount)
        tx.pay_out(self.asset_b, amount)


class Gifts(Pool):
    """Takes what is too little to buy anything."""

    @action
    def swap(self, tx: Call, amount: U64, a_to_b: bool) -> None:  # noqa: ARG002
        tx.pay_in(self.asset_a, amount)


class HalfAPart(Pool):
    """Who leaves gets one token alone."""

    @action
    def remove(self, tx: Call, shares: U64) -> None:
        held = self.holds(self.asset_a)
        tx.pay_out(self.asset_a, mul_div(shares, held, self.shares + LOCKED))
        tx.burn(shares)


class LastOnesStay(Pool):
    """The last shares cannot be given back."""

    @action
    def remove(self, tx: Call, shares: U64) -> None:
        tx.require(shares < self.shares, "somebody has to stay")
        super().remove(tx, shares)


@pytest.mark.parametrize(
    ("faulty", "promise"),
    [
        (FreeSwaps, "swaps_cost_the_fee"),
        (DearSwaps, "swaps_cost_the_fee"),
        (GenerousSwaps, "product_per_share_never_falls"),
        (Gifts, "nobody_pays_for_nothing"),
        (HalfAPart, "shares_are_parts_of_both_reserves"),
        (LastOnesStay, "everybody_can_leave"),
    ],
)
def test_a_pool_with_a_fault_breaks_its_promise(faulty: type[Pool], promise: str) -> None:
    search = Search(faulty, seed=1)
    search.checker.invariants = [each for each in search.checker.invariants if each.name == promise]
    assert any(search.play())


def test_the_pool_keeps_its_promises() -> None:
    search = Search(Pool, seed=1)
    assert not any(search.play())
    assert not search.list_unused_actions()
