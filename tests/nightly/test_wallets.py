"""Long wallet campaigns: calls cut off, hosts that lie, a node that forgets, blocks undone."""

from __future__ import annotations

import os
import time

import pytest
from harness.scale import scale_count
from wallet_campaign import play

pytestmark = pytest.mark.nightly

ROUNDS = 20
SECONDS = scale_count(15 * 60)


@pytest.mark.filterwarnings("ignore:a call was cut short before")  # the campaign cuts them short
def test_whatever_fails_users_lose_nothing_and_are_told_the_truth() -> None:
    seed, until = int(os.environ.get("SEED", time.time_ns() % 10**9)), time.monotonic() + SECONDS
    while time.monotonic() < until:
        found = play(seed, ROUNDS)
        print(found)
        assert not found.wrong, found
        if "SEED" in os.environ:
            return
        seed += 1
