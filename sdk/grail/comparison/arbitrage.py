"""Finds the most profitable trade from quotes alone, for any curve."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from functools import cache

from grail.apps.pool.quotes import MAX_AMOUNT
from grail.client.exchanges.market import Fill, Market
from grail.errors import InvalidInput

Profit = Callable[[int], float | None]
"""What a trade of this amount gains; None if the exchange refuses it."""

PRECISION = 0.001
"""The search ends when it knows the amount or the profit to within this share."""

CLOSE = 1.1
"""A parabola may end the search only if its points are within this factor."""

REFUSED = -1e100
"""A refused trade counts as this profit for each unit, so the search turns to smaller ones."""

UNSPENT = 1e-12
"""An unspent unit of an offer counts as this loss, so the search leaves the part that is flat."""

COARSE = 10**5
"""With fewer units of output, its rounding is a visible part of a fee."""


def tight(market: Market, side: int, fill: Fill) -> Fill:
    """The cheapest trade that gives as much, if one unit of the output costs several."""
    is_coarse = fill.taken < COARSE and fill.paid > 2 * fill.taken
    return market.unrounded(side, fill) if is_coarse else fill


def best_trade(
    market: Market, side: int, worth: float, guess: float, probe: Fill | None
) -> Fill | None:
    """The trade with the highest profit, or None. A unit bought is `worth` so many units paid.

    With the small trade `probe`, a constant product takes two runs of the action.
    """

    def gain(fill: Fill | None) -> float | None:
        if fill is None:
            return None
        return fill.taken * worth - fill.paid - UNSPENT * (fill.offered - fill.paid)

    amount, factor = _amount(guess), 3.0
    if probe is not None and (found := _by_hyperbola(market, side, worth, guess, probe)):
        fill, error = found
        profit = fill.taken * worth - fill.paid
        if profit > 20 * max(worth, 1):
            if error <= PRECISION * profit:
                return tight(market, side, fill)
            amount, factor = fill.offered, 1.05 if error < profit / 10 else 3.0

    def selling(units: int) -> float | None:
        return gain(market.tried(side, units))

    amount, guessed = best_amount(selling, amount, factor), amount
    if larger := _beyond_rounding(selling, amount or guessed, 3 * max(worth, 1)):
        amount = best_amount(selling, larger)
    best = market.tried(side, amount)
    if worth > 2 and (gain(best) or 0) < 100 * worth:  # the profit is a saw: search its teeth

        def buying(wanted: int) -> Fill | None:
            with suppress(InvalidInput):
                return market.buy(side, wanted)
            return None

        wanted = best_amount(
            lambda n: gain(buying(n)), best.taken if best else int(guessed / worth)
        )
        if wanted and (gain(bought := buying(wanted)) or 0) > (gain(best) or 0):
            best = bought
    return best and tight(market, side, best)


def _amount(units: float) -> int:
    return max(1, min(int(units), MAX_AMOUNT))


def _beyond_rounding(profit: Profit, amount: int, rounding: float) -> int:
    """A larger amount with a clearly higher profit, or 0.

    In a deep pool, a profit of a few units rises so slowly that its rounding looks like a peak.
    """
    first = profit(amount)
    while first is not None and first < 5 * rounding and (amount := 3 * amount) <= MAX_AMOUNT:
        found = profit(amount)
        if found is None or found < first - rounding:
            break
        if found > max(first, 0) + rounding:
            return amount
    return 0


def _by_hyperbola(
    market: Market, side: int, worth: float, guess: float, probe: Fill
) -> tuple[Fill, float] | None:
    """The best trade if the cost of a unit grows in a line, and by how many units that misses it.

    The line goes through the probe and a trade that is clearly larger than the best one.
    """
    near = probe.paid / (probe.taken + 0.5)
    for _ in range(3):
        large = market.tried(side, _amount(2 * guess))
        if large is None or large.paid != large.offered or large.paid < 4 * probe.paid:
            return None
        slope = (large.paid / (large.taken + 0.5) - near) / (large.paid - probe.paid)
        first = near - slope * probe.paid
        if slope <= 0 or not 0 < first < worth:
            return None
        guess = (math.sqrt(first * worth) - first) / slope
        if 1.25 * guess <= large.paid <= 8 * guess:
            fill = market.tried(side, _amount(guess))
            if fill is None or fill.paid != fill.offered:
                return None
            missed = abs(fill.paid / (first + slope * fill.paid) - fill.taken - 0.5)
            rounding = (1 + fill.taken / probe.taken) * max(1, 1 / worth)
            return fill, max(missed - rounding, 0) * worth
    return None


def best_amount(profit: Profit, guess: int, factor: float = 3.0) -> int:
    """The amount with the highest profit, or 0 if none has a profit.

    The profit must rise to one peak and then fall. The search moves by a factor while that helps,
    and then narrows the factor. On a smooth curve, a parabola through three points ends it early.
    """

    @cache
    def gain(amount: int) -> float:
        found = profit(amount)
        return REFUSED * amount if found is None else found

    amount = max(1, guess)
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
