"""Turns at several pools at once: twenty wallets in the queues of a real host, without a chain."""

from __future__ import annotations

import asyncio
from collections import Counter

import msgspec
import pytest

from grail.quorum import pool_queue
from grail.quorum.transport import Host
from grail_host.serving import pool_queues

AB, BC = bytes([1]) * 32, bytes([2]) * 32


class OneHost:
    """A host whose clock stands still, so that no turn ends by itself."""

    hosts = (Host("", ""),)

    def __init__(self):
        self.queues = pool_queues.TurnQueues(lambda: 0.0)
        self.users = {AB: None, BC: None}
        self.log = []

    async def tell(self, _operator, path, body):
        if path == "turn/done":
            return msgspec.to_builtins(self.queues.end_turn(pool_queues.TurnDone(**body)))
        return msgspec.to_builtins(await self.queues.request_turn(pool_queues.TurnAsked(**body)))

    async def newest(self):
        return len(self.log)

    async def use(self, who, pools, ready=None):
        async with pool_queue.Turns(self).acquire_turns(dict.fromkeys(pools, self.newest), ready):
            assert [self.users[pool] for pool in pools] == [None] * len(pools)
            self.users |= dict.fromkeys(pools, who)
            for _ in range(20):  # others go on meanwhile
                await asyncio.sleep(0)
            self.users |= dict.fromkeys(pools)
            self.log.append(who)


@pytest.fixture(autouse=True)
def _no_timeouts(monkeypatch):
    monkeypatch.setattr(pool_queue, "ANSWER_SECONDS", 600)


def run(*users):
    async def main():
        async with asyncio.timeout(300):  # a deadlock
            await asyncio.gather(*users)

    asyncio.run(main())


def test_routes_in_both_orders_and_steady_users_all_get_their_turns():
    host = OneHost()
    wishes = [[AB], [BC]] * 7 + [[AB, BC], [BC, AB]] * 3

    async def steady(who):
        while min(Counter(host.log)[each] for each in range(20)) < 2:
            assert len(host.log) < 200, Counter(host.log)
            await host.use(who, wishes[who])

    run(*map(steady, range(20)))


def test_a_route_that_queues_at_a_busy_pool_does_not_hold_the_quiet_one():
    host = OneHost()

    async def quiet():
        for _ in range(5):
            await host.use("quiet", [AB])

    run(*(host.use("busy", [BC]) for _ in range(18)), host.use("route", [AB, BC]), quiet())
    assert host.log[: host.log.index("route")].count("quiet") == 5


def test_a_route_that_waits_for_a_block_lets_others_pass_and_is_then_among_the_first():
    host, block = OneHost(), asyncio.Event()

    async def steady(pool):
        while "route" not in host.log:
            await host.use("steady", [pool])
            if len(host.log) >= 40:
                block.set()

    run(host.use("route", [AB, BC], block.wait), *(steady(pool) for pool in [AB, BC] * 10))
    assert 40 <= host.log.index("route") <= 46
