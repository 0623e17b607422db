"""Finds the best trade on a smooth curve with few quotes, or gives up.

A parabola through three unit costs predicts the best amount. A kink can mislead that prediction, so
a trade is only accepted if the quotes on both sides of it leave no room for a better one.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from grail.client.exchanges.market import ROUNDING_UNITS, Fill, Quotes

PRECISION = 0.001
"""A search ends when it knows the amount or the profit to within this share."""

PREDICTION_TOLERANCE = 0.002
"""A trade confirms a prediction if their amounts differ by at most this share."""

NEIGHBOR_DISTANCE = 0.01
"""A quote that checks a trade is larger or smaller by this share."""

MIN_PROFIT_UNITS = 10**4
"""With a profit of fewer units of either token, rounding hides the difference to such a quote."""

MAX_QUOTES = 7


def interpolate_best_trade(
    market: Quotes, side: int, unit_value: float, quotes: Sequence[Fill | None]
) -> Fill | None:
    """Return the best trade, starting from some quotes; None if another search must find it.

    Its profit is within `PRECISION` of the maximum wherever the marginal price never improves with
    a trade's size. An output unit is worth `unit_value` inputs.
    """
    fills = {fill.paid: fill for fill in quotes if fill and fill.paid == fill.offered}
    if len(fills) < 2:
        return None
    rounding = max(unit_value, 1)
    for _ in range(MAX_QUOTES):
        profits = {paid: fill.taken * unit_value - paid for paid, fill in fills.items()}
        best = max(profits, key=profits.__getitem__)
        if profits[best] < MIN_PROFIT_UNITS * rounding or not _is_concave(profits, rounding):
            return None
        amount = _predict_best_amount(fills, best, unit_value)
        if abs(amount / best - 1) <= PREDICTION_TOLERANCE:
            low = max((paid for paid in fills if paid < best), default=0)
            high = min((paid for paid in fills if paid > best), default=0)
            if low and high:
                # A concave profit stays below the lines from each neighbor through the best trade.
                ratio = (high - best) / (best - low)
                room_above = (profits[best] - profits[low] + rounding) * ratio
                room_below = (profits[best] - profits[high] + rounding) / ratio
                if max(room_above, room_below) <= PRECISION * profits[best]:
                    return fills[best]
            direction = -1 if high and high - best < best - low else 1
            amount = int(best * (1 + direction * NEIGHBOR_DISTANCE))
        if amount in fills or not best / 4 < amount < 4 * best:
            return None
        fill = market.try_sell(side, amount)
        if fill is None or fill.paid != amount:
            return None
        fills[amount] = fill
    return None


def _is_concave(profits: dict[int, float], rounding: float) -> bool:
    """Whether no profit is below the line between its neighbors, as one before a discount is."""
    amounts = sorted(profits)
    for low, middle, high in zip(amounts, amounts[1:], amounts[2:], strict=False):
        slope = (profits[high] - profits[low]) / (high - low)
        if profits[middle] + ROUNDING_UNITS * rounding < profits[low] + slope * (middle - low):
            return False
    return True


def _predict_best_amount(fills: dict[int, Fill], start: int, unit_value: float) -> int:
    """Return where the marginal cost is `unit_value`, by the three quotes nearest `start`; or 0."""
    amounts = sorted(fills, key=lambda paid: abs(paid - start))[:3]
    costs = [paid / (fills[paid].taken + 0.5) for paid in amounts]
    slope = (costs[1] - costs[0]) / (amounts[1] - start)
    curvature = 0.0
    if len(amounts) == 3:
        far_slope = (costs[2] - costs[0]) / (amounts[2] - start)
        curvature = (far_slope - slope) / (amounts[2] - amounts[1])
    # The output is amount / cost. Newton's method finds where its derivative is 1 / unit_value.
    amount = float(start)
    for _ in range(3):
        cost = costs[0] + (amount - start) * (slope + curvature * (amount - amounts[1]))
        cost_slope = slope + curvature * (2 * amount - start - amounts[1])
        derivative = 2 * (cost * cost_slope + unit_value * amount * curvature)
        if derivative <= 0:
            return 0
        amount -= (cost * cost - unit_value * (cost - amount * cost_slope)) / derivative
    return int(amount) if math.isfinite(amount) else 0
