"""kill -9 at steps of peg-in, swap and peg-out, others each night; SEED=7 repeats those of 7."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

import pytest
from harness.scale import scale_count
from harness.seeds import read_seed
from kills import Strike, survive

pytestmark = pytest.mark.nightly

STRIKES = 60


def some(strikes: Sequence[Strike], chance: Random) -> Sequence[Strike]:
    return chance.sample(strikes, min(scale_count(STRIKES, minimum=4), len(strikes)))


@pytest.mark.filterwarnings("ignore:a call was cut short before")  # that is what it does
def test_I11_I12_D18_kill_9_is_survived_at_every_step() -> None:
    found = survive(print, some, read_seed())
    assert found.survived == found.kills > 0, found
