"""Fetches the keystore entries that this operator's enclave lacks.

An entry is a secret that the operators keep for a user. An enclave lacks an entry if the enclave
was offline when the entry was written, or joined later. The host fetches the entry from other
operators (*members*): at once when the roster changes, and at intervals. Entries are encrypted, and
each enclave checks who wrote an entry, so any host may carry them.

The host copies an entry only if more members list it than may be dishonest. This holds for every
entry that a quorum has stored. That many members must also deliver an entry that is at least as
long. So the junk in one operator's keystore does not spread.
"""

from __future__ import annotations

import asyncio
import logging
import random
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Annotated, Any, Final

from grail.codec import encode
from grail.errors import DecodeError, GrailError, Unavailable
from grail.protocol.keystore.entry import Entry
from grail.protocol.requests.frames import (
    KEYSTORE_COPY,
    KEYSTORE_GET,
    KEYSTORE_LIST,
    KEYSTORE_PUT,
    Frame,
    Reply,
    Status,
)
from grail.quorum.transport import Transport
from grail.types import OutPoint, XOnlyKey
from grail.wire import U32, Max, read
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.peers import Peers
from grail_host.runtime.periodic import run_periodically

PAUSE: Final = 2.0
"""Seconds between two calls of `look`, which notices a new roster."""

ROUTINE: Final = 60.0
"""Seconds between two comparisons with another member, while the roster stays the same."""

TRIES: Final = 6
"""Number of attempts to fetch all entries of the previous roster, with exponential back-off. The
routine comparisons continue afterwards."""

LONGEST: Final = 30.0
"""Timeout in seconds for a member's whole list of entries."""

MOST: Final = 200
"""Maximum number of entries that one routine comparison fetches."""

MAX_PAGES: Final = 512
"""Maximum number of pages in a member's list. A full keystore of the smallest entries has fewer."""

NOBODY: Final = XOnlyKey(bytes(XOnlyKey.SIZE))
"""The lowest possible key. Asking for the entries after this key lists all entries."""

Page = Annotated[tuple[tuple[XOnlyKey, U32], ...], Max(1_000)]
Ask = Callable[[Frame], Awaitable[Reply]]

log = logging.getLogger("grail_host")


@dataclass(frozen=True, slots=True)
class Holders:
    """The other members of a roster, by their numbers in a transport.

    An entry is copied if `needed` of them list it.
    """

    places: tuple[int, ...]
    needed: int

    def vouched(self, versions: Mapping[int, int]) -> int:
        """Return the highest version that `needed` members have reached, or -1 if there is none."""
        found = sorted((versions.get(place, -1) for place in self.places), reverse=True)
        return found[self.needed - 1] if len(found) >= self.needed else -1


@dataclass(frozen=True, slots=True)
class _Wanted:
    """A missing entry, the members that list it, and how many of them must deliver it."""

    owner: XOnlyKey
    version: int
    places: Sequence[int]
    needed: int


ONE_MEMBER: Final = (Holders((0,), 1),)


