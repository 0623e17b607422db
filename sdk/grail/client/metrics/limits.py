"""How far a metric's value is from its declared minimum or maximum."""

from __future__ import annotations

import math
from fractions import Fraction
from typing import NamedTuple

NEAR = Fraction(1, 10)
"""A value is near a limit if less than this share of the limit separates them."""


class Margin(NamedTuple):
    """The room between a value and a limit, which is negative beyond it. The worst sorts first.

    `share` is the room as a share of the limit, so it compares metrics of different units.
    """

    share: Fraction | float
    room: Fraction | float
    limit: float
    is_maximum: bool

    @property
    def is_crossed(self) -> bool:
        """Whether the value is below its minimum or above its maximum."""
        return self.room < 0

    @property
    def is_near(self) -> bool:
        """Whether the value is on the safe side, but within a tenth of the limit."""
        return 0 <= self.share < NEAR


def measure_margin(value: float, minimum: float | None, maximum: float | None) -> Margin | None:
    """Return the margin to the limit that a value is closest to crossing, or None without one."""
    # A tenth of either limit would cover all of a narrow range, such as a peg's 0.98 to 1.02.
    width = math.inf if minimum is None or maximum is None else _exact(maximum) - _exact(minimum)
    margins = []
    for limit, is_maximum in (minimum, False), (maximum, True):
        if limit is None:
            continue
        room = (_exact(value) - _exact(limit)) * (-1 if is_maximum else 1)
        size = min(_exact(abs(limit)), width)
        share = room / size if size else (-math.inf if room < 0 else math.inf)
        margins.append(Margin(share, room, limit, is_maximum))
    return min(margins, default=None)


def _exact(number: float) -> Fraction | float:
    """Read a float as it is written, so that 1.1 is exactly a tenth above 1."""
    if not isinstance(number, float):
        return Fraction(number)
    return Fraction(str(number)) if math.isfinite(number) else number
