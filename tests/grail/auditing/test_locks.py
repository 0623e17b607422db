"""The audit plays wide and signed numbers, and tells an overflow that locks from one that does not."""

# ruff: noqa: ARG002 -- actions and invariants have fixed parameters

from __future__ import annotations

from typing import Annotated

import pytest

from grail import I64, SATS, U64, U128, Length, PooledApp, Token, action, ceil_div, invariant
from grail.auditing.locks import make_no_lock_invariant
from grail.auditing.search import Search
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.steps import SearchNode, StepInput
from grail.types import MAX_MONEY


class Stakes(PooledApp):
    @action
    def stake(self, tx, amount: U64):
        tx.pay_in(SATS, amount)
        tx.mint(amount)

    @action
    def leave(self, tx, amount: U64):
        tx.burn(amount)
        tx.pay_out(SATS, amount)


def breach_of(app):
    """The first breach with one seed, with all rules in place."""
    return next(filter(None, Search(app, 1).play()), None)


def test_an_overflow_in_before_is_a_finding_with_its_steps():
    class Rewards(Stakes):
        per_token: U64 = 0

        def before(self, tx):
            self.per_token += tx.blocks_since_last * 10**18

    found = Rewards.audit(progress=False)
    assert (found.passed, found.promise) == (False, "no_overflow_locks_it")
    assert "blocks pass" in found.counterexample[-2]
    assert "every action" in found.counterexample[-1]
    assert "test_locks.py:" in found.counterexample[-1]


def test_the_same_index_in_a_u128_locks_nothing():
    class Rewards(Stakes):
        per_token: U128 = 0

        def before(self, tx):
            self.per_token += tx.blocks_since_last * 10**18

    assert breach_of(Rewards) is None


@pytest.mark.nightly
def test_an_overflow_that_locks_only_the_way_out_is_found():
    class Exit(Stakes):
        index: U64 = 0

        @action
        def leave(self, tx, amount: U64):
            self.index += tx.blocks_since_last * 10**18
            super().leave(tx, amount)

    found = breach_of(Exit)
    assert found.invariant.name == "no_overflow_locks_it"
    assert "leave always fails" in found.invariant.detail


@pytest.mark.nightly
def test_an_overflow_that_the_caller_can_avoid_or_undo_is_no_lock():
    class Scaled(Stakes):
        total: U64 = 0

        @action
        def leave(self, tx, amount: U64):
            self.total += 2**63 + amount * 10**10
            super().leave(tx, amount)

        @action
        def reset(self, tx):
            self.total = 0

    search = Search(Scaled, 1)
    assert not any(search.play())
    assert search.overflows


class Weights(PooledApp):
    total: U64 = 0

    @action
    def weigh(self, tx, items: Annotated[list[U64], Length(8)]):
        self.total = sum(items) * 10**18


class Guess(PooledApp):
    total: U64 = 0

    @action
    def guess(self, tx, a: U64, b: U64):
        self.total = a * 10**18
        assert a == 2, "not two"
        assert b <= 10, "too much"


@pytest.mark.parametrize("app", [Weights, Guess])
def test_an_action_that_random_calls_hardly_ever_pass_is_not_locked(app):
    search = Search(app, 1)
    assert not any(search.play())
    assert search.overflows


def test_promises_see_negative_and_wide_numbers():
    class Ticks(PooledApp):
        ticks: list[I64] = [-1, 0]  # noqa: RUF012
        price: U128 = 0

        @action
        def move(self, tx, by: I64, price: U128):
            self.ticks[0] += by
            self.price = price

        @invariant
        def stays_near(self, step):
            return self.ticks[0] > -1_000 or self.price < 2**64

    given = breach_of(Ticks).steps[-1].args
    assert given["price"] >= 2**64
    assert any(deed.args.get("by", 0) < 0 for deed in breach_of(Ticks).steps)


