"""Each guard of tests/guards.txt has a test that fails when it is taken out."""

from __future__ import annotations

import subprocess
import sys

import pytest
from guards import TESTS, guards, without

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
@pytest.mark.parametrize("letter", sorted({threat[0] for threat, _ in guards()}))
def test_every_guard_is_missed(letter: str) -> None:
    run(*{threat for threat, _ in guards() if threat[0] == letter})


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
