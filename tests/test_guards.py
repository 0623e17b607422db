"""Each guard of tests/guards.txt has a test that fails when it is taken out."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest
from guards import TESTS, find_failed_test, guards, run_tests_without, without
from harness.scale import scale_cases
from harness.skips import lacks
from harness.vectors import NO_EXTERNAL_VECTORS

from grail.bitcoin.spv import target_from_bits
from grail.errors import Incorrect


def run(*threats: str) -> None:
    subprocess.run([sys.executable, TESTS / "scripts/guards.py", *threats], check=True)


def test_some_guards_are_missed() -> None:
    run("D11")


def test_every_guard_is_in_the_code() -> None:
    """`make nightly` sees that each is missed; here a function with another name is noticed."""
    for _, guard in guards():
        with without(guard):
            pass


@pytest.mark.nightly
@pytest.mark.parametrize(("threat", "guard"), scale_cases(guards(), minimum=12))
def test_every_guard_is_missed(threat: str, guard: str) -> None:
    output = run_tests_without(threat, guard)
    if not find_failed_test(output) and NO_EXTERNAL_VECTORS in output:
        lacks("vectors", NO_EXTERNAL_VECTORS)  # a skipped test may be the one that would fail
    assert find_failed_test(output), output


def test_every_guard_that_a_test_names_is_in_the_code() -> None:
    """Otherwise only the nightly run would notice a rename."""
    pattern = re.compile(r'\b(?:without|noticed)\(\s*"(grail[\w.]+:[^"]+)"')
    files = [path for path in TESTS.rglob("*.py") if not path.samefile(__file__)]
    named = {guard for path in files for guard in pattern.findall(path.read_text())}
    assert named
    for guard in named:
        with without(guard):
            pass


def test_a_guard_is_taken_out_and_put_back() -> None:
    with without("grail.bitcoin.spv:target_from_bits are not a valid target"):
        assert target_from_bits(0) == 0
    target_from_bits.cache_clear()
    with pytest.raises(Incorrect, match="are not a valid target"):
        target_from_bits(0)


def test_a_guard_that_is_not_there_is_an_error() -> None:
    with (
        pytest.raises(LookupError, match="refuses nothing"),
        without("grail.bitcoin.spv:work_of x"),
    ):
        pass
