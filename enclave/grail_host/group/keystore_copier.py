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
from grail_host.runtime.periodic import ChangeSignal, run_periodically

POLL_SECONDS: Final = 2.0
"""Seconds between two calls of `sync_entries`, which notices a new roster."""

COMPARE_SECONDS: Final = 60.0
"""Seconds between two comparisons with another member, while the roster stays the same."""

MAX_ATTEMPTS: Final = 6
"""Number of attempts to fetch all entries of the previous roster, with exponential back-off. The
routine comparisons continue afterwards."""

LIST_TIMEOUT: Final = 30.0
"""Timeout in seconds for a member's whole list of entries."""

MAX_ENTRIES_PER_SYNC: Final = 200
"""Maximum number of entries that one routine comparison fetches."""

MAX_PAGES: Final = 512
"""Maximum number of pages in a member's list. A full keystore of the smallest entries has fewer."""

LOWEST_KEY: Final = XOnlyKey(bytes(XOnlyKey.SIZE))
"""The lowest possible key. Asking for the entries after this key lists all entries."""

Page = Annotated[tuple[tuple[XOnlyKey, U32], ...], Max(1_000)]
SendFrame = Callable[[Frame], Awaitable[Reply]]

log = logging.getLogger("grail_host")


@dataclass(frozen=True, slots=True)
class EntryHolders:
    """The other members of a roster, by their numbers in a transport.

    An entry is copied if `threshold` of them list it.
    """

    indices: tuple[int, ...]
    threshold: int

    def compute_vouched_version(self, versions: Mapping[int, int]) -> int:
        """Return the highest version that `threshold` members have reached, or else -1."""
        sorted_versions = sorted(
            (versions.get(member, -1) for member in self.indices), reverse=True
        )
        return sorted_versions[self.threshold - 1] if len(sorted_versions) >= self.threshold else -1


@dataclass(frozen=True, slots=True)
class _MissingEntry:
    """A missing entry, the members that list it, and how many of them must deliver it."""

    owner: XOnlyKey
    version: int
    holders: Sequence[int]
    threshold: int


ONE_MEMBER: Final = (EntryHolders((0,), 1),)


class EntryCopier:
    """Copies the entries that an enclave lacks."""

    def __init__(self, enclave: EnclaveClient, peers: Peers) -> None:
        self._enclave = enclave
        self._peers = peers
        self._roster: OutPoint | None = None
        self._tries_left = 0
        """Remaining attempts to inherit the entries of the roster before `_roster`."""
        self._next_sync_at = 0.0
        self._rng = random.SystemRandom()

    async def run(self, changes: ChangeSignal | None = None) -> None:
        """Call `sync_entries` after `changes`, and when a comparison is due, until cancelled."""
        await run_periodically(
            "entries of the keystore",
            self.sync_entries,
            POLL_SECONDS,
            spread=0.5,
            changes=changes,
            has_work=lambda: time.monotonic() >= self._next_sync_at,
        )

    async def sync_entries(self) -> None:
        """Copy missing entries, if the roster is new or a routine comparison is due.

        Raises `Unavailable`, `Refused` or `DecodeError`.
        """
        status = await self._enclave.fetch_status()
        now = time.monotonic()
        if status.roster != self._roster and status.epoch and status.index is not None:
            self._roster = status.roster
            self._tries_left = MAX_ATTEMPTS
            self._next_sync_at = now
        if now < self._next_sync_at:
            return
        if not self._tries_left:
            self._next_sync_at = now + COMPARE_SECONDS * self._rng.uniform(1, 1.5)
            await self._compare_with_random_member(status)
            return
        self._next_sync_at = now + POLL_SECONDS * 2.0 ** (MAX_ATTEMPTS - self._tries_left)
        self._tries_left -= 1
        await self.inherit_entries(status)
        self._tries_left, self._next_sync_at = 0, now + COMPARE_SECONDS
        log.info("copied the keystore's entries of the roster before epoch %d", status.epoch)

    async def inherit_entries(self, status: Status) -> None:
        """Copy all entries of the previous roster. Raises `Unavailable` if some may be missing."""
        keys, rosters = _list_other_members(status)
        async with self._peers.open_transport(keys) as transport:
            responders, missing_count = await self._copy_missing_entries(
                transport, rosters, fetch_all=True
            )
        previous_seat = status.seats[-2:][0]
        answer_count = len(responders & set(rosters[0].indices)) + (
            status.key in previous_seat.keys
        )
        if missing_count or answer_count < previous_seat.quorum:
            raise Unavailable(
                f"{answer_count} members of the previous roster listed their entries, expected "
                f"{previous_seat.quorum}; {missing_count} listed entries are not copied yet",
                hint="keep the outgoing operators running until this host has their entries",
            )

    async def _compare_with_random_member(self, status: Status) -> None:
        """Ask one member for its list. If it lists a missing entry, ask all members."""
        keys, rosters = _list_other_members(status)
        if not keys:
            return
        own_versions = {
            owner: version async for owner, version in iter_entry_versions(self._enclave.ask)
        }
        async with self._peers.open_transport(keys) as transport:
            send_frame = partial(transport.ask, self._rng.randrange(len(keys)))
            if await _list_newer_entries(send_frame, own_versions):
                await self._copy_missing_entries(transport, rosters)

    async def _copy_missing_entries(
        self,
        transport: Transport,
        rosters: Sequence[EntryHolders] = ONE_MEMBER,
        *,
        fetch_all: bool = False,
    ) -> tuple[set[int], int]:
        """Copy the missing entries that enough members of one of these rosters list.

        Returns the members that gave their lists, and the number of entries that are still missing.
        Without `fetch_all`, at most `MAX_ENTRIES_PER_SYNC` entries are fetched. They are chosen at
        random, so entries that this enclave refuses keep no others from being copied.
        """
        own_versions = {
            owner: version async for owner, version in iter_entry_versions(self._enclave.ask)
        }
        offers = defaultdict[XOnlyKey, dict[int, int]](dict)
        seconds = dict[int, float]()

        async def fetch_member_list(member: int) -> None:
            with suppress(GrailError):  # the other members have the entries too
                for owner, version in await _list_newer_entries(
                    partial(transport.ask, member), own_versions
                ):
                    offers[owner][member] = version
                seconds[member] = 0.0

        await asyncio.gather(
            *map(fetch_member_list, {p for roster in rosters for p in roster.indices})
        )
        responders = set(seconds)
        missing_entries = []
        for owner, versions in offers.items():
            version, threshold = max(
                (roster.compute_vouched_version(versions), roster.threshold) for roster in rosters
            )
            if version >= 0:
                holders = [member for member in versions if versions[member] >= version]
                missing_entries.append(_MissingEntry(owner, version, holders, threshold))
        self._rng.shuffle(missing_entries)
        copied_count = 0
        for entry in missing_entries if fetch_all else missing_entries[:MAX_ENTRIES_PER_SYNC]:
            copied_count += await self._copy_entry(transport, entry, seconds)
        if copied_count:
            log.info("fetched %d entries of the keystore", copied_count)
        return responders, len(missing_entries) - copied_count

    async def _copy_entry(
        self, transport: Transport, missing_entry: _MissingEntry, seconds: dict[int, float]
    ) -> bool:
        """Copy one entry. Returns False if the enclave still needs it.

        `seconds` has the time that each member has taken so far. The quickest member is asked
        first. A member that does not deliver the entry that it listed is removed from `seconds`.
        """
        owner = missing_entry.owner
        copies = list[tuple[int, Any]]()
        for member in sorted(seconds.keys() & missing_entry.holders, key=seconds.__getitem__):
            started_at = time.monotonic()
            try:
                raw = (await transport.ask(member, Frame(KEYSTORE_GET, bytes(owner)))).unwrap()
                entry = read(Entry, raw, "entry")
            except GrailError:
                entry = None
            seconds[member] += time.monotonic() - started_at
            if entry is None or entry.owner != owner or entry.version < missing_entry.version:
                del seconds[member]
                continue
            copies.append((member, raw))
            if len(copies) < missing_entry.threshold:
                continue
            # One of these members is honest, and has counted an entry as long as the shortest.
            shortest = min(copies, key=lambda copy: len(encode(copy[1])))
            rejection = (await store_entry_copy(self._enclave.ask, shortest[1])).refusal
            # After ReadersFixed and EntryOld, the enclave has another entry of this owner.
            if rejection is None or rejection.rule in ("ReadersFixed", "EntryOld", "Busy"):
                return rejection is None or rejection.rule != "Busy"
            copies.remove(shortest)
            del seconds[shortest[0]]
        return False