class Vault(PooledApp):
    asset: Token

    def start(self, tx, assets: U64):
        tx.pay_in(self.asset, assets)
        tx.mint(assets)

    def to_burn(self, assets: U64):
        return ceil_div(assets * self.shares, self.holds(self.asset))

    @action
    def harvest(self, tx, amount: U64):
        tx.pay_in(self.asset, amount)

    @action
    def withdraw(self, tx, assets: U64):
        tx.burn(self.to_burn(assets))
        tx.pay_out(self.asset, assets)


def test_a_vault_that_rounds_as_erc_4626_keeps_the_worth_of_its_shares():
    assert breach_of(Vault) is None


def test_a_vault_that_rounds_the_other_way_is_shown_with_its_worth_before_and_after():
    class Generous(Vault):
        def to_burn(self, assets: U64):
            return assets * self.shares // self.holds(self.asset)

    found = Generous.audit(progress=False)
    assert found.promise == "shares_keep_their_worth"
    assert found.counterexample[-1].count("shares for") == 2


class Desk(PooledApp):
    price: U64 = 1
    sold: U64 = 0

    @action
    def sell(self, tx):
        self.count()
        tx.pay_out(SATS, self.price)

    def count(self):
        self.sold += self.price * 10**6

    @action
    def set_price(self, tx, price: U64):
        self.price = price


class PausableDesk(Desk):
    pauses: U64 = 0

    @action
    def sell(self, tx):
        self.check_open(tx)
        self.sold += self.price * 10**6
        tx.pay_out(SATS, self.price)

    def check_open(self, tx):
        tx.require(self.pauses < 1, "paused")

    @action
    def set_price(self, tx, price: U64):
        assert self.price == 1, "the price is final"
        self.price = price

    @action
    def pause(self, tx):
        self.pauses += 1


@pytest.mark.parametrize(("app", "is_locked"), [(Desk, False), (PausableDesk, True)])
def test_a_new_price_resolves_the_overflow_of_an_empty_app_but_a_pause_does_not(app, is_locked):
    search = Search(app, 1)
    deploy = search.generator.choose_deployment()
    sell = StepInput(deploy.sender, "sell", {})
    search.checker.invariants = [make_no_lock_invariant(search.generator, sell, exits={"sell"})]
    steps = [deploy, StepInput(deploy.sender, "set_price", {"price": 10**19})]
    assert bool(search.checker.find_violation(search.chain, steps)) == is_locked


class Bonded(PooledApp):
    """The bond overflows only beside more sats than exist."""

    funds: U64 = 0

    @action
    def post(self, tx, sats: U64):
        assert self.funds == 0
        tx.pay_in(SATS, sats)
        self.funds = sats

    @action
    def take(self, tx):
        tx.pay_in(SATS, 777)
        self.funds += 777


class ScaledBonded(Bonded):
    """Its score overflows from 184,468 BTC on."""

    score: U64 = 0

    @action
    def take(self, tx):
        self.score = self.funds * 10**6
        super().take(tx)


def find_lock_after_post(app, sats):
    search = Search(app, 1)
    invariants = search.checker.invariants
    deployed = search._deploy_app()
    post = StepInput(OWNERS[0], "post", {"sats": sats})
    posted = SearchNode(search.chain.execute(post, deployed.state).state, post, deployed)
    search._try_step(posted, StepInput(OWNERS[0], "take", {}))
    assert search.overflows
    lock = search._find_overflow_lock()
    assert lock or search.checker.invariants == invariants
    return lock


def test_an_overflow_that_needs_more_sats_than_exist_is_not_a_lock():
    assert find_lock_after_post(Bonded, 2**64 - 1) is None


@pytest.mark.parametrize("sats", [MAX_MONEY, 2**64 - 1])
def test_a_real_lock_is_reported_with_sats_that_exist(sats):
    lock = find_lock_after_post(ScaledBonded, sats)
    assert lock.invariant.name == "no_overflow_locks_it"
    assert lock.steps[-1].args["sats"] <= MAX_MONEY
