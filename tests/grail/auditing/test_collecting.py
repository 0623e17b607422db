"""The audit plays a sender who leaves waiting payments out."""

from __future__ import annotations

import pytest

from grail import SATS, U64, Call, Map, Owner, PooledApp, Step, Token, action, invariant, where
from grail.auditing import collecting
from grail.auditing.search import Search

WEEK = 1_008


class Fund(PooledApp):
    @action
    def join(self, tx: Call, sats: U64) -> None:
        tx.collect(SATS)
        tx.buy_shares(SATS, sats, of=self.holds(SATS))

    @action
    def leave(self, tx: Call, shares: U64) -> None:
        tx.collect(SATS)
        tx.pay_out(SATS, tx.burn_share(shares, of=self.holds(SATS)))


class Harvested(PooledApp):
    usd: Token

    @action
    def harvest(self, tx: Call) -> None:
        tx.collect(self.usd)

    @action
    def join(self, tx: Call, amount: U64) -> None:
        tx.buy_shares(self.usd, amount, of=self.holds(self.usd))

    @action
    def leave(self, tx: Call, shares: U64) -> None:
        tx.pay_out(self.usd, tx.burn_share(shares, of=self.holds(self.usd)))


class Releasing(PooledApp):
    """The cure of docs/explanation/app-vulnerabilities.md."""

    unreleased: U64 = 0
    blocks_left: U64 = 0

    def before(self, tx: Call) -> None:
        left = self.blocks_left - min(tx.blocks_since_last, self.blocks_left)
        self.unreleased = self.unreleased * left // max(self.blocks_left, 1)
        self.blocks_left = left

    def worth(self) -> U64:  # the `of=` of `tx.buy_shares` and `tx.burn_share`
        return self.holds(SATS) - self.unreleased

    @action
    def collect(self, tx: Call) -> None:
        income = tx.collect(SATS)
        weighted_blocks = self.unreleased * self.blocks_left + income * WEEK
        self.unreleased += income
        self.blocks_left = weighted_blocks // max(self.unreleased, 1)  # dust delays nothing

    @action
    def join(self, tx: Call, sats: U64) -> None:
        tx.buy_shares(SATS, sats, of=self.worth())

    @action
    def leave(self, tx: Call, shares: U64) -> None:
        tx.pay_out(SATS, tx.burn_share(shares, of=self.worth()))


class Tips(PooledApp):
    """Keeps deposits, and gives what waits to any caller."""

    saved: Map[Owner, U64] = Map(capacity=7)

    @action
    def save(self, tx: Call, sats: U64) -> None:
        tx.pay_in(SATS, sats)
        self.saved[tx.sender] += sats

    @action
    def take(self, tx: Call) -> None:
        saved, self.saved[tx.sender] = self.saved[tx.sender], 0
        tx.pay_out(SATS, saved + tx.collect(SATS))


class Closing(PooledApp):
    """Believes that `close` collects all that has come, if it is called in the same block."""

    closed_at: U64 = 0
    missed: U64 = 0

    @action
    def close(self, tx: Call) -> None:
        got = tx.collect(SATS)
        self.missed = where(self.closed_at == tx.height, got, 0)
        self.closed_at = tx.height

    @invariant
    def nothing_is_missed(self, _: Step) -> bool:
        return not self.missed


def test_an_apps_own_invariant_sees_a_sender_who_leaves_payments_out():
    audit = Closing.audit(progress=False)
    assert any("leaves the waiting payments out" in line for line in audit.counterexample), audit


@pytest.mark.parametrize("app", [Fund, Harvested])
def test_G19_the_audit_finds_a_newcomer_who_takes_income_that_waited(app):
    audit = app.audit(progress=False)
    assert audit.promise == collecting.INVARIANT_NAME
    assert not audit.doubt
    hers = [line for line in audit.counterexample if line.startswith("zoe calls")]
    assert "join(" in hers[0]
    assert "leave(" in hers[-1]


@pytest.mark.parametrize("app", [Releasing, Tips])
def test_income_that_is_released_over_time_and_a_reward_for_any_caller_are_no_theft(app):
    search = Search(app, seed=1)
    assert not any(search.play())
    moments = [moment for known in search.accepted.values() for moment, _ in known]
    assert any(collecting._select_call_sequences(moments))
    assert collecting.find_skimming(search.chain, 1, moments) is None
