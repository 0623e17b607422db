"""A release's public tests run although internals are gone, and a lost public name still fails."""

import re
import runpy
import tomllib

import pytest
import released_tests
from old_internals import InternalIsGone

import grail

OLD_TESTS = """\
import pytest
from grail.errors import (
    Lost as Missing,
    Refused,
)
from grail.lost_module import CASES

ERRORS = (Missing, Refused)

@pytest.mark.parametrize(
    "case", list(CASES)
)
def test_private(case): ...

@pytest.mark.slow
def test_public():
    return Refused
"""


def load_old_tests(root, offered=()):
    path = root / "tests/test_old.py"
    path.parent.mkdir()
    path.write_text(OLD_TESTS)
    released_tests.adapt_tests(root, offered, ["tests/test_old.py::test_public"])
    return runpy.run_path(str(path))


def test_a_public_test_runs_with_its_marks_and_line_numbers(tmp_path):
    test = load_old_tests(tmp_path)["test_public"]
    assert test() is grail.errors.Refused
    assert [mark.name for mark in test.pytestmark] == ["slow"]
    assert OLD_TESTS.splitlines()[test.__code__.co_firstlineno] == "def test_public():"


@pytest.mark.parametrize("use", [bool, str, list, lambda gone: gone(), lambda gone: gone != 1])
def test_a_stand_in_fails_on_use(use, tmp_path):
    stand_in = load_old_tests(tmp_path)["Missing"]
    with pytest.raises(InternalIsGone, match=r"grail\.errors:Lost"):
        use(stand_in)


@pytest.mark.parametrize(
    "offered", ["grail.errors:Lost", "grail.errors.Lost", "grail:Lost", "grail.lost_module"]
)
def test_an_offered_name_gets_no_stand_in(offered, tmp_path):
    with pytest.raises(ImportError):
        load_old_tests(tmp_path, {offered})


@pytest.mark.parametrize("release", released_tests.RELEASES)
def test_no_offered_name_is_renamed(release):
    offered = {re.split("[.:]", name)[-1] for name in released_tests.read_offered(release)}
    for names in tomllib.loads(released_tests.INTERNALS.read_text())["renamed"].values():
        assert offered.isdisjoint(names)
