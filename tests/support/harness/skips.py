"""A test skips if the machine lacks what it needs, unless the variable REQUIRE lists that."""

import importlib.util
import os
from collections import Counter, defaultdict
from typing import NoReturn

import pytest


def lacks(name: str, reason: str) -> NoReturn:
    """Skip the test, or fail it if `name` is in REQUIRE, as in `REQUIRE=vectors,snarkjs`."""
    if name in os.environ.get("REQUIRE", "").split(","):
        pytest.fail(f"{name} is required: {reason}")
    pytest.skip(reason)


def import_peer(name: str):
    """Import an independent implementation that `make setup` installs where it has a wheel."""
    if importlib.util.find_spec(name) is None:
        lacks("setup", f"{name} is not installed on this Python")
    return importlib.import_module(name)


@pytest.hookimpl(trylast=True)  # below the reports of CPU time and memory
def pytest_terminal_summary(terminalreporter):
    """Print each reason with its files. pytest's `-rs` would repeat the reason for each test."""
    files_by_reason = defaultdict(Counter)
    for report in terminalreporter.stats.get("skipped", ()):
        reason = report.longrepr[2].removeprefix("Skipped: ")
        files_by_reason[reason][report.nodeid.partition("::")[0]] += 1
    for reason, files in sorted(files_by_reason.items()):
        terminalreporter.write_line(f"{files.total()} skipped: {reason}")
        for file, count in sorted(files.items()):
            terminalreporter.write_line(f"{count:7} in {file}")
