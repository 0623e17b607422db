"""Crowds at one pool: a class of thirty, and users of whom some skip the queue."""

from __future__ import annotations

import class_crowd
import play_crowd
import pytest
from crowd import AGAIN, play
from harness.scale import scale_count

pytestmark = pytest.mark.nightly

USERS = 8
SWAPS = scale_count(64, minimum=32)


def test_thirty_follow_the_teaching_page_without_an_error() -> None:
    assert class_crowd.play(scale_count(30, minimum=3))


@pytest.mark.usefixtures("interruptible_children")
def test_V9_thirty_play_wallets_swap_and_ten_borrow() -> None:
    play_crowd.run_on_devnet(scale_count(30, minimum=6))


def test_L8_every_swap_of_a_crowd_completes_and_every_sat_is_where_it_should_be() -> None:
    found = play(USERS, SWAPS, print)
    assert (found.completed, found.difference, found.stuck) == (SWAPS, 0, 0), found
    assert min(found.rebased, found.reorged, found.longest_chain - 1) > 0, found
    assert found.again <= AGAIN * SWAPS, found
