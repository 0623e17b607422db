"""The bound on what a trade may lose to its own price impact, unless the user states a limit."""

from __future__ import annotations

from fractions import Fraction
from math import ceil

from grail.apps.pool.rules import SCALE

MAX_PRICE_IMPACT = 1_000
"""The default bound, in basis points."""


def measure_loss(received: int | Fraction, fair: int | Fraction) -> int:
    """Return the part of `fair` that a trade does not receive, in basis points, rounded up."""
    return max(ceil((1 - Fraction(received) / fair) * SCALE), 0) if fair > 0 else 0


def is_loss_too_high(loss: int, slippage: int = 0) -> bool:
    """Whether a loss exceeds both the default bound and the user's slippage, in basis points."""
    return loss > max(MAX_PRICE_IMPACT, slippage)
