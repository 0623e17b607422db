"""A test skips if the machine lacks what it needs, unless the variable REQUIRE lists that."""

import os
from collections import Counter
from typing import NoReturn

import pytest


def lacks(name: str, reason: str) -> NoReturn:
    """Skip the test, or fail it if `name` is in REQUIRE, as in `REQUIRE=vectors,snarkjs`."""
    if name in os.environ.get("REQUIRE", "").split(","):
        pytest.fail(f"{name} is required: {reason}")
    pytest.skip(reason)


def pytest_terminal_summary(terminalreporter):
    """Print one line for each reason. pytest's `-rs` would print one for each test."""
    skipped = terminalreporter.stats.get("skipped", ())
    reasons = Counter(report.longrepr[2].removeprefix("Skipped: ") for report in skipped)
    for reason, count in reasons.most_common():
        terminalreporter.write_line(f"{count} skipped: {reason}")
