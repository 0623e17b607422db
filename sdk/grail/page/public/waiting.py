"""How a visitor's request waits for a turn or a block: visibly, and for a limited time."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import AsyncIterator, Collection, Hashable, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field

import anyio

from grail.errors import Unavailable
from grail.node.node import Node
from grail.page.public import limits
from grail.web.error_texts import ONLY_AUTHOR_MINES

POLL_SECONDS = 0.5

TURN = "its turn"
BLOCK = "a block"


@dataclass(eq=False)
class Wait:
    """All waiting of one request. `reason` is empty while the request works."""

    subject: str
    stop_event: threading.Event
    started: float = field(default_factory=time.monotonic)
    reason: str = ""
    calls_ahead: int = 0

    def describe(self) -> str:
        """Tell the visitor what the request waits for."""
        text = f"{self.subject} waits for {self.reason}."
        if self.reason == BLOCK:
            return f"{text} {ONLY_AUTHOR_MINES}."
        return f"{text} Calls ahead of it: {self.calls_ahead}." if self.calls_ahead else text

    def check(self) -> None:
        """Raise `Unavailable` after the timeout, or if the server stops."""
        hint = "send the same request again later: it pays only once"
        if self.stop_event.is_set():
            raise Unavailable("the server is stopping", hint=hint)
        if self.reason and time.monotonic() - self.started >= limits.WAIT_SECONDS:
            raise Unavailable(
                f"timed out after {limits.WAIT_SECONDS} seconds waiting for {self.reason}",
                hint=f"{hint}. {ONLY_AUTHOR_MINES}" if self.reason == BLOCK else hint,
            )

    @contextmanager
    def show(self, reason: str) -> Iterator[None]:
        """Give this reason during a `with` block, which must call `check` regularly."""
        self.reason = reason
        try:
            yield
        finally:
            self.reason = ""
        self.check()

    async def wait_for_block(self, node: Node, height: int) -> None:
        """Wait until the chain no longer has this height. Raises the errors of `check`."""
        with self.show(BLOCK):
            while await node.getblockcount() == height:
                self.check()
                await anyio.sleep(POLL_SECONDS)


class Waits:
    """The requests of one visitor that may have to wait."""

    def __init__(self, stop_event: threading.Event) -> None:
        self._stop_event = stop_event
        self._waits: list[Wait] = []

    @contextmanager
    def track(self, subject: str) -> Iterator[Wait]:
        """List a request during a `with` block."""
        wait = Wait(subject, self._stop_event)
        self._waits.append(wait)
        try:
            yield wait
        finally:
            self._waits.remove(wait)

    def describe(self) -> list[str]:
        """Return a text for each request that waits now."""
        return [wait.describe() for wait in self._waits.copy() if wait.reason]


@dataclass(eq=False)
class _Ticket:
    resources: frozenset[Hashable]
    wait: Wait
    granted: anyio.Event = field(default_factory=anyio.Event)


class TurnQueue:
    """Gives each resource, such as an app, to one request at a time. Use it from one event loop.

    The oldest request goes first. One that needs several resources holds none while older requests
    keep it waiting, so one app's queue delays no other. Then it reserves them, or it could starve.
    """

    def __init__(self) -> None:
        self._tickets: list[_Ticket] = []

    @asynccontextmanager
    async def hold(self, resources: Collection[Hashable], wait: Wait) -> AsyncIterator[None]:
        """Hold the resources during a `with` block. Raises the errors of `Wait.check`."""
        ticket = _Ticket(frozenset(resources), wait)
        self._tickets.append(ticket)
        try:
            self._grant_turns()
            with wait.show(TURN):
                while not ticket.granted.is_set():
                    wait.check()
                    with anyio.move_on_after(POLL_SECONDS):
                        await ticket.granted.wait()
            yield
        finally:
            self._tickets.remove(ticket)
            self._grant_turns()

    def _grant_turns(self) -> None:
        self._tickets.sort(key=lambda ticket: (not ticket.granted.is_set(), ticket.wait.started))
        held = set[Hashable]()
        queue_lengths = Counter[Hashable]()
        for ticket in self._tickets:
            if held.isdisjoint(ticket.resources):
                held |= ticket.resources
                ticket.granted.set()
            elif self._is_oldest(ticket):
                held |= ticket.resources
            lengths = (queue_lengths[resource] for resource in ticket.resources)
            ticket.wait.calls_ahead = max(lengths, default=0)
            queue_lengths.update(ticket.resources)

    def _is_oldest(self, ticket: _Ticket) -> bool:
        """Whether no older request needs one of the ticket's resources."""
        older = (other for other in self._tickets if other.wait.started < ticket.wait.started)
        return all(ticket.resources.isdisjoint(other.resources) for other in older)
