"""Queues for an app's main UTXO (its "pool"), which holds its state and each call has to spend.

The host of one operator keeps the queue of a pool. A hash of the pool's contract (its guard id)
selects that host. If the host is down, the wallet asks the next one.

A queue only avoids wasted work. A swap also works without the queue, because the operators' votes
decide which transaction is signed (`grail.protocol.rounds.voting`). A wallet that has waited too
long swaps anyway, and avoids the host for some minutes.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass, field

import anyio

from grail.errors import GrailError
from grail.quorum.asking import Slow
from grail.quorum.transport import HostTransport

ANSWER_SECONDS = 4.0
"""Timeout for one answer. A host may wait for up to a second before it answers (long polling)."""

STUCK_SECONDS = 20.0
"""A wallet stops waiting for its turn if nobody has used the pool for this many seconds. On an
honest host, a turn lasts at most 15 seconds."""

QUEUE_SECONDS = 120.0
"""Timeout in a queue that does not move, since a dishonest host could let all others go first."""

PLACE_SECONDS = 15.0
"""Each place that a wallet gains extends its timeout by the longest turn. Otherwise the end of a
long queue would give up all at once, and compete for the same output."""

MAX_QUEUE_SECONDS = 18 * 60.0
"""The limit of that extension, whatever places the hosts report. It suffices for 64 turns."""

NEAR_FRONT = 4
"""From this place on, a wallet reads the earlier turns' transactions, to shorten its own."""

MAX_AHEAD = 9_999
"""A larger place counts as this one. A dishonest host's number could overflow a float."""

PAUSE = 0.1
"""Seconds between two requests. Without a pause, a host that answers at once causes a busy loop."""

STAY_SECONDS = 1.5
"""Seconds between two reports that the wallet still uses its turn."""

TXID = re.compile(r"[0-9a-f]{64}")

Newest = Callable[[], Awaitable[object]]
"""Returns a pool's newest output, which changes with each use of the pool."""

ReadyWaiter = Callable[[], Awaitable[None]]
"""Returns when the wallet can use a turn."""

PlaceCallback = Callable[[int], None]
"""Receives the number of calls that are ahead of a waiting wallet, whenever that changes."""

ASKED = 3
"""Maximum number of hosts to try."""


@dataclass
class Turn:
    """A wallet's turn to spend an app's main UTXO.

    - `last`: txid of the transaction from the previous turn, as the host reports it.
    - `txid`: txid of the transaction from this turn. The caller sets it.
    """

    last: str = ""
    txid: str = ""


@dataclass(frozen=True)
class Turns:
    """The queues on the operators' hosts. Hosts in `slow` are not asked."""

    transport: HostTransport
    slow: Slow = field(default_factory=Slow)

    @contextlib.asynccontextmanager
    async def turn(self, what: bytes, newest: Newest) -> AsyncIterator[Turn]:
        """Wait for a turn at the app with this guard id, and keep it during the `with` block."""
        async with self.acquire_turns({what: newest}) as [turn]:
            yield turn

    @contextlib.asynccontextmanager
    async def acquire_turns(
        self,
        queues: Mapping[bytes, Newest],
        ready: ReadyWaiter | None = None,
        on_place: PlaceCallback | None = None,
    ) -> AsyncIterator[list[Turn]]:
        """Wait for a turn at each app, by guard id, and keep all during the `with` block.

        A wallet that held one turn while it queued for the next would stall the first pool. So it
        first waits in all queues at once with parked tickets, which let others pass at the front.
        When all are at the front and `ready` has returned, it takes the turns. All wallets do that
        in the order of the guard ids, so no two of them wait for each other.
        """

        def report_place() -> None:
            if on_place is not None:
                on_place(max(place.ahead for place in places))

        places: list[_QueuePlace] = [
            _QueuePlace(self.transport, self.slow, guard_id, fetch_main_utxo, report_place)
            for guard_id, fetch_main_utxo in sorted(queues.items())
        ]
        async with contextlib.AsyncExitStack() as stack:
            for place in places:
                stack.push_async_callback(place.leave)
            if len(places) > 1:
                await _gather_or_cancel([place.wait_for_front(parked=True) for place in places])
            if ready is not None:
                await ready()
            for place in places:
                await place.wait_for_front(parked=False)
            yield [place.turn for place in places]


async def _gather_or_cancel(waits: list[Awaitable[None]]) -> None:
    """Await all at once. An error cancels the others, and is not wrapped in an exception group."""
    tasks = [asyncio.ensure_future(wait) for wait in waits]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()


