"""A queue for each app, so that its users do not all spend its main UTXO at once.

An output can be spent only once. If twenty users tried it at the same time, nineteen of them would
compute their proofs in vain, and the operators' votes would be split. So wallets queue up first.
Queueing is optional: the operators' votes decide who spends an output, and wallets that do not
queue are served too. If the next user in the queue does nothing, the turn soon passes to another
user.

A ticket identifies a place in a queue. Requesters (IP addresses) are served round-robin: a
requester with five tickets gets its second turn only after every other requester has had a turn.

A transaction that uses several apps needs all their turns at once. Its wallet parks a ticket in
each queue. A parked ticket moves up like any other, but at the front it lets others pass. When the
wallet asks for the turn after all, the ticket is next, unless its requester has had a turn while
the first in line was waiting.
"""

from __future__ import annotations

import asyncio
import itertools
import secrets
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

import msgspec

from grail.errors import InvalidInput, Refused
from grail.runtime.lru import Bounded

LEASE_SECONDS = 15.0
"""Maximum duration of a turn in seconds. A swap takes one second, and several on a busy machine."""

SILENCE_TIMEOUT = 6.0
"""Seconds without a request after which a ticket loses its place."""

UNUSED_TURN_TIMEOUT = 3.0
"""Seconds after which a turn ends, unless the wallet has confirmed that it is using the turn."""

LONG_POLL_SECONDS = 1.0
"""Maximum number of seconds for which the host holds back an answer, waiting for the turn."""

MAX_JUMPS = 8
"""Maximum number of turns in a row for tickets that were parked, while others wait in line."""

MAX_QUEUES = 1_024
"""Maximum number of queues. The least recently used queue is dropped first."""

MAX_PLACES = 256
"""Maximum number of places in a queue."""

MAX_PLACES_PER_REQUESTER = 64
"""Maximum number of places of one requester, which may be a proxy with many users."""


