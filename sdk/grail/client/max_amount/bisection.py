"""Chooses the amounts to try, until the largest accepted one is known.

An app may have a minimum and gaps, so this can miss a narrow range. It never returns an amount that
a trial has not accepted.

A rejected trial's `excess` is the left side of its failed comparison less the right side, or the
units that the wallet lacks. So it is negative if the left side is too small, and reaches zero at
about the rule's limit. A *plateau* is a range of accepted amounts that all move the same, as when
an app caps a repayment at the debt.
"""

from __future__ import annotations

from collections import defaultdict
from itertools import pairwise
from math import gcd

from grail.client.max_amount.trials import Trials

MAX_GAP_TRIALS = 64
"""Maximum number of trials that look for an accepted amount between two rejected ones."""

MAX_GAP_FACTOR = 10
"""Such an amount is sought only up to this multiple of the largest accepted one."""

MAX_ESTIMATES = 16
"""Maximum number of trials that follow an estimate, which fails if a rule is far from linear."""


def find_largest(trials: Trials, top: int) -> int:
    """Return the largest accepted amount up to `top`, or 0."""
    largest = _bisect(trials, top)
    if lot := _infer_lot(trials):
        lots = _bisect(trials.count_in(lot), top // lot)
        if lots > 1:
            trials.run((lots - 1) * lot)  # to compare with, since a round number is no whole lot
        largest = max(largest, lots * lot)
    return largest


def find_plateau_start(trials: Trials, largest: int) -> int:
    """Return the smallest positive amount that moves the same as the accepted `largest`."""
    if trials.move_alike(largest, 1):
        return 1
    # Most plateaus begin at the size of a payment, which saves a bisection.
    for size in sorted({abs(units) for units in trials.get_moves(largest).values()}):
        if 1 < size < largest and trials.move_alike(largest, size):
            trials.run(size - 1)
            break
    while True:
        high = min(n for n in [*trials.accepted] if n and trials.move_alike(largest, n))
        low = max(n for n in (*trials.accepted, *trials.rejected) if n < high)
        if high - low == 1:
            return high
        trials.run(_pick_round_number(low, high))


def _infer_lot(trials: Trials) -> int | None:
    """Return the divisor of a rule such as `amount % lot == 0`, whose excesses are remainders."""
    excesses = defaultdict[object, dict[int, int]](dict)
    for amount, (_, rule, excess) in trials.rejected.items():
        if excess is not None:
            excesses[rule][amount] = abs(excess)
    for remainders in excesses.values():
        multiples = {amount - remainder for amount, remainder in remainders.items()}
        if len(multiples) > 1 and max(remainders.values()) < (lot := gcd(*multiples)):
            return lot
    return None


def _bisect(trials: Trials, top: int) -> int:
    """Return the largest accepted amount, or 0, by estimates of the limit and by bisection."""
    _descend(trials, top)
    gap_trials = 0
    estimates = 0
    margin = 1
    while interval := _find_open_interval(trials):
        low, high = interval
        if low in trials.rejected and (gap_trials := gap_trials + 1) > MAX_GAP_TRIALS:
            break
        estimate = _estimate_limit(trials, high) if estimates < MAX_ESTIMATES else None
        if estimate is None or high - low <= margin:
            amount = _pick_round_number(low, high)
        else:
            estimates += 1
            amount = min(max(estimate, low + margin), high - margin)
            # The app's rounding has misled the estimate, so look further from it each time.
            margin = 1 if amount == estimate else 4 * margin
        trials.run(amount)
    return max(trials.accepted, default=0)


def _descend(trials: Trials, amount: int) -> None:
    """Try ever smaller amounts until one is accepted. Small ones may be below a minimum."""
    estimates = 0
    while not trials.run(amount) and amount > 1:
        estimate = _estimate_limit(trials, amount) if estimates < MAX_ESTIMATES else None
        if estimate is None or estimate >= amount:
            amount = 10 ** (len(str(amount - 1)) - 1)  # unlike a power of two, often whole lots
        else:
            estimates += 1
            amount = max(1, estimate)


def _find_open_interval(trials: Trials) -> tuple[int, int] | None:
    """Return the lowest two neighbouring trials between which a larger amount may be accepted.

    Between two rejections, that takes different rules: a minimum and a maximum, or the rules "leave
    no dust" and "take no more than you have".
    """
    best = max(trials.accepted, default=0)
    rejected = trials.rejected
    amounts = sorted(n for n in (*trials.accepted, *rejected) if n >= best)
    for low, high in pairwise(amounts):
        if best and low > best * MAX_GAP_FACTOR:
            break
        if high - low > 1 and (low == best or rejected[low].rule != rejected[high].rule):
            return low, high
    return None


def _estimate_limit(trials: Trials, amount: int) -> int | None:
    """Return where the rule that rejects an amount begins to hold, by the secant method.

    One run of a large circuit takes tens of milliseconds, and a bisection needs about forty.
    """
    _, rule, excess = trials.rejected[amount]
    larger = (n for n, other in trials.rejected.items() if n > amount and other.rule == rule)
    far_amount = max(larger, default=amount)
    far_excess = trials.rejected[far_amount].excess
    if excess is None or far_excess is None or excess == far_excess:
        return None
    # The zero of the line through both excesses, whichever sign they have.
    return amount + (-excess * (far_amount - amount)) // (far_excess - excess)


def _pick_round_number(low: int, high: int) -> int:
    """Return the middle one of the roundest numbers strictly between two others."""
    if high > 100 * low:
        return int(10 ** ((len(str(low)) + len(str(high)) - 1) // 2))
    step = 10 ** len(str(high))
    while (first := low // step + 1) > (last := (high - 1) // step):
        step //= 10
    return int((first + last) // 2 * step)
