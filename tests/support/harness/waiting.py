"""Waiting for what processes do by themselves."""

from __future__ import annotations

import time
from collections.abc import Callable

SECONDS = 90.0
"""For hosts to look again: every few seconds, and up to a minute after what failed."""


def until(
    holds: Callable[[], bool],
    otherwise: str = "it did not come to hold",
    seconds: float = SECONDS,
) -> None:
    """Look again and again until something holds. Raises `AssertionError` after so long."""
    deadline = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < deadline, otherwise
        time.sleep(0.2)