class EntryCopier:
    """Copies the entries that an enclave lacks."""

    def __init__(self, enclave: EnclaveClient, peers: Peers) -> None:
        self._enclave = enclave
        self._peers = peers
        self._roster: OutPoint | None = None
        self._tries_left = 0
        """Remaining attempts to inherit the entries of the roster before `_roster`."""
        self._due = 0.0
        self._chance = random.SystemRandom()

    async def run(self) -> None:
        """Call `look` at intervals until cancelled. Errors are logged."""
        await run_periodically("entries of the keystore", self.look, PAUSE, spread=0.5)

    async def look(self) -> None:
        """Copy missing entries, if the roster is new or a routine comparison is due.

        Raises `Unavailable`, `Refused` or `DecodeError`.
        """
        status, now = await self._enclave.status(), time.monotonic()
        if status.roster != self._roster and status.epoch and status.index is not None:
            self._roster, self._tries_left, self._due = status.roster, TRIES, now
        if now < self._due:
            return
        if not self._tries_left:
            self._due = now + ROUTINE * self._chance.uniform(1, 1.5)
            await self._compare(status)
            return
        self._due = now + PAUSE * 2.0 ** (TRIES - self._tries_left)
        self._tries_left -= 1
        await self.inherit(status)
        self._tries_left, self._due = 0, now + ROUTINE
        log.info("has the keystore's entries of the roster before epoch %d", status.epoch)

    async def inherit(self, status: Status) -> None:
        """Copy all entries of the previous roster. Raises `Unavailable` if some may be missing."""
        keys, rosters = _others(status)
        async with self._peers.ranked(keys) as transport:
            heard, missing = await self._copy(transport, rosters, every=True)
        before = status.seats[-2:][0]
        answered = len(heard & set(rosters[0].places)) + (status.key in before.keys)
        if missing or answered < before.quorum:
            raise Unavailable(
                f"{answered} members of the previous roster listed their entries, expected "
                f"{before.quorum}; {missing} listed entries are not copied yet",
                hint="keep the operators that left running until this host has their entries",
            )

    async def _compare(self, status: Status) -> None:
        """Ask one member for its list. If it lists a missing entry, ask all members."""
        keys, rosters = _others(status)
        if not keys:
            return
        own = {owner: version async for owner, version in listed(self._enclave.ask)}
        async with self._peers.ranked(keys) as transport:
            asked = partial(transport.ask, self._chance.randrange(len(keys)))
            if await _newer(asked, own):
                await self._copy(transport, rosters)

    async def _copy(
        self, others: Transport, rosters: Sequence[Holders] = ONE_MEMBER, *, every: bool = False
    ) -> tuple[set[int], int]:
        """Copy the missing entries that enough members of one of these rosters list.

        Returns the members that gave their lists, and the number of entries that are still missing.
        Without `every`, at most `MOST` entries are fetched. They are chosen at random, so entries
        that this enclave refuses keep no others from being copied.
        """
        own = {owner: version async for owner, version in listed(self._enclave.ask)}
        offers, seconds = defaultdict[XOnlyKey, dict[int, int]](dict), dict[int, float]()

        async def ask_for_list(place: int) -> None:
            with suppress(GrailError):  # the other members have the entries too
                for owner, version in await _newer(partial(others.ask, place), own):
                    offers[owner][place] = version
                seconds[place] = 0.0

        await asyncio.gather(*map(ask_for_list, {p for each in rosters for p in each.places}))
        heard, wanted = set(seconds), []
        for owner, versions in offers.items():
            version, needed = max((roster.vouched(versions), roster.needed) for roster in rosters)
            if version >= 0:
                places = [place for place in versions if versions[place] >= version]
                wanted.append(_Wanted(owner, version, places, needed))
        self._chance.shuffle(wanted)
        settled = 0
        for each in wanted if every else wanted[:MOST]:
            settled += await self._fetch(others, each, seconds)
        if settled:
            log.info("fetched %d entries of the keystore", settled)
        return heard, len(wanted) - settled

    async def _fetch(self, others: Transport, wanted: _Wanted, seconds: dict[int, float]) -> bool:
        """Copy one entry. Returns False if the enclave still needs it.

        `seconds` has the time that each member has taken so far. The quickest member is asked
        first. A member that does not deliver the entry that it listed is removed from `seconds`.
        """
        owner, delivered = wanted.owner, list[tuple[int, Any]]()
        for place in sorted(seconds.keys() & wanted.places, key=seconds.__getitem__):
            began = time.monotonic()
            try:
                raw = (await others.ask(place, Frame(KEYSTORE_GET, bytes(owner)))).unwrap()
                entry = read(Entry, raw, "entry")
            except GrailError:
                entry = None
            seconds[place] += time.monotonic() - began
            if entry is None or entry.owner != owner or entry.version < wanted.version:
                del seconds[place]
                continue
            delivered.append((place, raw))
            if len(delivered) < wanted.needed:
                continue
            # One of these members is honest, and has counted an entry as long as the shortest.
            shortest = min(delivered, key=lambda each: len(encode(each[1])))
            refusal = (await store_copy(self._enclave.ask, shortest[1])).refusal
            # After ReadersFixed and EntryOld, the enclave has another entry of this owner.
            if refusal is None or refusal.rule in ("ReadersFixed", "EntryOld", "Busy"):
                return refusal is None or refusal.rule != "Busy"
            delivered.remove(shortest)
            del seconds[shortest[0]]
        return False


def _others(status: Status) -> tuple[list[XOnlyKey], list[Holders]]:
    """Return the keys of the other members of the last two rosters, and these rosters."""
    seats = status.seats[-2:]
    keys = sorted({key for seat in seats for key in seat.keys} - {status.key})
    return keys, [
        Holders(
            tuple(keys.index(key) for key in seat.keys if key != status.key),
            len(seat.keys) - seat.quorum + 1,
        )
        for seat in seats
    ]


async def _newer(ask: Ask, own: Mapping[XOnlyKey, int]) -> list[tuple[XOnlyKey, int]]:
    """Return the owner and version of a member's entries that are newer than those in `own`."""
    try:
        async with asyncio.timeout(LONGEST):
            return [each async for each in listed(ask) if each[1] > own.get(each[0], -1)]
    except TimeoutError as exc:
        raise Unavailable(f"a member's list of entries took longer than {LONGEST:g} s") from exc


async def listed(ask: Ask) -> AsyncIterator[tuple[XOnlyKey, int]]:
    """Yield the owner and version of each entry of an enclave. Raises `GrailError`."""
    after = NOBODY
    for _ in range(MAX_PAGES):
        page = read(Page, (await ask(Frame(KEYSTORE_LIST, bytes(after)))).unwrap(), "list")
        if not page:
            return
        for owner, version in page:
            if owner <= after:
                raise DecodeError(
                    "entries: the list is not sorted, or begins before the requested key"
                )
            yield owner, version
            after = owner
    raise DecodeError(f"entries: the list has more than {MAX_PAGES} pages")


async def store_copy(ask: Ask, entry: Any) -> Reply:
    """Give an enclave an entry that other operators store, and return its reply."""
    reply = await ask(Frame(KEYSTORE_COPY, entry))
    if reply.refusal is not None and reply.refusal.rule == "FrameInvalid":
        return await ask(Frame(KEYSTORE_PUT, entry))  # the enclave is of an earlier version
    return reply