@dataclass
class _QueuePlace:
    """A wallet's place in the queue of one app. `ticket` is empty if no host gave it a place."""

    transport: HostTransport
    slow: Slow
    guard_id: bytes
    fetch_main_utxo: Newest
    on_move: Callable[[], None]
    turn: Turn = field(default_factory=Turn)
    operator: int = 0
    ticket: str = ""
    ahead: int = 0
    _waited_seconds: float = 0
    _keepalive_task: asyncio.Task[None] | None = None

    async def wait_for_front(self, *, parked: bool) -> None:
        """Wait until the ticket is at the front, and keep it there until `leave`."""
        if self._keepalive_task is not None:
            self._keepalive_task.cancel()
        hosts = self.transport.hosts
        first = (
            self.operator if self.ticket else int.from_bytes(self.guard_id[:8], "big") % len(hosts)
        )
        order = [*range(first, len(hosts)), *range(first)]
        if self.ticket and hosts[first] in self.slow:
            return  # the parked ticket has waited too long already
        for operator in [index for index in order if hosts[index] not in self.slow][:ASKED]:
            self.operator = operator
            start = anyio.current_time()
            await self._wait_in_host_queue(parked=parked)
            self._waited_seconds += anyio.current_time() - start
            self.ahead = 0
            if self.ticket:
                self._keepalive_task = asyncio.create_task(self._send_keepalives(parked=parked))
                return

    async def leave(self) -> None:
        """Give up the place, and report the transaction of its turn."""
        if self._keepalive_task is not None:
            self._keepalive_task.cancel()
        if self.ticket:
            request = {"what": self.guard_id.hex(), "ticket": self.ticket, "txid": self.turn.txid}
            with anyio.CancelScope(shield=True), contextlib.suppress(GrailError, TimeoutError):
                with anyio.fail_after(ANSWER_SECONDS):
                    await self.transport.tell(self.operator, "turn/done", request)

    def _build_request(self, *, parked: bool) -> dict[str, str | bool]:
        return {"what": self.guard_id.hex(), "ticket": self.ticket, "parked": parked}

    async def _send_keepalives(self, *, parked: bool) -> None:
        """Report regularly that the place is still in use. Otherwise the host gives it away."""
        request = {**self._build_request(parked=parked), "stays": True}
        while True:
            await asyncio.sleep(STAY_SECONDS)
            with contextlib.suppress(GrailError):
                reply = await self.transport.tell(self.operator, "turn", request)
                if reply.get("ticket") != request["ticket"]:
                    return

    async def _wait_in_host_queue(self, *, parked: bool) -> None:
        """Wait in one host's queue. The ticket is empty afterwards if the host failed."""
        host = self.transport.hosts[self.operator]
        main_utxo: object = None
        next_check = anyio.current_time()
        deadline = next_check + QUEUE_SECONDS
        last_deadline = next_check + MAX_QUEUE_SECONDS - self._waited_seconds
        while anyio.current_time() < min(deadline, last_deadline):
            try:
                with anyio.fail_after(ANSWER_SECONDS):
                    request = self._build_request(parked=parked)
                    reply = await self.transport.tell(self.operator, "turn", request)
                ticket, ahead, last_txid = (
                    str(reply["ticket"]),
                    min(int(reply["ahead"]), MAX_AHEAD),
                    str(reply["last"]),
                )
            except (
                GrailError,
                KeyError,
                ValueError,
                TypeError,
                OverflowError,
                TimeoutError,
            ) as exc:
                if isinstance(exc, TimeoutError):
                    self.slow.add(host)
                self.ticket = self.turn.last = ""
                return
            self.ticket, self.turn.last = ticket, last_txid if TXID.fullmatch(last_txid) else ""
            if ahead <= 0:
                return
            places_gained = max(0, self.ahead - ahead)
            deadline += places_gained * PLACE_SECONDS
            if ahead != self.ahead:
                self.ahead = ahead
                self.on_move()
            if anyio.current_time() >= next_check:
                previous_utxo = main_utxo
                main_utxo = await self.fetch_main_utxo()
                if main_utxo == previous_utxo:
                    break
                next_check = anyio.current_time() + STUCK_SECONDS
            elif places_gained and ahead <= NEAR_FRONT:
                await self.fetch_main_utxo()
            await anyio.sleep(PAUSE)
        self.slow.add(host)  # the turn did not come in time
