"""One factor for the sizes of nightly campaigns: `SCALE=0.01` runs a hundredth of each."""

import math
import os
from fractions import Fraction
from random import Random

import pytest

from harness.seeds import read_seed


def read_scale():
    setting = os.environ.get("SCALE") or "1"
    try:
        scale = Fraction(setting)  # as a float, 0.07 of 100 would round up to 8
    except (ValueError, ZeroDivisionError):
        scale = 0
    if not 0 < scale <= 1:
        raise pytest.UsageError(
            f"SCALE: got {setting!r}, expected a number above 0 and at most 1, such as 0.01"
        )
    return scale


def is_full_size():
    """Whether a campaign can expect to reach its rare cases. It checks invariants at any size."""
    return read_scale() == 1


def scale_count(full_count, minimum=1):
    """Return how many inputs, steps or seconds a campaign gets."""
    return min(full_count, max(minimum, math.ceil(full_count * read_scale())))


def scale_parts(full_count, part_size):
    """Split the scaled count into pairs of offset and count, one for each test case."""
    count = scale_count(full_count)
    return [(offset, min(part_size, count - offset)) for offset in range(0, count, part_size)]


def scale_cases(cases, minimum=1):
    """Return a sample of a list, in its order.

    The run's seed chooses the sample, so all workers collect the same cases.
    """
    random = Random(read_seed())
    indexes = random.sample(range(len(cases)), scale_count(len(cases), minimum))
    return [cases[index] for index in sorted(indexes)]
