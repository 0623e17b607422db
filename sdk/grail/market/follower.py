"""`PriceFollower`: finds the trade that moves an exchange to a recorded price."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import NamedTuple

from grail.apps.pool.quotes import MAX_AMOUNT
from grail.client.exchanges.market import Fill, Quotes
from grail.client.liquidity.prices import FULL_RANGE, Range

MAX_QUOTES = 40

PRECISION = 1e-4
"""A trade may miss the recorded price by this share of the move."""

MIN_PRECISE_UNITS = 10_000
"""A smaller trade does not show the exchange's depth."""


class PriceMove(NamedTuple):
    """A trade, the price after it, and whether that is the recorded price."""

    side: int
    fill: Fill
    price: float
    has_arrived: bool


class PriceFollower:
    """Searches on a root of the price: within a range, its change is proportional to the amount."""

    def __init__(self) -> None:
        self._cost = 0.0  # the units that the last trade paid for each unit of `_weigh_move`
        self._ranges: Mapping[Range, int] = {FULL_RANGE: 1}

    def set_ranges(self, ranges: Mapping[Range, int]) -> None:
        """Learn the liquidity of each range of prices."""
        self._ranges = ranges

    def has_liquidity_at(self, price: float) -> bool:
        """Whether a trade can end at this price."""
        return any(low <= price <= high for low, high in self._ranges)

    def _weigh_move(self, price: float, other: float, side: int) -> float:
        """Return a number that is proportional to a side's payment for moving the price."""
        return sum(
            size * _measure_move(min(max(price, low), high), min(max(other, low), high), side)
            for (low, high), size in self._ranges.items()
        )

    def find_move(
        self,
        quotes: Quotes,
        price: float,
        target: float,
        read_price_after: Callable[[Fill], float | None],
    ) -> PriceMove | None:
        """Return the trade from `price` to `target`, or the largest one that stops before it."""
        side = int(target > price)
        goal = self._weigh_move(price, target, side)
        if goal <= 0 or math.isclose(price, target, rel_tol=2e-13):
            return None
        max_miss = PRECISION * _measure_move(price, target, side)
        probe_size = _choose_probe_size(quotes, side, price)
        amount = self._cost * goal if self._cost else probe_size
        low = last_paid = 0
        high = MAX_AMOUNT
        last_weight = 0.0
        best = None
        for _ in range(MAX_QUOTES):
            units = max(1, min(round(amount), MAX_AMOUNT))
            fill = quotes.try_sell(side, units)
            if fill is None or not (price_after := read_price_after(fill)):
                if not low and units <= probe_size:  # the move is too small, or nothing lies ahead
                    break
                high = units
                amount = (low + high) / 2 if low else probe_size
            else:
                weight = self._weigh_move(price, price_after, side)
                gain = weight - last_weight
                cost = (fill.paid - last_paid) / gain if gain else 0
                missing_weight = self._weigh_move(price_after, target, side)
                is_near = abs(_measure_move(price_after, target, side)) <= max_miss
                is_near &= abs(missing_weight) <= PRECISION * goal
                if is_near or (cost > 0 and abs(missing_weight) * cost <= 1.5):
                    if fill.paid > MIN_PRECISE_UNITS:
                        self._cost = fill.paid / weight
                    return PriceMove(side, fill, price_after, has_arrived=True)
                if missing_weight > 0:
                    low = fill.paid
                    best = PriceMove(side, fill, price_after, has_arrived=False)
                    if fill.paid < fill.offered:  # the liquidity ends before the price
                        break
                else:
                    high = fill.paid
                amount = fill.paid + cost * missing_weight
                last_paid = fill.paid
                last_weight = weight
                if not low < amount < high:
                    amount = min((low + high) / 2, 8 * units)
            if high - low <= 1:
                break
        return best


def _measure_move(price: float, other: float, side: int) -> float:
    """Return the change of the root that rises with a side's payment."""
    exponent = 0.5 if side else -0.5
    return math.pow(other, exponent) - math.pow(price, exponent)


def _choose_probe_size(quotes: Quotes, side: int, price: float) -> int:
    """Return an offer whose rounding and price impact are both small."""
    first, second = quotes.reserves
    sizes = first + second / price, first * price + second
    return max(int(4 * sizes[side] / math.sqrt(min(sizes) + 1)), 1)
