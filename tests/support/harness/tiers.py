"""Marks the tests that `make test` leaves to `make test-slow`.

A test is slow if it needs more than `make demo` does, or if it plays a whole network. Marks and
fixtures tell most of these. `slow.txt` names the others: folders, files, and functions.

`medium.txt` names tests that only take too long for `make test`. `make quick` still runs them.
"""

from pathlib import Path, PurePosixPath

import pytest

TESTS = Path(__file__).resolve().parents[2]


def read_list(name):
    lines = (TESTS / name).read_text().splitlines()
    return frozenset(line for line in lines if line and line[0] != "#")


LISTED = read_list("slow.txt")
MEDIUM = read_list("medium.txt")
MARKS = {"devnet", "docs", "ext"}
FIXTURES = {"devnet"}


def pytest_itemcollected(item):
    if not item.path.is_relative_to(TESTS):
        return
    path = PurePosixPath(item.path.relative_to(TESTS).as_posix())
    names = {
        f"{path}::{getattr(item, 'originalname', item.name)}",
        *map(str, (path, *path.parents)),
    }
    marks = {mark.name for mark in item.iter_markers()}
    if names & LISTED or marks & MARKS or FIXTURES.intersection(getattr(item, "fixturenames", ())):
        item.add_marker(pytest.mark.slow)
    if names & MEDIUM:
        item.add_marker(pytest.mark.medium)
