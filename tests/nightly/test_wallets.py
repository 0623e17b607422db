"""Long wallet campaigns: calls cut off, hosts that lie, a node that forgets, blocks undone."""

from __future__ import annotations

import time
from itertools import count

import pytest
from harness.scale import scale_count
from harness.seeds import read_seed
from wallet_campaign import play

pytestmark = pytest.mark.nightly

ROUNDS = 20
SECONDS = scale_count(15 * 60)


@pytest.mark.filterwarnings("ignore:a call was cut short before")  # the campaign cuts them short
def test_whatever_fails_users_lose_nothing_and_are_told_the_truth() -> None:
    until = time.monotonic() + SECONDS
    for seed in count(read_seed()):
        found = play(seed, ROUNDS)
        print(found)
        assert not found.wrong, found
        if time.monotonic() >= until:
            break
