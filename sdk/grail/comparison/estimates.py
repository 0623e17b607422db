"""Means, shares and quantiles of several runs, with their confidence intervals."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections import Counter
from collections.abc import Sequence
from functools import cache
from itertools import accumulate
from statistics import NormalDist
from typing import NamedTuple

CONFIDENCE = 0.95
_Z = NormalDist().inv_cdf((1 + CONFIDENCE) / 2)

MIN_EVENTS = 20
"""A skewed mean has an interval only if so many runs differ from the commonest value."""


class Estimate(NamedTuple):
    """An estimate, and the ends of its 95 % confidence interval. A quantile's value is `mean`."""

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


# In the following functions, NaN is a run without a value. The estimate is that of the other runs,
# but the interval covers any value that it could have had: the runs that fail are often crashes.


def _average_known(values: Sequence[float]) -> float:
    known = [value for value in values if not math.isnan(value)]
    return sum(known) / len(known) if known else math.nan


def estimate_skewed_mean(values: Sequence[float]) -> Estimate:
    """As `estimate_mean`, but the ends are NaN if they would rest on a few rare values."""
    [(_, usual_count)] = Counter(values).most_common(1)
    if len(values) - usual_count < MIN_EVENTS or not all(map(math.isfinite, values)):
        return Estimate(_average_known(values), math.nan, math.nan)
    return estimate_mean(values)


def estimate_share(values: Sequence[float]) -> Estimate:
    """Estimate the probability of a 1 among zeros, with the score interval of Wilson (1927)."""
    count = len(values)

    def find_low_end(hits: int) -> float:
        spread = _Z * math.sqrt(hits * (count - hits) / count + _Z**2 / 4)
        return (hits + _Z**2 / 2 - spread) / (count + _Z**2) if hits else 0.0

    low = find_low_end(values.count(1))
    high = 1 - find_low_end(values.count(0))
    return Estimate(_average_known(values), low, high)


def estimate_share_difference(values: Sequence[float], others: Sequence[float]) -> Estimate:
    """Estimate the difference of two paired probabilities, as Bonett and Price (2012) do."""
    pairs = [*zip(values, others, strict=True)]
    count = len(pairs) + 2

    def find_high_end(ordered_pairs: Sequence[tuple[float, float]]) -> float:
        differences = [
            (1 if math.isnan(first) else first) - (0 if math.isnan(second) else second)
            for first, second in ordered_pairs
        ]
        up = (differences.count(1) + 1) / count
        down = (differences.count(-1) + 1) / count
        spread = _Z * math.sqrt((up + down - (up - down) ** 2) / count)
        return min(up - down + spread, 1.0)

    mean = _average_known([first - second for first, second in pairs])
    low = -find_high_end([(second, first) for first, second in pairs])
    return Estimate(mean, low, find_high_end(pairs))


def estimate_quantile(values: Sequence[float], level: float) -> Estimate:
    """Estimate a quantile of any distribution. An end is infinite if there are too few runs."""
    known = sorted(value for value in values if not math.isnan(value))
    missing = len(values) - len(known)
    low_rank, high_rank = _find_ranks(len(values), level)
    low = known[low_rank - missing - 1] if low_rank > missing else -math.inf
    high = known[high_rank - 1] if high_rank <= len(known) else math.inf
    rank = max(math.ceil(round(level * len(known), 9)), 1)
    return Estimate(known[rank - 1] if known else math.nan, low, high)


def _find_ranks(count: int, level: float) -> tuple[int, int]:
    """Return the ranks, from 1, between which a quantile lies by the binomial distribution."""
    if not 0 < level < 1:
        return (count, count + 1) if level else (0, 1)

    def compute_probability(below: int) -> float:
        above = count - below
        log_ways = math.lgamma(count + 1) - math.lgamma(below + 1) - math.lgamma(above + 1)
        return math.exp(log_ways + below * math.log(level) + above * math.log1p(-level))

    totals = [*accumulate(map(compute_probability, range(count + 1)))]
    tail = (1 - CONFIDENCE) / 2
    return bisect_left(totals, tail), min(bisect_left(totals, 1 - tail), count) + 1
