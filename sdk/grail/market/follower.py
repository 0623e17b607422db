"""`Follower`: finds the trade that moves an exchange to a recorded price."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from typing import NamedTuple

from grail.apps.pool.quotes import MAX_AMOUNT
from grail.client.exchanges.market import Fill, Quotes
from grail.client.liquidity.prices import FULL_RANGE, Range

MAX_QUOTES = 40

PRECISION = 1e-4
"""A trade may miss the recorded price by this share of the move."""

MIN_PRECISE_UNITS = 10_000
"""A smaller trade does not show the exchange's depth."""


class Move(NamedTuple):
    """A trade, the price after it, and whether that is the recorded price."""

    side: int
    fill: Fill
    price: float
    has_arrived: bool


class Follower:
    """Searches on a root of the price: within a range, its change is proportional to the amount."""

    def __init__(self) -> None:
        self._depth = 0.0  # the units that the last trade paid for each unit of the root
        self._ranges = [FULL_RANGE]

    def set_ranges(self, ranges: Iterable[Range]) -> None:
        """Learn which prices have liquidity."""
        self._ranges = []
        for low, high in sorted(ranges):
            if self._ranges and low <= self._ranges[-1][1]:
                last_low, last_high = self._ranges[-1]
                self._ranges[-1] = last_low, max(high, last_high)
            else:
                self._ranges.append((low, high))

    def _compute_root(self, price: float, side: int) -> float:
        """Return a root that rises with a side's payment. It skips the gaps, which earn no fee."""
        exponent = 0.5 if side else -0.5
        return sum(math.pow(min(max(price, low), high), exponent) for low, high in self._ranges)

    def find_move(
        self,
        quotes: Quotes,
        price: float,
        target: float,
        read_price_after: Callable[[Fill], float | None],
    ) -> Move | None:
        """Return the trade from `price` to `target`, or the largest one that stops before it."""
        side = int(target > price)
        start = self._compute_root(price, side)
        goal = self._compute_root(target, side)
        if goal <= start * (1 + 1e-13):
            return None
        probe_size = _choose_probe_size(quotes, side, price)
        amount = self._depth * (goal - start) if self._depth else probe_size
        low = last_paid = 0
        high = MAX_AMOUNT
        last_root = start
        best = None
        for _ in range(MAX_QUOTES):
            units = max(1, min(round(amount), MAX_AMOUNT))
            fill = quotes.tried(side, units)
            if fill is None or not (price_after := read_price_after(fill)):
                if not low and units <= probe_size:  # the move is too small, or nothing lies ahead
                    break
                high = units
                amount = (low + high) / 2 if low else probe_size
            else:
                root = self._compute_root(price_after, side)
                depth = (fill.paid - last_paid) / (root - last_root) if root != last_root else 0
                one_unit = 1.5 / depth if depth > 0 else 0
                if abs(root - goal) <= max((goal - start) * PRECISION, one_unit):
                    if fill.paid > MIN_PRECISE_UNITS and depth > 0:
                        self._depth = depth
                    return Move(side, fill, price_after, has_arrived=True)
                if root < goal:
                    low = fill.paid
                    best = Move(side, fill, price_after, has_arrived=False)
                    if fill.paid < fill.offered:  # the liquidity ends before the price
                        break
                else:
                    high = fill.paid
                amount = fill.paid + depth * (goal - root)
                last_paid = fill.paid
                last_root = root
                if not low < amount < high:
                    amount = min((low + high) / 2, 8 * units)
            if high - low <= 1:
                break
        return best


def _choose_probe_size(quotes: Quotes, side: int, price: float) -> int:
    """Return an offer whose rounding and price impact are both small."""
    first, second = quotes.reserves
    sizes = first + second / price, first * price + second
    return max(int(4 * sizes[side] / math.sqrt(min(sizes) + 1)), 1)
