"""Marks the tests that `make test` leaves to `make test-slow`, and those that CI rotates.

A test is slow if it needs more than `make demo` does, or if it plays a whole network. Marks and
fixtures tell most of these. `slow.txt` names the others: folders, files, and functions.

`medium.txt` names tests that only take too long for `make test`. `make quick` still runs them.
`scripts/medium_list.py` writes it from recorded times, and leaves out the tests of `quick.txt`.

`rotated.txt` names slow tests of which a run with `--rotate` leaves two thirds to `make nightly`.

`fixed_size.txt` names the nightly tests that need no SCALE, because each case is small already.
"""

import re
from pathlib import Path, PurePosixPath

import pytest

from harness.rotation import choose_part, is_postponed

TESTS = Path(__file__).resolve().parents[2]


def read_list(name):
    lines = (TESTS / name).read_text().splitlines()
    return tuple(line for line in lines if line and line[0] != "#")


LISTED = frozenset(read_list("slow.txt"))
MEDIUM = frozenset(read_list("medium.txt"))
QUICK = read_list("quick.txt")
ROTATED = read_list("rotated.txt")
FIXED_SIZE = read_list("fixed_size.txt")
MARKS = {"devnet", "docs", "ext"}
FIXTURES = {"devnet"}
THREAT_TEST = re.compile(r"test_[A-Z]\d+_")


def pytest_addoption(parser):
    parser.addoption(
        "--quick-files",
        action="store_true",
        help="do not even import the files that slow.txt or medium.txt name as a whole",
    )
    parser.addoption(
        "--rotate",
        action="store_true",
        help="mark two thirds of the tests of rotated.txt as nightly",
    )


def pytest_ignore_collect(collection_path, config):
    if config.getoption("quick_files") and collection_path.is_relative_to(TESTS):
        name = collection_path.relative_to(TESTS).as_posix()
        if name in LISTED or name in MEDIUM:
            return True
    return None


def list_names(item):
    """Return the names by which a list may mean a test: its function, its file and its folders."""
    if not item.path.is_relative_to(TESTS):
        return set()
    path = PurePosixPath(item.path.relative_to(TESTS).as_posix())
    return {f"{path}::{getattr(item, 'originalname', item.name)}", *map(str, (path, *path.parents))}


def pytest_itemcollected(item):
    if not (names := list_names(item)):
        return
    marks = {mark.name for mark in item.iter_markers()}
    if names & LISTED or marks & MARKS or FIXTURES.intersection(getattr(item, "fixturenames", ())):
        item.add_marker(pytest.mark.slow)
    if names & MEDIUM:
        item.add_marker(pytest.mark.medium)


def find_rotation_index(item):
    """Return a test's position in the rotation, or None if it always runs.

    A file rotates as a whole, because its tests share fixtures. A function rotates by its cases.
    """
    names = list_names(item)
    entry = next((entry for entry in ROTATED if entry in names), None)
    if entry is None or THREAT_TEST.match(item.name):
        return None
    is_case = "::" in entry and hasattr(item, "callspec")
    return ROTATED.index(entry) + (max(item.callspec.indices.values()) if is_case else 0)


@pytest.hookimpl(tryfirst=True)  # before `-m` selects
def pytest_collection_modifyitems(config, items):
    if not config.getoption("rotate"):
        return
    part = choose_part()
    for item in items:
        index = find_rotation_index(item)
        if index is not None and is_postponed(index, part):
            item.add_marker(pytest.mark.nightly)
