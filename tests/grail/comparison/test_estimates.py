"""The intervals agree with published examples, and cover what a missing run could have been."""

import math
import random
from itertools import product

import pytest

from grail.comparison import estimates


def test_a_share_has_wilsons_interval():
    """Newcombe (1998), "Two-sided confidence intervals for the single proportion", table II."""
    assert estimates.estimate_share([1] * 81 + [0] * 182)[1:] == pytest.approx(
        (0.2553, 0.3662), abs=1e-4
    )
    assert estimates.estimate_share([1] * 20) == pytest.approx((1, 0.8389, 1), abs=1e-4)


@pytest.mark.parametrize(("level", "runs"), [(0.95, 72), (0.99, 368)])
def test_a_tail_has_an_upper_end_only_with_enough_runs(level, runs):
    assert estimates.estimate_quantile(range(runs), level).high == runs - 1
    assert estimates.estimate_quantile(range(runs - 1), level).high == math.inf


def test_the_intervals_cover_the_truth_about_19_times_in_20():
    rng = random.Random(0)
    misses = [0, 0]
    for _ in range(400):
        draws = [rng.random() for _ in range(100)]
        _, low, high = estimates.estimate_quantile(draws, 0.8)
        misses[0] += not low <= 0.8 <= high
        hits = ([draw < limit for draw in draws] for limit in (0.1, 0.3))
        _, low, high = estimates.estimate_share_difference(*hits)
        misses[1] += not low <= -0.2 <= high
    assert all(5 <= count <= 32 for count in misses)


@pytest.mark.parametrize("seed", range(5))
def test_an_interval_covers_those_of_all_values_that_missing_runs_could_have(seed):
    rng = random.Random(seed)
    values, others = ([float(rng.random() < 0.3) for _ in range(30)] for _ in range(2))
    sizes = [rng.random() for _ in range(30)]

    def estimate(first, second):
        return [
            estimates.estimate_share([first, second, *values]),
            estimates.estimate_share_difference([first, 1, *values], [0, second, *others]),
            estimates.estimate_quantile([first, second, *sizes], 0.5),
        ]

    for filling in product((0, 1), repeat=2):
        for wide, known in zip(estimate(math.nan, math.nan), estimate(*filling), strict=True):
            assert wide.low <= known.low < known.high <= wide.high
