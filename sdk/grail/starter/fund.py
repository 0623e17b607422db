"""A crowdfund. If it misses its goal by the deadline, contributors can get a refund.

The receiver can also contribute, from another wallet, so a met goal does not prove wide support.
Change this file, then run `pytest`: the tests use the app on a network in their own process.
`grail app audit fund.py:Fund` finds losses, and rules that no invariant covers.

If you add a fee, round it explicitly: `tx.pay_in(SATS, grail.ceil_div(sats, 100))`. If you add
interest, read `tx.blocks_since_last` once, in `before` and outside any `if`: each read resets it.
"""

from __future__ import annotations

from typing import Annotated

import grail
from grail import SATS, U64, AmountOf, Call, Owner, Step, action, invariant, where

WEEK = 1_008
"""After the deadline, the receiver has this many blocks to collect before refunds open."""

YEAR = 52 * WEEK
"""The maximum number of blocks from the deployment to the deadline."""


class Fund(grail.PooledApp):
    """Holds contributions until they are collected or refunded."""

    receiver: Owner
    goal: Annotated[U64, AmountOf("sats")]
    deadline: Annotated[U64, AmountOf(None)]
    raised: U64 = 0
    collected: bool = False

    class Contribution(grail.Guarded):
        """Who contributed, and how much."""

        owner: Owner
        sats: U64

    def start(self, tx: Call) -> None:
        """Require a block height within a year as the deadline. This rejects a Unix timestamp."""
        tx.require(self.deadline - tx.height <= YEAR, "the deadline is over a year away")

    @action
    def contribute(self, tx: Call, sats: Annotated[U64, AmountOf("sats")]) -> None:
        """Contribute sats, until the deadline."""
        tx.require(tx.height <= self.deadline, "the deadline has passed")
        tx.require(not self.collected, "already collected")  # a refund would be impossible
        tx.require(sats != 0, "the amount is zero")
        tx.pay_in(SATS, sats)
        tx.open(self.Contribution(owner=tx.sender, sats=sats))
        self.raised += sats

    @action
    def refund(self, tx: Call, contribution: Contribution) -> None:
        """Refund a contribution: after the deadline, or a week later if the goal was met."""
        tx.pay_out(SATS, contribution.sats)  # first, so that an empty app fails on its balance
        locked_until = self.deadline + where(self.raised < self.goal, 0, WEEK)
        tx.require(tx.height > locked_until, "refunds are not open yet")
        tx.require(tx.sender == contribution.owner, "only the contributor gets the refund")
        tx.close(contribution)
        self.raised -= contribution.sats  # tx.height may lag, so a late `contribute` can follow

    @action
    def collect(self, tx: Call) -> None:
        """Withdraw all contributions, once the goal is met."""
        tx.require(tx.sender == self.receiver, "only the receiver collects")
        tx.require(self.raised >= self.goal, "the goal is not met")
        tx.pay_out(SATS, self.holds(SATS))
        self.collected = True

    # Invariants must hold after every call. The operators do not check them: the audit tries to
    # break them, and `grail app verify` proves them. The first one matters most: keep one like it.

    @invariant
    def contributions_are_backed(self, step: Step) -> bool:
        """What the app holds equals what it owes: all contributions, until they are collected."""
        if self.collected:
            return self.raised >= self.goal and self.holds(SATS) == 0
        contributions = step.coins(self.Contribution)
        return self.holds(SATS) == self.raised and all(coin.sats > 0 for coin in contributions)

    @invariant
    def raised_matches_contributions(self, step: Step) -> bool:
        """`raised` is the sum of the contributions that were not refunded."""
        return self.raised == sum(coin.sats for coin in step.coins(self.Contribution))

    @invariant
    def deadline_is_within_a_year(self, _: Step) -> bool:
        """The deadline is at most a year after the deployment."""
        return self.deadline <= self.last_block + YEAR  # here, `last_block` is the deploy's height

    @invariant
    def no_payments_after_collect(self, step: Step) -> bool:
        """After `collect`, no caller pays or receives anything."""
        return not step.before.collected or step.gets(step.sender, SATS) == 0

    @invariant
    def deadline_is_enforced(self, step: Step) -> bool:
        """Contributions happen only until the deadline, and refunds only after it."""
        now, before = self.raised, step.before.raised
        return bool(now >= before if step.height <= self.deadline else now <= before)

    @invariant
    def receiver_has_time_to_collect(self, step: Step) -> bool:
        """Once the goal is met, only the receiver is paid, until a week after the deadline."""
        is_reserved = step.before.raised >= self.goal and step.height <= self.deadline + WEEK
        return not is_reserved or step.sender == self.receiver or step.gets(step.sender, SATS) <= 0
