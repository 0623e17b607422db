"""Chooses the quorum of a test network whose user gave only the number of operators."""

from __future__ import annotations

import math

from grail.apps.zkbtc.rules import MAX_QUORUM


def choose_quorum(operators: int, *, preferred: int) -> int:
    """Return `preferred` if it is a valid quorum, or else about three quarters of the operators."""
    minimum = 2 * operators // 3 + 1
    if minimum <= preferred <= operators:
        return preferred
    return max(minimum, min(math.ceil(operators * 3 / 4), MAX_QUORUM))
