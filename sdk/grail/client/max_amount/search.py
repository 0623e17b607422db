"""Finds a call's Max from trial runs alone: the largest accepted amount, and what it moves.

Trials cannot prove what a number means, so each doubt takes the safer answer: a capped number
rather than All, and a rejection rather than a number. A wrong All sends the type's largest value,
and a wrong Max removes a limit, but after a wrong rejection the user only has to type a number.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import cast

from grail.client.guards.moved_tokens import SENDER
from grail.client.max_amount.bisection import find_largest, find_plateau_start
from grail.client.max_amount.request import AssetMove, MaxAmount, MaxRequest
from grail.client.max_amount.trials import MapCell, MoveKey, Trial, Trials
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.scalars import Integer
from grail.errors import InvalidInput

SMALLEST_ROUNDED_DEBT = 2
"""What a debt of one unit is after any interest, which apps round up."""


def find_max(method: Method, request: MaxRequest, run_trial: Trial) -> MaxAmount:
    """Return the largest accepted amount.

    Raises a trial's error if no amount is accepted, and `InvalidInput` for a number that is no
    quantity, such as `min_out`: its largest value would only remove a guard.
    """
    name = request.parameter
    if request.is_expired:
        raise InvalidInput(
            f'{method.name}: the preview has expired, so the limit of "max" is unknown',
            hint="create a new preview, and send it with the same key",
        )
    values = cast(Integer, method.types[name]).range
    top = values[-1]
    trials = Trials(lambda amount: run_trial(amount - values.start))
    if request.is_all and not trials.run(top):
        raise trials.rejected[top].error
    ceiling = min(request.ceiling or top, top)
    largest = find_largest(trials, ceiling)
    if not largest:
        raise trials.choose_error(name)

    has_plateau = largest == top or trials.move_alike(largest, largest - _compute_step(largest))
    amount = find_plateau_start(trials, largest) if has_plateau else largest
    # A number that only has to be positive, such as a lock's duration, has a plateau from 1 on.
    is_ignored_above = trials.accepted[amount].state == trials.accepted[largest].state
    is_only_positive = amount == 1 < largest and not (largest == ceiling and is_ignored_above)
    keys = [] if is_only_positive else _find_scaled_moves(trials, amount, has_plateau=has_plateau)
    moves = trials.get_moves(amount)
    if values.start < 0:  # a signed number may be a tick, with which a cost can rise in proportion
        keys = [key for key in keys if abs(moves[key]) == amount]
    if not keys:
        problem = "it is not an amount that the call pays or receives"
        raise InvalidInput(
            f'{method.name}: {name} cannot be "max", because '
            + (problem if any(moves.values()) else "the call would move nothing"),
            hint='pass a number: "max" is for an amount that is paid or received, not for a limit',
        )

    payment = _find_payment(trials, amount, keys)
    # If two tokens are paid, the cap may come from the other one's argument, and this is its guard.
    paid_assets = {asset for asset, _ in keys if moves[asset, SENDER] < 0}
    is_all = amount < largest == top and is_ignored_above and bool(payment) and len(paid_assets) < 2
    units = top if is_all else amount
    return MaxAmount(name, units, units - values.start, is_all, payment)


def _compute_step(amount: int) -> int:
    """Return a hundredth, rounded up: more than an app's rounding, and less than a price level."""
    return -(-amount // 100)


def _find_scaled_moves(trials: Trials, amount: int, *, has_plateau: bool) -> list[MoveKey]:
    """Return the moves of which an amount is the quantity.

    Those are in proportion to it. Without a plateau, a curve that rises at each sample counts too.
    A price limit is neither: it moves the same up to the next order's price, and then jumps.
    """
    moves = trials.get_moves(amount)
    keys = [key for key, units in moves.items() if units]
    if amount == 1:
        return [] if trials.move_alike(1, 0) else keys
    step = _compute_step(amount)
    candidates = {amount - step, amount - 2 * step, amount // 2, amount // 2 - step}
    candidates = {n for n in candidates if n > 0}
    samples = sorted(n for n in candidates if trials.run(n))
    is_curve_sampled = len(samples) == len(candidates) and not has_plateau
    samples = samples or _find_next_smaller(trials, amount)
    if not samples:  # an exact price; but with a plateau above it, a limit such as `max_in`
        return [] if has_plateau else [key for key in keys if abs(moves[key]) == amount]

    def is_scaled(key: MoveKey) -> bool:
        points = [(n, abs(trials.get_moves(n)[key])) for n in (*samples, amount)]
        if is_curve_sampled:
            follows_amount = all(low < high for (_, low), (_, high) in pairwise(points))
        else:
            follows_amount = _are_proportional(points)
        # Whole shares need not show a plateau: a preview's ceiling or a balance can cut it off.
        return follows_amount or _is_rounded_down(trials, amount, key)

    return [*filter(is_scaled, keys)]


def _is_rounded_down(trials: Trials, amount: int, key: MoveKey) -> bool:
    """Whether a move is the amount, rounded down to whole shares, which is coarse if they are few.

    Then each step begins at its own payment. A price limit's second step costs more than its price.
    """
    moves = trials.get_moves(amount)
    if abs(moves[key]) != amount or not trials.run(amount - 1):
        return False
    lower_step = abs(trials.get_moves(amount - 1)[key])
    if not lower_step:  # one step may be a price limit, unless it is dust that buys nothing
        gets_something = any(units > 0 for (_, party), units in moves.items() if party == SENDER)
        return amount == SMALLEST_ROUNDED_DEBT and not gets_something
    return lower_step < amount and trials.move_alike(amount - 1, lower_step)


def _find_next_smaller(trials: Trials, amount: int) -> list[int]:
    """Return the nearest smaller amount that is known to pass, if any. A minimum may be near."""
    trials.run(amount - 1)
    return sorted(n for n in trials.accepted if 0 < n < amount)[-1:]


def _are_proportional(points: Sequence[tuple[int, int]]) -> bool:
    """Whether a move falls from the last point to the others as its amount does, within 50 %."""
    *others, (amount, units) = points
    return all(
        2 * abs((units - fewer_units) * amount - units * (amount - smaller))
        <= units * (amount - smaller)
        for smaller, fewer_units in others
    )


def _find_payment(trials: Trials, amount: int, keys: Sequence[MoveKey]) -> AssetMove | None:
    """Return the one of these moves that pays an asset one for one, within 25 %."""
    moves = trials.get_moves(amount)
    for asset, party in sorted(keys, key=lambda key: abs(abs(moves[key]) - amount)):
        units = abs(moves[asset, party])
        if not isinstance(asset, MapCell) and abs(units - amount) <= amount // 4:
            return AssetMove(asset, units, moves[asset, SENDER] < 0)
    return None
