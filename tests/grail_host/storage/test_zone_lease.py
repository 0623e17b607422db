"""Machines of one operator in several zones: one works, and another takes over when it is silent."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from grail.errors import StoreTaken, Unavailable
from grail_host.storage import zone_lease
from grail_host.storage.zone_lease import ZoneLease


@pytest.fixture
def lease(tmp_path, monkeypatch):
    """Makes the lease as a zone's machine has it; closed at the end."""
    monkeypatch.setattr(zone_lease, "PAUSE_SECONDS", 0.01)
    made = []

    async def answers():
        """A node that is there."""

    def of(zone, takeover_after=0.2, ask_node=answers):
        made.append(ZoneLease(zone, str(tmp_path / "store"), takeover_after, ask_node))
        return made[-1]

    yield of
    for each in made:
        each.close()


async def kept(lease):
    """Runs `keep` in the background."""
    task = asyncio.create_task(lease.renew_until_lost())
    await lease.acquired.wait()
    return task


def test_K8_a_zone_takes_over_when_the_one_that_works_is_silent_and_not_before(lease):
    a, b = lease("zone-a"), lease("zone-b")

    async def main():
        assert await a.acquire()
        renewed = await kept(a)
        waiting = asyncio.create_task(b.acquire())
        with a.mark_enclave_active():
            done, _ = await asyncio.wait((waiting,), timeout=0.6)
            assert not done, "three times its patience"
        # Its enclave has ended: the host is there, and renews nothing.
        assert await asyncio.wait_for(waiting, 5)
        with pytest.raises(StoreTaken, match=r"zone-b.* works in place of zone-a"):
            await asyncio.wait_for(renewed, 5)
        assert a.lost.is_set()
        assert not await a.try_renew()
        assert await b.try_renew()

    asyncio.run(main())


def test_the_zone_that_worked_last_begins_at_once_after_a_stop(lease):
    async def main():
        assert await lease("zone-a").acquire()
        assert await asyncio.wait_for(lease("zone-a", 60).acquire(), 5)

    asyncio.run(main())


def test_K8_a_machine_without_a_node_gives_way_to_one_that_has_one(lease):
    """Its enclave lived, so it kept the lease, and the operator signed nothing."""
    there = {"zone-a": True, "zone-b": False}

    def node(zone):
        async def ask():
            if not there[zone]:
                raise Unavailable("node: connection refused")

        return ask

    a, b = (lease(zone, ask_node=node(zone)) for zone in there)

    async def main():
        assert await a.acquire()
        renewed = await kept(a)
        waiting = asyncio.create_task(b.acquire())
        with a.mark_enclave_active():
            there["zone-a"] = False
            done, _ = await asyncio.wait((waiting,), timeout=0.6)
            assert not done, "neither has one: nobody moves"
            there["zone-b"] = True
            assert await asyncio.wait_for(waiting, 5)
            with pytest.raises(StoreTaken):
                await asyncio.wait_for(renewed, 5)

    asyncio.run(main())


def test_K8_of_two_machines_in_one_zone_the_second_stands_by(lease, monkeypatch, tmp_path):
    """Also if it is a copy, with the same name. They would end each other's enclaves for ever, as
    each took its own place back."""
    a = lease("zone-a")
    monkeypatch.setattr(zone_lease, "BOOT_ID_PATH", tmp_path / "boot")
    zone_lease.BOOT_ID_PATH.write_text("another start")
    b = lease("zone-a")

    async def main():
        assert await a.acquire()
        renewed = await kept(a)
        waiting = asyncio.create_task(b.acquire())
        with a.mark_enclave_active():
            done, _ = await asyncio.wait((waiting,), timeout=0.6)
            assert not done
        assert await asyncio.wait_for(waiting, 5)
        with pytest.raises(StoreTaken):
            await asyncio.wait_for(renewed, 5)

    asyncio.run(main())


def test_a_zone_whose_enclave_does_not_start_lets_another_one_try(lease):
    a, b = lease("zone-a"), lease("zone-b")

    async def main():
        assert await a.acquire()
        with a.mark_enclave_active():
            pass  # its enclave ended before it said that it works
        waiting = {asyncio.create_task(each.acquire()): each for each in (a, b)}
        done, others = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
        assert [waiting[task] for task in done] == [b]
        for task in others:
            task.cancel()

    asyncio.run(main())


def test_a_machine_that_does_not_reach_the_store_for_long_gives_up_its_port(lease, monkeypatch):
    a = lease("zone-a")
    monkeypatch.setattr(zone_lease, "MAX_OUTAGE_SECONDS", 0.1)

    def unreachable(*_):
        raise Unavailable("store: no connection")

    async def main():
        assert await a.acquire()
        renewed = await kept(a)
        with a.mark_enclave_active():
            monkeypatch.setattr(zone_lease.RecordStore, "renew_lease", unreachable)
            with pytest.raises(StoreTaken, match="does not reach the store"):
                await asyncio.wait_for(renewed, 5)

    asyncio.run(main())


def failing_over(monkeypatch, method, seconds):
    """A clock on which each call of a store's method takes a second, and fails until `seconds`."""
    clock, real = SimpleNamespace(now=0), getattr(zone_lease.RecordStore, method)

    def called(*given):
        clock.now += 1
        if clock.now <= seconds:
            raise Unavailable("store: no connection")
        return real(*given)

    monkeypatch.setattr(zone_lease, "PAUSE_SECONDS", 0)
    monkeypatch.setattr(zone_lease, "time", SimpleNamespace(monotonic=lambda: clock.now))
    monkeypatch.setattr(zone_lease.RecordStore, method, called)
    return clock


def test_K8_the_working_machine_outlasts_a_failover_of_its_database(lease, monkeypatch):
    a = lease("zone-a", 5)

    async def main():
        assert await a.acquire()
        clock = failing_over(monkeypatch, "renew_lease", 120 + 15)  # and a connection's timeout
        with a.mark_enclave_active():
            renewed = await kept(a)
            while clock.now < 140 and not renewed.done():  # noqa: ASYNC110
                await asyncio.sleep(0)
        assert not a.lost.is_set()
        renewed.cancel()
        assert await a.try_renew()

    asyncio.run(main())


def test_K8_after_a_failover_the_working_machine_gets_time_to_reconnect(lease, monkeypatch):
    a, b = lease("zone-a", 5), lease("zone-b", 5)

    async def main():
        assert await a.acquire()
        clock = failing_over(monkeypatch, "read_lease", 120)
        assert await b.acquire()
        assert clock.now == 120 + 20

    asyncio.run(main())


def test_who_cannot_reach_the_store_takes_nothing_over(lease, monkeypatch):
    a, b = lease("zone-a"), lease("zone-b")

    def unreachable(*_place, **_how):
        raise Unavailable("store: no connection")

    async def main():
        assert await a.acquire()
        with monkeypatch.context() as patch:
            patch.setattr(zone_lease, "open_store", unreachable)
            waiting = asyncio.create_task(b.acquire())
            done, _ = await asyncio.wait((waiting,), timeout=0.5)
            assert not done
        assert await asyncio.wait_for(waiting, 5)

    asyncio.run(main())
