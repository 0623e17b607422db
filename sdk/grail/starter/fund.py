"""Collects gifts for a goal. If it is not met by a certain block, givers take their gifts back.

Beware: the receiver can add to the fund himself, from another wallet. So a met goal does not prove
that many people gave.

Change this file, then run `pytest`: the tests use the app on a network in their own process.
`grail app audit fund.py:Fund --strict` finds losses, and rules that no invariant covers.
"""

from __future__ import annotations

import grail
from grail import SATS, U64, Call, Owner, Step, action, invariant, where

WEEK = 1_008
"""After block `until`, the receiver has this many blocks to collect before givers may withdraw."""

YEAR = 52 * WEEK
"""A fund has to end within this number of blocks."""


class Fund(grail.PooledApp):
    """The operators guard the gifts; nobody else can move them."""

    receiver: Owner
    goal: U64
    until: U64
    given: U64 = 0
    collected: bool = False

    class Gift(grail.Guarded):
        """Who gave, and how much."""

        owner: Owner
        sats: U64

    def start(self, tx: Call) -> None:
        """Refuse an end that is no block height within a year, such as a date in seconds."""
        tx.require(self.until - tx.height <= YEAR, "gifts would lie here for more than a year")

    @action
    def give(self, tx: Call, sats: U64) -> None:
        """Give some sats, until the last block."""
        tx.require(tx.height <= self.until, "it is over")
        tx.require(not self.collected, "it was collected")  # a gift now could not be taken back
        tx.require(sats != 0, "a gift of nothing")
        tx.pay_in(SATS, sats)
        tx.open(self.Gift(owner=tx.sender, sats=sats))
        self.given += sats

    @action
    def take_back(self, tx: Call, gift: Gift) -> None:
        """Take a gift back: after the end, or a week later if the goal was met."""
        tx.pay_out(SATS, gift.sats)  # first, so that a collected fund's error says it is empty
        last = self.until + where(self.given < self.goal, 0, WEEK)
        tx.require(tx.height > last, "it is not over yet")
        tx.require(tx.sender == gift.owner, "only who gave it takes it back")
        tx.close(gift)
        self.given -= gift.sats  # still needed: tx.height may lag, so a late `give` can follow

    @action
    def collect(self, tx: Call) -> None:
        """Take all gifts, once the goal is met."""
        tx.require(tx.sender == self.receiver, "only the receiver collects")
        tx.require(self.given >= self.goal, "the goal is not met")
        tx.pay_out(SATS, self.holds(SATS))
        self.collected = True

    # Invariants have to hold whatever anybody does. The operators do not check them: the audit
    # tries to break them, and `grail app verify` proves them.

    @invariant
    def gifts_are_counted(self, step: Step) -> bool:
        """`given` is the sum of the gifts that were not taken back."""
        return self.given == sum(gift.sats for gift in step.coins(self.Gift))

    @invariant
    def gifts_lie_here(self, step: Step) -> bool:
        """The fund holds all gifts, unless the goal was met and the receiver has collected them."""
        if self.collected:
            return self.given >= self.goal and self.holds(SATS) == 0
        return self.holds(SATS) == self.given and all(g.sats > 0 for g in step.coins(self.Gift))

    @invariant
    def the_end_is_near(self, _: Step) -> bool:
        """The fund ends within a year."""
        return self.until <= self.last_block + YEAR  # here, `last_block` is the deploy's height

    @invariant
    def what_was_collected_is_over(self, step: Step) -> bool:
        """After `collect` nobody gives or takes anything."""
        return not step.before.collected or step.gets(step.sender, SATS) == 0

    @invariant
    def the_end_is_the_end(self, step: Step) -> bool:
        """Gifts are only added until the end, and only taken back after it."""
        now, before = self.given, step.before.given
        return bool(now >= before if step.height <= self.until else now <= before)

    @invariant
    def the_receiver_can_count_on_it(self, step: Step) -> bool:
        """Once the goal is met, only the receiver takes anything, until a week after the end."""
        met = step.before.given >= self.goal and step.height <= self.until + WEEK
        return not met or step.sender == self.receiver or step.gets(step.sender, SATS) <= 0
