"""How many inputs a test of a property gets: a third in `make test`, and all in `make nightly`."""

from __future__ import annotations

import os

WHOLE = "ALL_EXAMPLES"
"""The environment variable that asks for all. tests/test_fuzz.py sets it each night."""


def sample_size(whole: int) -> int:
    """Return how many of `whole` inputs to try. A run without a guard (tests/scripts/guards.py) tries all."""
    return whole if os.environ.get(WHOLE) or os.environ.get("WITHOUT") else whole // 3
