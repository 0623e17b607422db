"""A long campaign of payments whose programs, disk and node fail at any call."""

from __future__ import annotations

import os
import time

import pytest
from harness.scale import scale_count
from money_campaign import play

pytestmark = pytest.mark.nightly

SECONDS = scale_count(15 * 60)


@pytest.mark.filterwarnings("ignore:a call was cut short before")  # the campaign cuts them short
def test_no_payment_is_lost_or_made_twice_whatever_fails() -> None:
    seed, until = int(os.environ.get("SEED", time.time_ns() % 10**9)), time.monotonic() + SECONDS
    while time.monotonic() < until:
        found = play(seed, 120)
        print(found)
        assert not found.wrong, found
        if "SEED" in os.environ:
            return
        seed += 1
