"""Finds the most profitable amount of a trade from quotes alone, for any curve."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import cache

Profit = Callable[[int], float | None]
"""What a trade of this amount gains; None if the exchange refuses it."""

PRECISION = 0.001
"""The search ends when it knows the amount or the profit to within this share."""

CLOSE = 1.1
"""A parabola may end the search only if its points are within this factor."""

REFUSED = -1e100
"""A refused trade counts as this profit for each unit, so the search turns to smaller ones."""


def best_amount(profit: Profit, guess: int) -> int:
    """The amount with the highest profit, or 0 if none has a profit.

    The profit must rise to one peak and then fall. The search moves by a factor while that helps,
    and then narrows the factor. On a smooth curve, a parabola through three points ends it early.
    """

    @cache
    def gain(amount: int) -> float:
        found = profit(amount)
        return REFUSED * amount if found is None else found

    amount, factor = max(1, guess), 3.0
    while factor > 1 + PRECISION:
        low, high = max(1, int(amount / factor)), math.ceil(amount * factor)
        if gain(low) > gain(amount):
            amount = low
        elif gain(high) > gain(amount):
            amount = high
        else:
            peak, expected = _peak(gain, low, amount, high)
            is_smooth = abs(gain(peak) - expected) < PRECISION * expected
            amount = max(amount, peak, key=gain)
            if is_smooth and factor <= CLOSE:
                break
            factor = CLOSE if is_smooth else math.sqrt(factor)
    return amount if gain(amount) > 0 else 0


def _peak(gain: Callable[[int], float], low: int, mid: int, high: int) -> tuple[int, float]:
    """The peak of the parabola through three amounts, and its height; 0 high if there is none."""
    rise = (gain(mid) - gain(low)) / max(1, mid - low)
    bend = ((gain(high) - gain(mid)) / (high - mid) - rise) / (high - low)
    if bend >= 0 or low == mid:
        return mid, 0
    peak = round((low + mid - rise / bend) / 2)
    return peak, gain(low) + (peak - low) * (rise + bend * (peak - mid))
