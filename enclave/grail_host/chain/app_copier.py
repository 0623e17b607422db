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
from grail_host.runtime.periodic import ChangeSignal, run_periodically
from grail_host.storage.app_store import AppStore
from grail_host.storage.file_store import store_proving_key
from grail_host.storage.storage_area import StorageArea, StorageClaim

POLL_SECONDS = 2.0
"""Seconds between two calls of `fetch_missing_files`."""

FIRST_WAIT, LONGEST_WAIT = 10.0, 3_600.0
"""Seconds before a missing file is asked for. Its wallet is usually still uploading it. Each miss
makes the wait four times as long."""

LONGEST_RETRY = 30.0
"""Maximum number of seconds between two attempts to take over from the previous roster."""

ANSWER_SECONDS = 10.0

MAX_ENTRIES_PER_POLL = 50
"""Maximum number of transactions whose apps one routine `fetch_missing_files` asks for."""

log = logging.getLogger("grail_host")


class AppCopier:
    """Fetches a store's missing files. `epoch` is the last roster that has inherited all apps."""

    def __init__(
        self, store: AppStore, chain: ConfirmedApps, enclave: EnclaveClient, peers: Peers
    ) -> None:
        self._store = store
        self.chain = chain
        self._enclave = enclave
        self._peers = peers
        self._epoch_file = store.folder and store.folder / "epoch"
        text = (self._epoch_file and read_private(self._epoch_file)) or b""
        self.epoch = int(text) if text.isdigit() else 0
        self.last_error = ""
        """Why the host has not taken over yet."""
        self.missing: set[bytes] = set()
        """The vks of confirmed bundles that no member has delivered. Wallets may have them."""
        self._backoffs: dict[bytes, tuple[float, float]] = {}
        self._denied: set[tuple[int, bytes]] = set()
        self._retry_seconds = POLL_SECONDS

    async def run(self, changes: ChangeSignal | None = None) -> None:
        """Call `fetch_missing_files` after `changes`, and while files are due, until cancelled."""
        await run_periodically(
            "stored apps",
            self.fetch_missing_files,
            POLL_SECONDS,
            spread=0.5,
            changes=changes,
            has_work=self._has_work,
        )

    def _has_work(self) -> bool:
        now = time.monotonic()
        try:
            return bool(self.last_error) or any(
                name not in self._backoffs or self._backoffs[name][0] <= now
                for name in self._store.wanted
            )
        except OSError:
            return True  # the poll logs the error

    async def fetch_missing_files(self) -> float | None:
        """Read new blocks, and fetch what is due. Returns a longer pause if a handover is stuck."""
        await self.chain.scan_new_blocks()
        status = await self._enclave.fetch_status()
        now = time.monotonic()
        first_backoff = now + FIRST_WAIT, FIRST_WAIT
        self._backoffs = {
            name: self._backoffs.get(name, first_backoff) for name in self._store.wanted
        }
        due_entries = sorted(
            (wait, name) for name, (retry_at, wait) in self._backoffs.items() if retry_at <= now
        )[:MAX_ENTRIES_PER_POLL]
        for wait, name in due_entries:
            self._backoffs[name] = now + (next_wait := min(4 * wait, LONGEST_WAIT)), next_wait
        if status.seats and due_entries:
            await self._fetch_entries(
                status, [name for _, name in due_entries], StorageClaim.CONFIRMED
            )
        if not status.epoch or status.index is None or status.epoch == self.epoch:
            return None
        try:
            await self.inherit_apps(status)
        except Unavailable as exc:
            if str(exc) != self.last_error:
                log.warning("%s", exc)
            self.last_error, self._retry_seconds = (
                str(exc),
                min(1.5 * self._retry_seconds, LONGEST_RETRY),
            )
            return self._retry_seconds
        return None

    async def inherit_apps(self, status: Status) -> None:
        """Copy all apps of the previous roster. Raises `Unavailable` if some may be missing."""
        await self.chain.scan_new_blocks()
        epoch = status.seats[-1].epoch
        names = [name for name in self._store.wanted if (epoch, name) not in self._denied]
        errors = await self._fetch_entries(status, names, StorageClaim.URGENT)
        self._denied |= {(epoch, name) for name in names if name not in errors}
        if errors:
            raise Unavailable(
                f"the apps of the roster before epoch {epoch} are not all copied: "
                f"{min(errors.values())}",
                hint="keep the outgoing operators running until this host has their apps",
            )
        if self._epoch_file is not None:
            write_private(self._epoch_file, str(epoch).encode())
        self.epoch, self.last_error, self._denied, self._retry_seconds = (
            epoch,
            "",
            set(),
            POLL_SECONDS,
        )
        log.info("copied the apps of the roster before epoch %d", epoch)

    async def _fetch_entries(
        self, status: Status, names: Sequence[bytes], claim: StorageClaim
    ) -> dict[bytes, str]:
        """Fetch the files of these wanted entries. Returns the errors of those worth a retry."""
        previous_seat = status.seats[-2:][0]
        errors = dict[bytes, str]()
        keys = sorted({key for seat in status.seats[-2:] for key in seat.keys} - {status.key})
        previous_members = {index for index, key in enumerate(keys) if key in previous_seat.keys}
        required_denials = previous_seat.quorum - (status.key in previous_seat.keys)
        async with self._peers.open_transport(keys) as hosts:
            members = _MemberDownloader(
                self._store, cast(HostTransport, hosts), previous_members, required_denials, claim
            )
            members.seconds_by_host = dict.fromkeys(range(len(keys)), 0.0)
            for name in names:
                if error := await self._fetch_entry_files(name, members):
                    errors[name] = error
        return errors

    async def _fetch_entry_files(self, entry: bytes, members: _MemberDownloader) -> str:
        store = self._store
        tried = set[tuple[StorageArea, bytes]]()
        error = ""
        vks = store.read_wanted_vks(entry)

        def list_missing_files() -> list[tuple[bytes, StorageArea, bytes]]:
            return [
                (vk, *file)
                for vk in store.confirm_family(vks)
                for file in store.list_missing_files(vk)
            ]

        while missing_files := await asyncio.to_thread(list_missing_files):
            if not (
                untried := [
                    missing_file for missing_file in missing_files if missing_file[1:] not in tried
                ]
            ):
                break
            for vk, area, name in untried:
                tried.add((area, name))
                try:
                    await members.fetch_file(vk, area, name)
                except (Refused, Unavailable) as exc:
                    error = str(exc)
                if area is store.bundles and vk in area:
                    break  # it names further files, and may have filled the family
        else:
            store.wanted.remove(entry)
        self.missing -= {*vks}
        self.missing |= {vk for vk in vks if vk not in store.bundles}
        return error


