"""Fetches the files of confirmed apps that this host lacks, from present and previous members.

Each file is checked by its hash, so one member that has it is enough. Anybody can name a file on
the chain that nobody has. So a new member has taken over once it has each file, or a quorum of the
previous roster has denied having it. Such a quorum includes one of any n - q + 1 hosts.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import cast

from grail.errors import GrailError, Incorrect, InvalidInput, Refused, Unavailable
from grail.protocol.charms.bundle import Bundle, vk_of
from grail.protocol.requests import apps
from grail.protocol.requests.frames import Status
from grail.quorum import files
from grail.quorum.transport import HostTransport
from grail.storage.hashed_files import HashedFiles
from grail.storage.private_files import read_private, write_private
from grail_host.chain.confirmed_apps import ConfirmedApps
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.peers import Peers
from grail_host.runtime.periodic import run_periodically
from grail_host.storage.app_store import AppStore
from grail_host.storage.file_store import keep_key
from grail_host.storage.room import Claim, Room

PAUSE = 2.0
"""Seconds between two calls of `look`."""

FIRST_WAIT, LONGEST_WAIT = 10.0, 3_600.0
"""Seconds before a missing file is asked for. Its wallet is usually still uploading it. Each miss
makes the wait four times as long."""

LONGEST_RETRY = 30.0
"""Maximum number of seconds between two attempts to take over from the previous roster."""

ANSWER_SECONDS = 10.0

MOST = 50
"""Maximum number of transactions whose apps one routine `look` asks for."""

log = logging.getLogger("grail_host")


class AppCopier:
    """Completes a store. `epoch` is the newest roster for which this host has taken over."""

    def __init__(
        self, store: AppStore, chain: ConfirmedApps, enclave: EnclaveClient, peers: Peers
    ) -> None:
        self._store, self.chain, self._enclave, self._peers = store, chain, enclave, peers
        self._file = store.folder and store.folder / "epoch"
        text = (self._file and read_private(self._file)) or b""
        self.epoch = int(text) if text.isdigit() else 0
        self.trouble = ""
        """Why the host has not taken over yet."""
        self.missing: set[bytes] = set()
        """The vks of confirmed bundles that no member has delivered. Wallets may have them."""
        self._waits: dict[bytes, tuple[float, float]] = {}
        self._denied: set[tuple[int, bytes]] = set()
        self._retry = PAUSE

    async def run(self) -> None:
        """Call `look` at intervals until cancelled. Errors are logged."""
        await run_periodically("stored apps", self.look, PAUSE, spread=0.5)

    async def look(self) -> float | None:
        """Read new blocks, and fetch what is due. Returns a longer pause if a handover is stuck."""
        await self.chain.follow()
        status, now = await self._enclave.status(), time.monotonic()
        first = now + FIRST_WAIT, FIRST_WAIT
        self._waits = {name: self._waits.get(name, first) for name in self._store.wanted}
        due = sorted((wait, name) for name, (at, wait) in self._waits.items() if at <= now)[:MOST]
        for wait, name in due:
            self._waits[name] = now + (longer := min(4 * wait, LONGEST_WAIT)), longer
        if status.seats and due:
            await self._copy(status, [name for _, name in due], Claim.CONFIRMED)
        if not status.epoch or status.index is None or status.epoch == self.epoch:
            return None
        try:
            await self.inherit(status)
        except Unavailable as exc:
            if str(exc) != self.trouble:
                log.warning("%s", exc)
            self.trouble, self._retry = str(exc), min(1.5 * self._retry, LONGEST_RETRY)
            return self._retry
        return None

    async def inherit(self, status: Status) -> None:
        """Copy all apps of the previous roster. Raises `Unavailable` if some may be missing."""
        await self.chain.follow()
        epoch = status.seats[-1].epoch
        names = [name for name in self._store.wanted if (epoch, name) not in self._denied]
        faults = await self._copy(status, names, Claim.URGENT)
        self._denied |= {(epoch, name) for name in names if name not in faults}
        if faults:
            raise Unavailable(
                f"the apps of the roster before epoch {epoch} are not all copied: "
                f"{min(faults.values())}",
                hint="keep the operators that left running until this host has their apps",
            )
        if self._file is not None:
            write_private(self._file, str(epoch).encode())
        self.epoch, self.trouble, self._denied, self._retry = epoch, "", set(), PAUSE
        log.info("has the apps of the roster before epoch %d", epoch)

    async def _copy(self, status: Status, names: Sequence[bytes], claim: Claim) -> dict[bytes, str]:
        """Fetch the files of these entries of `wanted`. Returns why some may still be had."""
        before, faults = status.seats[-2:][0], dict[bytes, str]()
        keys = sorted({key for seat in status.seats[-2:] for key in seat.keys} - {status.key})
        previous = {at for at, key in enumerate(keys) if key in before.keys}
        denials = before.quorum - (status.key in before.keys)
        async with self._peers.ranked(keys) as hosts:
            members = _Members(self._store, cast(HostTransport, hosts), previous, denials, claim)
            members.seconds = dict.fromkeys(range(len(keys)), 0.0)
            for name in names:
                if fault := await self._complete(name, members):
                    faults[name] = fault
        return faults

    async def _complete(self, entry: bytes, members: _Members) -> str:
        store, tried, fault = self._store, set[tuple[Room, bytes]](), ""
        named = store.wanted_vks(entry)

        def lacking() -> list[tuple[bytes, Room, bytes]]:
            return [(vk, *file) for vk in store.confirm_family(named) for file in store.lacks(vk)]

        while left := await asyncio.to_thread(lacking):
            if not (untried := [each for each in left if each[1:] not in tried]):
                break
            for vk, room, name in untried:
                tried.add((room, name))
                try:
                    await members.fetch(vk, room, name)
                except (Refused, Unavailable) as exc:
                    fault = str(exc)
                if room is store.bundles and vk in room:
                    break  # it names further files, and may have filled the family
        else:
            store.wanted.remove(entry)
        self.missing -= {*named}
        self.missing |= {vk for vk in named if vk not in store.bundles}
        return fault


@dataclass
class _Members:
    """The other members during one attempt. The quickest is asked first, a faulty one not again."""

    store: AppStore
    hosts: HostTransport
    previous: set[int]
    denials: int
    claim: Claim
    seconds: dict[int, float] = field(default_factory=dict)
    _full: dict[Room, Refused] = field(default_factory=dict)

    async def fetch(self, vk: bytes, room: Room, name: bytes) -> None:
        """Store a file, unless enough members deny having it. Raises `Refused` or `Unavailable`."""
        if room in self._full:  # further downloads would be wasted
            raise self._full[room]
        denied = 0
        for host in sorted(self.seconds, key=self.seconds.__getitem__):
            begun, seconds = time.monotonic(), self.seconds.pop(host)
            try:
                raw = await self._download(host, room, name)
            except (GrailError, TimeoutError):
                continue
            self.seconds[host] = seconds + time.monotonic() - begun
            if raw is None:
                denied += host in self.previous
                continue
            try:
                return await self._store(vk, room, name, raw)
            except Refused as exc:
                self._full[room] = exc
                raise
            except (InvalidInput, Incorrect):
                if room is not self.store.descriptions:
                    return None  # the chain names junk: the file has the right hash
            del self.seconds[host]
        if denied < self.denials:
            raise Unavailable(
                f"{denied} other members of that roster have answered, expected {self.denials}"
            )
        return None

    async def _download(self, host: int, room: Room, name: bytes) -> bytes | None:
        async with asyncio.timeout(ANSWER_SECONDS):
            if room is not self.store.keys:
                part: apps.Part = "bundle" if room is self.store.bundles else "description"
                raw = apps.read_answer(await self.hosts.post(host, apps.ASK, apps.ask(name, part)))
                if raw is not None and part == "bundle" and vk_of(raw) != name:
                    raise Incorrect("the member sends another bundle")
                return raw
            if not await files.has_file(name, self.hosts, host):
                return None
        return await files.download_file(name, self.hosts, cache=HashedFiles())

    async def _store(self, vk: bytes, room: Room, name: bytes, raw: bytes) -> None:
        if room is self.store.bundles:
            await asyncio.to_thread(lambda: self.store.put(Bundle.parse(raw), self.claim))
        elif room is self.store.descriptions:
            await asyncio.to_thread(self.store.keep, vk, raw)
        else:
            await asyncio.to_thread(keep_key, self.store, vk, name, raw)
