"""Fetches what this host's enclave still needs from the previous epoch.

An epoch is the time in which one roster (list of operators) decides. At its end, each member signs
a closing message, which lists its decisions: the transactions that a quorum voted for. An enclave
begins the next epoch once it has closing messages from a quorum of the previous roster. Lying
members may have listed decisions that nobody made. The enclave can drop such false decisions only
when it has the closing messages of the other members too. So the host fetches the missing messages.

The host also fetches the signing requests for the listed decisions, and watches for spends of their
inputs. Otherwise the enclave of a new member would keep these inputs locked for ever (threat S23).
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from grail.compat.voting.closing import Closings
from grail.errors import Refused
from grail.protocol.requests.frames import (
    BODY,
    EPOCH_CLOSED,
    EPOCH_TOLD,
    EpochSeat,
    Frame,
    Status,
    vote_frame,
)
from grail.protocol.rounds.certificates import Decision
from grail.protocol.rounds.closing import Closing
from grail.protocol.rounds.messages import Blocker
from grail.types import OutPoint
from grail_host.old_enclaves.closes import ask_to_close
from grail_host.old_enclaves.conflicts import Conflicts
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.members import Members
from grail_host.runtime.peers import Peers
from grail_host.runtime.periodic import run_periodically

PAUSE = 10.0
"""Seconds between two calls of `look`."""

LONGEST = 600.0
"""Maximum number of seconds between two calls of `look`, while a member does not answer."""


class EndedEpoch:
    """Fetches what this host's enclave lacks from the previous epoch."""

    def __init__(self, enclave: EnclaveClient, peers: Peers, conflicts: Conflicts) -> None:
        self._enclave = enclave
        self._peers = peers
        self._conflicts = conflicts
        self._done: OutPoint | None = None
        self._wait = PAUSE

    async def run(self) -> None:
        """Call `look` at intervals until cancelled. Errors are logged."""
        await self._conflicts.looked.wait()
        await run_periodically("the end of the epoch before", self.look, PAUSE, spread=0.2)

    async def look(self) -> float | None:
        """Fetch what the enclave lacks. Returns the seconds to wait, or None for `PAUSE`."""
        status = await self._enclave.status()
        if len(status.seats) < 2 or not status.seats[-1].begun or status.roster == self._done:
            self._wait = PAUSE
            return None
        before = status.seats[-2]
        closings = Closings(status.scopes[:-1])
        for operator in range(len(before.keys)):
            if (closing := await self._fetch_stored_closing(before, operator)) is not None:
                closings.take(closing)
        missing = [seat for seat in range(len(before.keys)) if seat not in closings.messages]
        for closing in await self._request_closings(status, missing) if missing else ():
            with suppress(Refused):  # the messages of the other members are still processed
                (await self._enclave.ask(Frame(EPOCH_CLOSED, closing.fields()))).unwrap()
                closings.take(closing)
        async with self._connect_members(status) as members:
            complete = [
                await self._watch_decision(status, members, lock) for lock in closings.locks()
            ]
        if all(complete) and len(closings.messages) == len(before.keys):
            self._done = status.roster
        self._wait = min(2 * self._wait, LONGEST)
        return self._wait

    async def _watch_decision(self, status: Status, members: Members, lock: Decision) -> bool:
        """Watch for spends of a decision's inputs. Returns whether the enclave has the request."""
        stored = await self._fetch_decision(lock)
        if stored is None:
            return True  # a block contains the transaction, or a conflicting one
        start = status.seats[-1].start
        # Try each member's copy: the enclave refuses a request without the ancestor transactions.
        for request in [stored.body] if stored.body else await _fetch_requests(members, lock):
            if await self._conflicts.watch_lock(lock, start, [request]) is None:
                continue
            if not stored.body:
                await self._enclave.ask(vote_frame(request))  # stores the request if it is valid
                stored = await self._fetch_decision(lock)
            if stored is None or stored.body:
                return True
        await self._conflicts.watch_lock(lock, start)
        return False

    async def _fetch_decision(self, lock: Decision) -> Blocker | None:
        """What the enclave has stored about a decision, or None if a block has settled it."""
        reply = await self._enclave.ask(Frame(BODY, bytes(lock.family)))
        stored = None if reply.body is None else Blocker.from_fields(reply.body)
        return stored if stored is not None and stored.decision else None

    @asynccontextmanager
    async def _connect_members(self, status: Status) -> AsyncIterator[Members]:
        """Connections to the current members. A member that times out is not asked again."""
        seat = status.seats[-1]
        async with self._peers.ranked(seat.keys) as transport:
            yield Members.of(seat, transport, status)

    async def _fetch_stored_closing(self, before: EpochSeat, operator: int) -> Closing | None:
        frame = Frame(EPOCH_TOLD, [operator, before.roster.serialize()])
        body = (await self._enclave.ask(frame)).unwrap()
        return None if body is None else Closing.from_fields(body)

    async def _request_closings(self, status: Status, missing: list[int]) -> list[Closing]:
        before, now = status.seats[-2:]
        silent = [before.keys[rank] for rank in missing]
        async with self._peers.ranked(silent) as some, self._peers.ranked(now.keys) as every:
            old_members = Members.of(before, some, status, [rank + 1 for rank in missing])
            return await ask_to_close(old_members, Members.of(now, every, status), before.roster)


async def _fetch_requests(members: Members, lock: Decision) -> list[bytes]:
    replies = await members.ask(Frame(BODY, bytes(lock.family)), Blocker.from_fields)
    return list({each.body for each in replies.values() if each.body})
