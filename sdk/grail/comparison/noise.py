"""The random numbers of a walk: correlated noise for each token, and jumps that all tokens share.

All numbers are standard normal. Each token and the jumps have their own generator, so a further
token changes no earlier token's path, and jumps change no other move.
"""

from __future__ import annotations

import math
import random
from collections.abc import Sequence

from grail.errors import InvalidInput

_ROUNDING = 1e-9
"""A variance below this counts as zero."""


def draw_noise(
    correlations: Sequence[Sequence[float]], steps: int, seed: object
) -> list[list[float]]:
    """Return each token's number for each step. Raises `InvalidInput` for an impossible matrix."""
    independent = list[list[float]]()
    correlated = []
    for index, weights in enumerate(factorize(correlations)):
        suffix = f", token {index}" if index else ""
        rng = random.Random(f"prices {seed}{suffix}")  # noqa: S311 -- no secret
        independent.append([rng.gauss() for _ in range(steps)])
        by_step = zip(*independent, strict=True)
        correlated.append([math.sumprod(weights, numbers) for numbers in by_step])
    return correlated


def draw_jumps(chance: float, steps: int, seed: object) -> dict[int, float]:
    """Return a number for each step that has a jump. The first step has the index 0."""
    if not chance:
        return {}
    rng = random.Random(f"jumps {seed}")  # noqa: S311 -- no secret
    return {index: rng.gauss() for index in range(steps) if rng.random() < chance}


def factorize(correlations: Sequence[Sequence[float]]) -> list[list[float]]:
    """Return the rows of the Cholesky factor, up to its diagonal. Raises `InvalidInput`.

    The matrix may be singular, as for a correlation of 1. NumPy rejects that, and is optional.
    """
    rows = list[list[float]]()
    for targets in correlations:
        row = list[float]()
        for (*weights, diagonal), target in zip(rows, targets, strict=False):
            covariance = target - math.sumprod(row, weights)
            if not diagonal and abs(covariance) > math.sqrt(_ROUNDING):
                raise _make_contradiction_error()
            row.append(covariance / diagonal if diagonal else 0.0)

        # The earlier tokens explain the rest of this token's variance.
        own_variance = 1 - math.sumprod(row, row)
        if own_variance < -_ROUNDING:
            raise _make_contradiction_error()
        row.append(math.sqrt(own_variance) if own_variance > _ROUNDING else 0.0)
        rows.append(row)
    return rows


def _make_contradiction_error() -> InvalidInput:
    return InvalidInput(
        "correlation: no prices can have all of these correlations",
        hint="list every pair, and make them agree: "
        "two tokens that closely follow a third also follow each other",
    )
