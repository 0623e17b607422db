"""The mean of several runs, with its confidence interval."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Sequence
from functools import cache
from typing import NamedTuple

CONFIDENCE = 0.95


class Estimate(NamedTuple):
    """A mean, and the ends of its 95 % confidence interval by Student's t."""

    mean: float
    low: float
    high: float

    def __str__(self) -> str:
        return f"{self.mean:z.4g} ({self.low:z.4g} to {self.high:z.4g})"


def estimate_mean(values: Sequence[float | None]) -> Estimate:
    """Estimate the mean from at least two values. It is NaN if one of them is missing."""
    numbers = [math.nan if value is None else value for value in values]
    count = len(numbers)
    mean = math.fsum(numbers) / count
    error = math.sqrt(math.fsum((n - mean) ** 2 for n in numbers) / (count - 1) / count)
    half_width = compute_t_quantile(count - 1) * error
    return Estimate(mean, mean - half_width, mean + half_width)


@cache
def compute_t_quantile(degrees_of_freedom: int) -> float:
    """The two-sided quantile of Student's t (Abramowitz and Stegun, 26.7.3 and 26.7.4)."""
    grid = 10**12
    is_odd = degrees_of_freedom % 2

    def compute_central_probability(step: int) -> float:
        angle = step / grid * math.pi / 2
        total = 0.0
        term = math.cos(angle) if is_odd else 1.0
        for power in range(is_odd, degrees_of_freedom - 1, 2):
            total = total + term
            term = term * math.cos(angle) ** 2 * (power + 1) / (power + 2)
        total *= math.sin(angle)
        return (angle + total) * 2 / math.pi if is_odd else total

    step = bisect_left(range(grid), CONFIDENCE, key=compute_central_probability)
    return math.sqrt(degrees_of_freedom) * math.tan(step / grid * math.pi / 2)