def _list_other_members(status: Status) -> tuple[list[XOnlyKey], list[EntryHolders]]:
    """Return the keys of the other members of the last two rosters, and these rosters."""
    seats = status.seats[-2:]
    keys = sorted({key for seat in seats for key in seat.keys} - {status.key})
    return keys, [
        EntryHolders(
            tuple(keys.index(key) for key in seat.keys if key != status.key),
            len(seat.keys) - seat.quorum + 1,
        )
        for seat in seats
    ]


async def _list_newer_entries(
    send_frame: SendFrame, own_versions: Mapping[XOnlyKey, int]
) -> list[tuple[XOnlyKey, int]]:
    """Return the owner and version of a member's entries that are newer than `own_versions`."""
    try:
        async with asyncio.timeout(LIST_TIMEOUT):
            return [
                entry
                async for entry in iter_entry_versions(send_frame)
                if entry[1] > own_versions.get(entry[0], -1)
            ]
    except TimeoutError as exc:
        raise Unavailable(
            f"a member's list of entries took longer than {LIST_TIMEOUT:g} s"
        ) from exc


async def iter_entry_versions(send_frame: SendFrame) -> AsyncIterator[tuple[XOnlyKey, int]]:
    """Yield the owner and version of each entry of an enclave. Raises `GrailError`."""
    cursor = LOWEST_KEY
    for _ in range(MAX_PAGES):
        page = read(Page, (await send_frame(Frame(KEYSTORE_LIST, bytes(cursor)))).unwrap(), "list")
        if not page:
            return
        for owner, version in page:
            if owner <= cursor:
                raise DecodeError(
                    "entries: the list is not sorted, or begins before the requested key"
                )
            yield owner, version
            cursor = owner
    raise DecodeError(f"entries: the list has more than {MAX_PAGES} pages")


async def store_entry_copy(send_frame: SendFrame, entry: Any) -> Reply:
    """Give an enclave an entry that other operators store, and return its reply."""
    reply = await send_frame(Frame(KEYSTORE_COPY, entry))
    if reply.refusal is not None and reply.refusal.rule == "FrameInvalid":
        return await send_frame(Frame(KEYSTORE_PUT, entry))  # the enclave is of an earlier version
    return reply
