"""A long campaign of payments whose programs, disk and node fail at any call."""

from __future__ import annotations

import time
from itertools import count

import pytest
from harness.scale import scale_count
from harness.seeds import read_seed
from money_campaign import play

pytestmark = pytest.mark.nightly

ROUNDS = scale_count(120, minimum=30)
SECONDS = scale_count(15 * 60)


@pytest.mark.filterwarnings("ignore:a call was cut short before")  # the campaign cuts them short
def test_no_payment_is_lost_or_made_twice_whatever_fails() -> None:
    until = time.monotonic() + SECONDS
    for seed in count(read_seed()):
        found = play(seed, ROUNDS)
        print(found)
        assert not found.wrong, found
        if time.monotonic() >= until:
            break
