"""Splits the cases of an expensive test: CI runs a third of them, and `make nightly` the others.

The commit's hash chooses the third, so a failure repeats on its commit.
`ROTATION=all` leaves no case to the night, and `ROTATION=0`, `1` or `2` chooses a third.
"""

import os
import subprocess
from pathlib import Path

import pytest

PARTS = 3


def read_commit():
    """Return the hash of the current commit, or None outside a git repository."""
    try:
        return subprocess.check_output(
            ["git", "rev-parse", "HEAD"], cwd=Path(__file__).parent, stderr=subprocess.DEVNULL
        )
    except (OSError, subprocess.CalledProcessError):
        return None


def choose_part():
    """Return the third to run, or None for all cases, as outside a git repository."""
    if setting := os.environ.get("ROTATION"):
        if setting not in {"all", *map(str, range(PARTS))}:
            raise pytest.UsageError(f"ROTATION: got {setting!r}, expected all, 0, 1 or 2")
        return None if setting == "all" else int(setting)
    commit = read_commit()
    return None if commit is None else int(commit, 16) % PARTS


def is_postponed(index, part):
    """Return whether the case at this position is left to `make nightly`."""
    return part not in {None, index % PARTS}


def rotate(cases):
    """Return the cases for `parametrize`. Those outside this commit's third are marked nightly."""
    part = choose_part()
    return [
        pytest.param(case, marks=pytest.mark.nightly if is_postponed(index, part) else ())
        for index, case in enumerate(cases)
    ]
