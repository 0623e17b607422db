"""Finds the most profitable trade from quotes alone, for any curve."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from functools import cache

from grail.apps.pool.quotes import MAX_AMOUNT
from grail.client.exchanges.market import Fill, Quotes
from grail.errors import InvalidInput
from grail.market.interpolation import MIN_PROFIT_UNITS, PRECISION, interpolate_best_trade

ProfitFunction = Callable[[int], float | None]
"""What a trade of this amount gains; None if the exchange refuses it."""

MAX_PARABOLA_SPREAD = 1.1
"""A parabola may end the search only if its points are within this factor."""

REJECTED_PROFIT = -1e100
"""A refused trade counts as this profit for each unit, so the search turns to smaller ones."""

UNSPENT_PENALTY = 1e-12
"""An unspent unit of an offer counts as this loss, so the search leaves the part that is flat."""

COARSE_OUTPUT_UNITS = 10**5
"""With fewer units of output, its rounding is a visible part of a fee."""


def minimize_payment(market: Quotes, side: int, fill: Fill) -> Fill:
    """Return the cheapest trade with the same output, if an output unit costs several inputs."""
    is_coarse = fill.taken < COARSE_OUTPUT_UNITS and fill.paid > 2 * fill.taken
    return market.unrounded(side, fill) if is_coarse else fill


def find_best_trade(
    market: Quotes,
    side: int,
    unit_value: float,
    guess: float,
    probe: Fill | None,
    *,
    is_guess_close: bool = False,
) -> Fill | None:
    """Return the most profitable trade, or None. An output unit is worth `unit_value` inputs.

    With the small trade `probe`, a constant product takes two runs of the action, and another
    smooth curve about four. Kinks, limits and coarse units need the slower general search.
    So does a strongly bent curve, unless `is_guess_close`.
    """

    def compute_profit(fill: Fill | None) -> float | None:
        if fill is None:
            return None
        return fill.taken * unit_value - fill.paid - UNSPENT_PENALTY * (fill.offered - fill.paid)

    amount = _clamp_amount(guess)
    min_precise_profit = MIN_PROFIT_UNITS * max(unit_value, 1)
    is_nearly_linear = False
    quotes: list[Fill | None] = [probe]
    if probe is not None and (
        estimate := _estimate_constant_product_trade(market, side, unit_value, guess, probe)
    ):
        fill, large_fill, error = estimate
        profit = fill.taken * unit_value - fill.paid
        if profit > 20 * max(unit_value, 1):
            # A line can nearly fit a kinked curve by chance, which only precise quotes can show.
            if error <= (0 if profit >= min_precise_profit else PRECISION * profit):
                return minimize_payment(market, side, fill)
            quotes += fill, large_fill
            amount = fill.offered
            is_nearly_linear = error < profit / 10
    # A curve that fits no line may have a second peak, as where large trades pay a lower fee.
    if probe is not None and (is_nearly_linear or is_guess_close):
        if not is_nearly_linear:
            quotes += (market.try_sell(side, _clamp_amount(n * guess)) for n in (1, 2))
        if best_fill := interpolate_best_trade(market, side, unit_value, quotes):
            return minimize_payment(market, side, best_fill)

    def compute_sell_profit(units: int) -> float | None:
        return compute_profit(market.try_sell(side, units))

    factor = 1.05 if is_nearly_linear else 3.0
    amount, initial_amount = find_best_amount(compute_sell_profit, amount, factor), amount
    if larger_amount := _search_past_rounding_noise(
        compute_sell_profit, amount or initial_amount, 3 * max(unit_value, 1)
    ):
        amount = find_best_amount(compute_sell_profit, larger_amount)
    if (compute_sell_profit(amount) or 0) >= min_precise_profit:
        amount = _climb_to_kink(compute_sell_profit, amount)
    best_fill = market.try_sell(side, amount)
    # Rounding makes the profit a saw. Its teeth matter only in reserves too small for a probe.
    if probe is None and unit_value > 2 and (compute_profit(best_fill) or 0) < 100 * unit_value:

        def quote_buy(amount_out: int) -> Fill | None:
            with suppress(InvalidInput):
                return market.buy(side, amount_out)
            return None

        amount_out = find_best_amount(
            lambda n: compute_profit(quote_buy(n)),
            best_fill.taken if best_fill else int(initial_amount / unit_value),
        )
        if amount_out and (compute_profit(buy_fill := quote_buy(amount_out)) or 0) > (
            compute_profit(best_fill) or 0
        ):
            best_fill = buy_fill
    return best_fill and minimize_payment(market, side, best_fill)


def _clamp_amount(units: float) -> int:
    return max(1, min(int(units), MAX_AMOUNT))


def _climb_to_kink(profit: ProfitFunction, amount: int) -> int:
    """Search on if the profit still clearly rises: a parabola can fit by chance beside a kink."""
    step = math.ceil(2 * PRECISION * amount)
    threshold = (1 + PRECISION / 5) * (profit(amount) or 0)
    for neighbor in (amount + step, amount - step):
        if (profit(neighbor) or 0) > threshold:
            return find_best_amount(profit, neighbor, 1 + 2 * PRECISION)
    return amount


def _search_past_rounding_noise(profit: ProfitFunction, amount: int, rounding: float) -> int:
    """A larger amount with a clearly higher profit, or 0.

    In a deep pool, a profit of a few units rises so slowly that its rounding looks like a peak.
    """
    base_profit = profit(amount)
    while (
        base_profit is not None
        and base_profit < 5 * rounding
        and (amount := 3 * amount) <= MAX_AMOUNT
    ):
        next_profit = profit(amount)
        if next_profit is None or next_profit < base_profit - rounding:
            break
        if next_profit > max(base_profit, 0) + rounding:
            return amount
    return 0


def _estimate_constant_product_trade(
    market: Quotes, side: int, unit_value: float, guess: float, probe: Fill
) -> tuple[Fill, Fill, float] | None:
    """Return the best trade if the unit cost grows linearly, a larger one, and the line's error.

    The line goes through the probe and the larger trade. Its error is in input units.
    """
    probe_cost = probe.paid / (probe.taken + 0.5)
    for _ in range(3):
        large_fill = market.try_sell(side, _clamp_amount(2 * guess))
        if (
            large_fill is None
            or large_fill.paid != large_fill.offered
            or large_fill.paid < 4 * probe.paid
        ):
            return None
        slope = (large_fill.paid / (large_fill.taken + 0.5) - probe_cost) / (
            large_fill.paid - probe.paid
        )
        intercept = probe_cost - slope * probe.paid
        if slope <= 0 or not 0 < intercept < unit_value:
            return None
        guess = (math.sqrt(intercept * unit_value) - intercept) / slope
        if 1.25 * guess <= large_fill.paid <= 8 * guess:
            fill = market.try_sell(side, _clamp_amount(guess))
            if fill is None or fill.paid != fill.offered:
                return None
            deviation = abs(fill.paid / (intercept + slope * fill.paid) - fill.taken - 0.5)
            rounding = (1 + fill.taken / probe.taken) * max(1, 1 / unit_value)
            return fill, large_fill, max(deviation - rounding, 0) * unit_value
    return None


def find_best_amount(profit: ProfitFunction, guess: int, factor: float = 3.0) -> int:
    """The amount with the highest profit, or 0 if none has a profit.

    The profit must rise to one peak and then fall. The search moves by a factor while that helps,
    and then narrows the factor. On a smooth curve, a parabola through three points ends it early.
    """

    @cache
    def score_amount(amount: int) -> float:
        value = profit(amount)
        return REJECTED_PROFIT * amount if value is None else value

    amount = max(1, guess)
    while factor > 1 + PRECISION:
        low = max(1, int(amount / factor))
        high = math.ceil(amount * factor)
        if score_amount(low) > score_amount(amount):
            amount = low
        elif score_amount(high) > score_amount(amount):
            amount = high
        else:
            peak, expected = _fit_parabola_peak(score_amount, low, amount, high)
            is_smooth = abs(score_amount(peak) - expected) < PRECISION * expected
            amount = max(amount, peak, key=score_amount)
            if is_smooth and factor <= MAX_PARABOLA_SPREAD:
                break
            factor = MAX_PARABOLA_SPREAD if is_smooth else math.sqrt(factor)
    return amount if score_amount(amount) > 0 else 0


def _fit_parabola_peak(
    gain: Callable[[int], float], low: int, mid: int, high: int
) -> tuple[int, float]:
    """Return the peak and height of the parabola through three amounts, or `(mid, 0)`."""
    slope = (gain(mid) - gain(low)) / max(1, mid - low)
    curvature = ((gain(high) - gain(mid)) / (high - mid) - slope) / (high - low)
    if curvature >= 0 or low == mid:
        return mid, 0
    peak = round((low + mid - slope / curvature) / 2)
    return peak, gain(low) + (peak - low) * (slope + curvature * (peak - mid))
