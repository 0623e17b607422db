"""A portal without a thread, as a browser has it."""

import asyncio
import threading

import anyio
import pytest

import grail
from grail import browser
from grail.calls.sync_calls import Portal
from grail.errors import Unavailable


@pytest.fixture(autouse=True)
def _no_threads(monkeypatch):
    monkeypatch.setattr(browser, "IN_BROWSER", True)
    monkeypatch.setattr(anyio.to_thread, "run_sync", browser.run_sync_inline)
    monkeypatch.setattr(threading.Thread, "start", lambda _: pytest.fail("a thread was started"))


async def slowly(function, *args):
    await anyio.sleep(0.001)
    return await anyio.to_thread.run_sync(lambda: None) or await asyncio.to_thread(function, *args)


def test_a_call_returns_or_raises_in_the_callers_thread():
    with Portal() as portal:
        assert portal.call(slowly, threading.get_ident) == threading.get_ident()
        with pytest.raises(ZeroDivisionError):
            portal.call(slowly, divmod, 1, 0)
        assert portal.call(slowly, divmod, 7, 2) == (3, 1)


def test_a_call_inside_a_task_of_another_loop_leaves_that_task_running():
    async def cell():
        before = asyncio.get_running_loop(), asyncio.current_task()
        with Portal() as portal:
            got = portal.call(slowly, abs, -3)
        assert (asyncio.get_running_loop(), asyncio.current_task()) == before
        await asyncio.sleep(0)
        return got

    assert asyncio.run(cell()) == 3


def test_a_call_may_use_another_portal_but_not_its_own():
    with Portal() as portal, Portal() as other:
        assert portal.call(slowly, other.call, slowly, abs, -3) == 3
        with pytest.raises(Unavailable):
            portal.call(slowly, portal.call, slowly, abs, -3)


def test_a_background_task_runs_during_later_calls_and_ends_with_the_portal():
    ticks = []

    async def tick():
        while True:
            ticks.append(await asyncio.sleep(0))

    async def begin():
        return asyncio.create_task(tick())

    with Portal() as portal:
        task = portal.call(begin)
        before = len(ticks)
        portal.call(slowly, abs, 1)
        assert len(ticks) > before
    assert task.cancelled()
    assert task.get_loop().is_closed()
    with pytest.raises(Unavailable):
        portal.call(begin)


def test_an_interrupt_cancels_the_call_and_the_portal_goes_on():
    ended = []

    def interrupt():
        raise KeyboardInterrupt

    async def forever():
        asyncio.get_running_loop().call_soon(interrupt)
        try:
            await anyio.sleep_forever()
        finally:
            ended.append(True)

    with Portal() as portal:
        with pytest.raises(KeyboardInterrupt):
            portal.call(forever)
        assert ended == [True]
        assert portal.call(slowly, abs, -3) == 3


def test_a_local_network_pays_by_blocking_and_by_awaited_calls():
    with grail.local(1, 1, proofs=False, automine=True, funds=100_000) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        before = bob.balance().sats
        alice.pay(1_000, bob)

        async def cell():
            await grail.aio(alice).pay(2_000, bob)

        asyncio.run(cell())
        assert bob.balance().sats == before + 3_000
