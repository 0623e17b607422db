"""Explains why a wallet cannot pay for a stage: the steps' order is wrong, or no order works.

The steps of one stage can pay each other. But two actions of one app are in different stages, so
the first of them must be paid for without the second. If each needs the other's output, the steps
form a cycle that no order solves.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from typing import NamedTuple

from grail.protocol.charms.app import Contract

NO_CREDIT_HINT = (
    "hold this amount already, or put the step that gives it first: once an app has a second "
    "action, a step cannot spend what only a later step gives"
)

NO_ORDER_HINT = (
    "hold this amount already. No order of these steps works, because two actions of one app each "
    "need what the other gives: the app needs one action that does both"
)


class StepFlows(NamedTuple):
    """A step's app, and what the step gives the sender by token; negative for a payment."""

    app: Contract
    units: Mapping[Hashable, int]


def choose_credit_hint(steps: Sequence[StepFlows], holdings: Mapping[Hashable, int]) -> str:
    """Return the hint for steps of which one spends what only a later stage gives."""
    action_counts = Counter(step.app for step in steps)
    unplaced = [step for step in steps if action_counts[step.app] > 1]

    # Payments are never deducted, so a step that stays unplaced fails in every order.
    available = Counter(holdings)
    unused = list(steps)
    while unplaced:
        step = next((each for each in unplaced if _can_be_next(each, unused, available)), None)
        if step is None:
            return NO_ORDER_HINT
        unplaced.remove(step)
        unused.remove(step)
        available.update(+Counter(step.units))
    return NO_CREDIT_HINT


def _can_be_next(step: StepFlows, unused: Sequence[StepFlows], held: Counter[Hashable]) -> bool:
    """Whether a step can be paid for, with the help of other apps' steps in its stage."""
    stage = [step, *(other for other in unused if other.app != step.app)]
    while True:
        available = held.copy()
        for member in stage:
            available.update(+Counter(member.units))

        payable = [member for member in stage if -Counter(member.units) <= available]
        if len(payable) == len(stage):
            return step in stage
        stage = payable