class TurnAsked(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A request for a place in a queue, or for the position of a ticket.

    `what` names the pool, by the id of its guarded address (32 bytes in hex). With `stays`, the
    wallet confirms that it is using its turn. If that turn is over, the wallet gets no new place.
    With `parked`, the wallet does not want its turn yet. A ticket can be parked only from its first
    request on, and only until the first request without `parked`.
    """

    what: str
    ticket: str = ""
    stays: bool = False
    parked: bool = False


class TurnDone(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The end of a turn. `txid` is the resulting transaction, or empty if there is none."""

    what: str
    ticket: str
    txid: str = ""


class TurnAnswer(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A ticket and its position in the queue. `ahead` is 0 if it is the ticket's turn.

    `last` is the txid of the newest transaction that the owner of a turn has reported. The ticket
    is empty if the request had `stays` and the turn is over.
    """

    ticket: str
    ahead: int
    last: str = ""


@dataclass
class _QueueEntry:
    ticket: str
    last_seen_at: float
    turn_started_at: float | None = None
    """When this place became the first in the queue."""
    used: bool = False
    """Whether the owner has confirmed that the turn is in use."""
    parked: bool = False
    waits_from: int = 0
    """The queue's `ticks` when this place was given out, or its requester's last turn ended."""

    def is_active(self, now: float) -> bool:
        """Whether the owner still sends requests, and the turn is within its time limit."""
        time_limit = LEASE_SECONDS if self.used else UNUSED_TURN_TIMEOUT
        return now - self.last_seen_at <= SILENCE_TIMEOUT and (
            self.turn_started_at is None or now - self.turn_started_at <= time_limit
        )


@dataclass
class _Queue:
    lines: dict[str, list[_QueueEntry]] = field(default_factory=dict)
    """The places of each requester. The first requester's first place has the turn."""
    parked_at_front: dict[str, tuple[str, _QueueEntry]] = field(default_factory=dict)
    """The parked places that have reached the front, by ticket, each with its requester."""
    called: list[tuple[str, _QueueEntry]] = field(default_factory=list)
    """Places that stood aside, and now want their turn. They come before the lines."""
    jumps: int = 0
    """The number of turns in a row that went to called places."""
    serving: str | None = None
    """The requester whose turn it is."""
    ticks: Iterator[int] = field(default_factory=itertools.count)
    moved: asyncio.Event = field(default_factory=asyncio.Event)
    last_txid: str = ""

    @property
    def head(self) -> _QueueEntry | None:
        return next((line[0] for line in self.lines.values()), None)

    @property
    def places(self) -> list[tuple[str, _QueueEntry]]:
        """All places, each with its requester."""
        in_line = [(name, place) for name, line in self.lines.items() for place in line]
        return [*in_line, *self.called, *self.parked_at_front.values()]

    def find_place(self, ticket: str) -> _QueueEntry | None:
        return next((place for _, place in self.places if place.ticket == ticket), None)

    def count_turns_ahead(self, target: _QueueEntry) -> int:
        """The number of turns before this place. It is also 0 if the place no longer exists."""
        called = [place for _, place in self.called]
        if target in called:
            return 1 + called.index(target)
        owner = next((name for name, line in self.lines.items() if target in line), None)
        if owner is None or target is self.head:
            return 0
        rounds = self.lines[owner].index(target)
        count = len(called)
        earlier = 1
        for name, line in self.lines.items():
            if name == owner:
                count = count + rounds
                earlier = 0
            else:
                count += min(len(line), rounds + earlier)
        return count

    def unpark(self, place: _QueueEntry) -> None:
        place.parked = False
        if place.ticket in self.parked_at_front:
            self.called.append(self.parked_at_front.pop(place.ticket))

    def retain_places(self, predicate: Callable[[_QueueEntry], bool]) -> None:
        """Remove places that fail `predicate`, and set aside parked places at the front."""
        self.parked_at_front = {
            ticket: entry for ticket, entry in self.parked_at_front.items() if predicate(entry[1])
        }
        self.called = [entry for entry in self.called if predicate(entry[1])]
        self._filter_lines(predicate)
        while (head := self.head) is not None and head.parked:
            self.parked_at_front[head.ticket] = next(iter(self.lines)), head
            self._filter_lines(lambda place: place.ticket not in self.parked_at_front)

    def start_next_turn(self) -> None:
        """Between two turns, put a called place at the front, up to `MAX_JUMPS` times.

        It passes only a place that has waited no longer, or one of the same requester. Otherwise a
        requester could store up turns in parked tickets, and take them all at once.
        """
        head = self.head
        first_owner = next(iter(self.lines), None)
        if head is not None and head.turn_started_at is not None:
            return
        now = next(self.ticks)
        for owner, place in self.places:
            if owner == self.serving:
                place.waits_from = now
        candidates = [
            (owner, place)
            for owner, place in self.called
            if head is None or owner == first_owner or place.waits_from <= head.waits_from
        ]
        should_jump = candidates and (head is None or self.jumps < MAX_JUMPS)
        self.jumps = self.jumps + 1 if should_jump else 0
        if should_jump:
            owner, place = min(candidates, key=lambda entry: entry[1].waits_from)
            self.called.remove((owner, place))
            line = [place, *self.lines.pop(owner, ())]
            self.lines = {owner: line, **self.lines}
        self.serving = next(iter(self.lines), None)

    def _filter_lines(self, predicate: Callable[[_QueueEntry], bool]) -> None:
        """Remove places from the lines. If the first is among them, its requester goes last."""
        old_head = self.head
        owner = next(iter(self.lines), "")
        self.lines = {name: [*filter(predicate, line)] for name, line in self.lines.items()}
        if old_head is not None and old_head not in self.lines[owner]:
            self.lines[owner] = self.lines.pop(owner)
        self.lines = {name: line for name, line in self.lines.items() if line}


class TurnQueues:
    """The queues of one host, in memory."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._queues: Bounded[str, _Queue] = Bounded(MAX_QUEUES)

    async def request_turn(self, request: TurnAsked, requester: str = "") -> TurnAnswer:
        """Find the place of a ticket, or give out a new one.

        Waits up to `LONG_POLL_SECONDS` seconds for the turn. Raises `InvalidInput`, or `Refused`
        QueueFull.
        """
        queue = self._get_or_create_queue(request.what)
        self._expire_places(queue)
        place = queue.find_place(request.ticket)
        if place is None:
            if request.stays:
                return TurnAnswer("", 0, queue.last_txid)
            self._check_capacity(queue, requester)
            place = _QueueEntry(secrets.token_hex(8), self._clock(), parked=request.parked)
            place.waits_from = next(queue.ticks)
            queue.lines.setdefault(requester, []).append(place)
        if not request.parked:
            queue.unpark(place)
            place.used = place.used or request.stays
        deadline = self._clock() + LONG_POLL_SECONDS
        while True:
            place.last_seen_at = now = self._clock()
            self._expire_places(queue)
            ahead = queue.count_turns_ahead(place)
            if ahead == 0 or now >= deadline:
                return TurnAnswer(place.ticket, ahead, queue.last_txid)
            queue.moved.clear()
            try:
                async with asyncio.timeout(min(deadline - now, 0.25)):
                    await queue.moved.wait()
            except TimeoutError:
                continue

    def end_turn(self, request: TurnDone) -> TurnAnswer:
        """End a turn, so that the next one begins. Raises `InvalidInput`."""
        queue = self._get_or_create_queue(request.what)
        if queue.head is not None and request.ticket == queue.head.ticket and request.txid:
            queue.last_txid = _validate_hex_digest(request.txid, "txid")
        queue.retain_places(lambda place: place.ticket != request.ticket)
        self._expire_places(queue)
        queue.moved.set()
        return TurnAnswer(request.ticket, 0, queue.last_txid)

    def _check_capacity(self, queue: _Queue, requester: str) -> None:
        owners = [name for name, _ in queue.places]
        own_count = owners.count(requester)
        total = len(owners)
        if own_count >= MAX_PLACES_PER_REQUESTER or total >= MAX_PLACES:
            raise Refused(
                "QueueFull",
                f"{total} tickets are already queued, {own_count} of them are yours",
                expected=f"fewer than {MAX_PLACES}, and {MAX_PLACES_PER_REQUESTER} per requester",
                hint="send the transaction without queueing",
            )

    def _get_or_create_queue(self, queue_id: str) -> _Queue:
        return self._queues.setdefault(_validate_hex_digest(queue_id, "what"), _Queue())

    def _expire_places(self, queue: _Queue) -> None:
        """Remove places whose owners no longer send requests, and a turn that took too long."""
        now = self._clock()
        old_head = queue.head
        queue.retain_places(lambda place: place.is_active(now))
        queue.start_next_turn()
        if queue.head is not None and queue.head.turn_started_at is None:
            queue.head.turn_started_at = queue.head.last_seen_at = now
        if queue.head is not old_head:
            queue.moved.set()


def _validate_hex_digest(text: str, field_name: str) -> str:
    if len(text) != 64 or set(text) - set("0123456789abcdef"):
        raise InvalidInput(f"{field_name}: expected 64 characters of lower-case hex")
    return text
