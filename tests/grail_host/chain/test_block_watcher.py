"""An idle host polls only through its block watcher, and misses no change."""

import asyncio
from collections import Counter
from contextlib import suppress
from unittest.mock import AsyncMock

import anyio
import pytest

from grail.errors import Unavailable
from grail_host.chain.block_watcher import BlockWatcher
from grail_host.runtime.enclave_client import STARTING_MESSAGE
from grail_host.runtime.periodic import ChangeSignal, run_periodically


async def settle():
    for _ in range(20):
        await asyncio.sleep(0)


def count_polls(observations, *, has_work=False, pause=0, side_effect=None):
    """How often a dependent loop has polled after each observation of the watcher."""

    async def run():
        changes = ChangeSignal()
        follower = AsyncMock()
        follower.fetch_synced_status.side_effect = observations
        watcher = BlockWatcher(follower, AsyncMock(), changes)
        state = Counter()

        async def poll():
            state["polls"] += 1
            state["work"] = 0
            if side_effect and state["polls"] == 1:
                await side_effect(changes)

        task = asyncio.create_task(
            run_periodically("", poll, pause, changes=changes, has_work=lambda: state["work"])
        )
        await settle()
        counts = [state["polls"]]
        for _ in observations:
            state["work"] = has_work
            with suppress(Unavailable):
                await watcher.poll()
            await settle()
            counts.append(state["polls"])
        task.cancel()
        return counts

    return anyio.run(run)


SAME = ("tip", "status")


def test_nothing_is_polled_while_nothing_changes():
    assert count_polls([SAME] * 3) == [1, 2, 2, 2]


@pytest.mark.parametrize("change", [("new", "status"), ("tip", "new"), Unavailable("node down")])
def test_a_block_a_new_status_and_an_outage_wake_the_loops(change):
    assert count_polls([SAME, change, SAME, SAME]) == [1, 2, 3, 4, 4]


def test_a_loop_with_work_polls_without_a_change():
    assert count_polls([SAME] * 3, has_work=True) == [1, 2, 3, 4]


def test_a_change_during_a_poll_is_not_lost():
    assert count_polls([], side_effect=ChangeSignal.notify) == [2]


def test_many_blocks_do_not_shorten_the_pause():
    assert count_polls([(tip, "status") for tip in "abc"], pause=3_600) == [1, 1, 1, 1]


def test_a_failed_poll_is_repeated_after_its_pause_or_a_change():
    fail = AsyncMock(side_effect=Unavailable("down"))
    assert count_polls([], side_effect=fail) == [2]
    assert count_polls([SAME], side_effect=fail, pause=3_600) == [1, 2]


def test_the_quick_polls_for_a_starting_enclave_do_not_reach_the_node():
    follower = AsyncMock()
    enclave = AsyncMock()
    enclave.fetch_status.side_effect = Unavailable(STARTING_MESSAGE)
    assert anyio.run(BlockWatcher(follower, enclave, ChangeSignal()).poll) < 1
    follower.fetch_synced_status.assert_not_called()
