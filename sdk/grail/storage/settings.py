"""Reads the numbers that a user can set in the environment."""

from __future__ import annotations

import os
from contextlib import suppress

from grail.errors import InvalidInput


def read_env_number(name: str, default: float) -> float:
    """Return an environment variable's number, which may be `inf`. Raises `InvalidInput`."""
    if not (text := os.environ.get(name)):
        return default
    with suppress(ValueError):
        if (value := float(text)) >= 0:
            return value
    raise InvalidInput(
        f"{name}: got {text!r:.40}, expected a number of 0 or more",
        hint=f"write it without a unit, as in {name}={default:g}",
    )
