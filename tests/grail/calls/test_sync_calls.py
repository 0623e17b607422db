"""Plain calls into an event loop: errors come out, closing is final, also inside a running loop."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading
from contextvars import ContextVar

import anyio
import anyio.lowlevel
import anyio.to_thread
import pytest

from grail.calls import open_payments
from grail.calls.sync_calls import Portal, SyncWrapper, make_blocking
from grail.errors import InvalidInput, Unavailable, WrongArguments


class Counter:
    def __init__(self) -> None:
        self.value = 0

    async def add(self, amount: int, *, twice: bool = False) -> int:
        """Add."""
        await anyio.lowlevel.checkpoint()
        self.value += amount * (2 if twice else 1)
        return self.value

    async def fail(self) -> None:
        raise InvalidInput("no")


class CounterSync(SyncWrapper[Counter]):
    add = make_blocking(Counter.add)
    fail = make_blocking(Counter.fail)


def test_calls_run_in_one_other_thread() -> None:
    async def where() -> int:
        return threading.get_ident()

    with Portal() as portal:
        first, second = portal.call(where), portal.call(where)
    assert first == second != threading.get_ident()


def test_a_call_runs_in_the_context_of_its_caller() -> None:
    """By it a notebook shows a warning below the cell that caused it."""
    cell: ContextVar[int] = ContextVar("cell")

    async def where() -> int:
        return cell.get()

    cell.set(1)
    with Portal() as portal:
        for number in (2, 3):
            cell.set(number)
            assert portal.call(where) == number


def test_a_thread_of_a_running_call_may_make_calls() -> None:
    """Its context says that it has no event loop."""
    with Portal() as portal:
        counter = CounterSync(Counter(), portal)

        async def outer() -> int:
            return await anyio.to_thread.run_sync(counter.add, 2)

        assert portal.call(outer) == 2


def test_a_face_passes_arguments_results_and_errors() -> None:
    with Portal() as portal:
        counter = CounterSync(Counter(), portal)
        assert counter.add(2) == 2
        assert counter.add(1, twice=True) == 4
        assert CounterSync.add.__doc__ == "Add."
        with pytest.raises(InvalidInput, match="no"):
            counter.fail()


def test_a_plain_call_inside_another_is_refused_and_does_not_wait_for_itself() -> None:
    """Such as by the `repr` of a wallet. The outer call goes on, and its payments are recorded."""
    with Portal() as portal:
        counter = CounterSync(Counter(), portal)

        async def outer() -> list[str]:
            with pytest.raises(Unavailable, match="inside another"):
                counter.add(2)
            open_payments.record_broadcast("paid afterwards")
            with open_payments.call_context() as answer:
                return answer.paid_txids

        assert portal.call(outer) == ["paid afterwards"]


def test_a_closed_portal_says_so() -> None:
    portal = Portal()
    portal.close()
    portal.close()
    with pytest.raises(Unavailable, match="closed"):
        CounterSync(Counter(), portal).add(1)


def test_it_works_inside_a_running_loop() -> None:
    async def cell() -> int:
        with Portal() as portal:
            return CounterSync(Counter(), portal).add(5)

    assert asyncio.run(cell()) == 5


def test_closing_while_a_call_waits_ends_the_call() -> None:
    caught = []

    def wait(portal: Portal) -> None:
        try:
            portal.call(anyio.sleep, 60)
        except Unavailable as exc:
            caught.append(exc)

    portal = Portal()
    waiting = threading.Thread(target=wait, args=(portal,))
    waiting.start()
    portal.call(anyio.sleep, 0.05)
    closing = threading.Thread(target=portal.close)
    closing.start()
    closing.join(5)
    waiting.join(5)
    assert not waiting.is_alive()
    assert "under way" in str(caught[0])


def test_a_forgotten_portal_does_not_hold_the_interpreter() -> None:
    code = "import anyio; from grail.calls.sync_calls import Portal; p = Portal(); p.call(anyio.sleep, 0)"
    subprocess.run([sys.executable, "-c", code], check=True, timeout=30)


def test_a_forked_process_is_told_to_open_the_network_itself() -> None:
    """Its loop's thread stayed with the parent: a call would wait for ever."""
    code = """
import os, sys
from grail.errors import Unavailable
from grail.calls.sync_calls import Portal

async def one():
    return 1

portal = Portal()
assert portal.call(one) == 1
child = os.fork()
if child == 0:
    try:
        portal.call(one)
    except Unavailable as exc:
        sys.exit(7 if "forked" in str(exc) else 8)
    sys.exit(9)
assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
assert portal.call(one) == 1
"""
    subprocess.run([sys.executable, "-c", code], check=True, timeout=60)


def test_a_forgotten_argument_is_named_with_an_example() -> None:
    class Talker:
        async def say(self, words: str, loud: bool = False) -> str:
            return words.upper() if loud else words

    class Spoken(SyncWrapper[Talker]):
        say = make_blocking(Talker.say, 'talker.say("hello")')

    with Portal() as portal:
        spoken = Spoken(Talker(), portal)
        assert spoken.say("hello", loud=True) == "HELLO"
        for call in (spoken.say, lambda: spoken.say("hello", quiet=True)):
            with pytest.raises(WrongArguments, match=r"say: .*'(words|quiet)'") as found:
                call()
            assert found.value.hint == 'write a call such as talker.say("hello")'
            assert isinstance(found.value, TypeError), "as Python's own error is"