@dataclass
class _MemberDownloader:
    """Downloads files from other members, fastest first. A member that fails is dropped."""

    store: AppStore
    hosts: HostTransport
    previous_members: set[int]
    required_denials: int
    claim: StorageClaim
    seconds_by_host: dict[int, float] = field(default_factory=dict)
    _quota_errors: dict[StorageArea, Refused] = field(default_factory=dict)

    async def fetch_file(self, vk: bytes, area: StorageArea, name: bytes) -> None:
        """Store a file, unless enough members deny having it. Raises `Refused` or `Unavailable`."""
        if area in self._quota_errors:  # further downloads would be wasted
            raise self._quota_errors[area]
        denials = 0
        for host in sorted(self.seconds_by_host, key=self.seconds_by_host.__getitem__):
            started_at = time.monotonic()
            seconds = self.seconds_by_host.pop(host)
            try:
                raw = await self._download_file(host, area, name)
            except (GrailError, TimeoutError):
                continue
            self.seconds_by_host[host] = seconds + time.monotonic() - started_at
            if raw is None:
                denials += host in self.previous_members
                continue
            try:
                return await self._store_file(vk, area, name, raw)
            except Refused as exc:
                self._quota_errors[area] = exc
                raise
            except (InvalidInput, Incorrect):
                if area is not self.store.descriptions:
                    return None  # the chain names junk: the file has the right hash
            del self.seconds_by_host[host]
        if denials < self.required_denials:
            raise Unavailable(
                f"{denials} other members of that roster have answered, "
                f"expected {self.required_denials}"
            )
        return None

    async def _download_file(self, host: int, area: StorageArea, name: bytes) -> bytes | None:
        async with asyncio.timeout(ANSWER_SECONDS):
            if area is not self.store.keys:
                part: apps.Part = "bundle" if area is self.store.bundles else "description"
                raw = apps.read_answer(await self.hosts.post(host, apps.ASK, apps.ask(name, part)))
                if raw is not None and part == "bundle" and vk_of(raw) != name:
                    raise Incorrect("the member sent a different bundle than requested")
                return raw
            if not await files.has_file(name, self.hosts, host):
                return None
        return await files.download_file(name, self.hosts, cache=HashedFiles())

    async def _store_file(self, vk: bytes, area: StorageArea, name: bytes, raw: bytes) -> None:
        if area is self.store.bundles:
            await asyncio.to_thread(lambda: self.store.put_bundle(Bundle.parse(raw), self.claim))
        elif area is self.store.descriptions:
            await asyncio.to_thread(self.store.put_description, vk, raw)
        else:
            await asyncio.to_thread(store_proving_key, self.store, vk, name, raw)
