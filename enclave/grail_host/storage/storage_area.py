"""A folder of limited size that refuses new files when it is full.

A file is *kept* or *waiting*. The room never deletes a kept file by itself. Waiting files belong to
unconfirmed transactions: they share a part of the room, and the oldest makes way for a new one.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import threading
import time
from collections.abc import Iterator
from enum import Enum, auto
from pathlib import Path

from grail.errors import Refused
from grail.protocol.requests.apps import FULL, on_disk
from grail.storage.private_files import ensure_private_folder, make_unwritable_error, write_private

DISK_RESERVE = 500_000_000
"""Bytes of the disk that uploads leave free, for the enclave's sealed store and the journal. On a
small disk, the reserve is a quarter."""

URGENT_SHARE = 5
"""Bundles that a signing request needs may use the disk's reserve divided by this number."""

RESERVED_SECONDS = 3_600.0
"""Seconds for which a room holds space for a file that is still to be uploaded."""

_NAME = re.compile("[0-9a-f]{64}")


class StorageClaim(Enum):
    """Why a file is stored. That decides how much of the area and of the disk it may use."""

    WAITING = auto()
    """An unconfirmed transaction names it."""
    CONFIRMED = auto()
    """A confirmed transaction names it."""
    URGENT = auto()
    """A signing request needs it, so it may use the reserve."""
    OWED = auto()
    """The host has taken it on already, so no limit applies."""


class BlobFolder:
    """Files with names of 32 bytes, read on demand. Without a `folder`, they are in memory."""

    def __init__(self, folder: Path | None) -> None:
        self._folder = folder and ensure_private_folder(folder)
        self._memory: dict[bytes, bytes] = {}

    def __iter__(self) -> Iterator[bytes]:
        if self._folder is None:
            yield from list(self._memory)
            return
        with os.scandir(self._folder) as entries:
            yield from (
                bytes.fromhex(entry.name) for entry in entries if _NAME.fullmatch(entry.name)
            )

    def size(self, name: bytes) -> int | None:
        """Return a file's number of bytes, or None if it is missing."""
        if self._folder is None:
            return None if (raw := self._memory.get(name)) is None else len(raw)
        with contextlib.suppress(OSError):
            return os.stat(f"{self._folder}/{name.hex()}").st_size  # noqa: PTH116 -- twice as fast
        return None

    def read(self, name: bytes, offset: int = 0, length: int | None = None) -> bytes | None:
        """Return a file or a part of it, or None if it is missing."""
        if self._folder is None:
            raw = self._memory.get(name)
            return raw and raw[offset : None if length is None else offset + length]
        with contextlib.suppress(OSError), (self._folder / name.hex()).open("rb") as file:
            file.seek(offset)
            return file.read(length)
        return None

    def write(self, name: bytes, raw: bytes) -> None:
        """Write a file that survives a loss of power. Raises `Unavailable`."""
        if self._folder is None:
            self._memory[name] = raw
        else:
            write_private(self._folder / name.hex(), raw, lasting=True)

    def link_or_copy(self, name: bytes, source: BlobFolder) -> None:
        """Add a file of another folder, if possible without a copy. Raises `Unavailable`."""
        if self._folder is not None and source._folder is not None:
            with contextlib.suppress(OSError):
                os.link(source._folder / name.hex(), self._folder / name.hex())
                return
        if (raw := source.read(name)) is not None:
            self.write(name, raw)

    def remove(self, name: bytes) -> None:
        """Delete a file, if it exists. Raises `Unavailable`."""
        self._memory.pop(name, None)
        if self._folder is not None:
            try:
                (self._folder / name.hex()).unlink(missing_ok=True)
            except OSError as exc:
                raise make_unwritable_error(self._folder, exc) from exc


class StorageArea:
    """The files of one `kind`, within `capacity` bytes. Threads may share it.

    `share` is the number of bytes for all waiting files, and as many for all reservations.
    `reserve_space` is the number of bytes that only urgent files may use.
    """

    def __init__(
        self, kind: str, folder: Path | None, capacity: int, share: int, reserve: int = 0
    ) -> None:
        self.kind = kind
        self.folder = folder
        self.capacity = capacity
        self.share = share
        self._reserve = reserve
        self._permanent = BlobFolder(folder)
        self._waiting = BlobFolder(folder and folder / "waiting")
        self._waiting_sizes = {
            name: on_disk(self._waiting.size(name) or 0) for name in self._waiting
        }
        self._reserved: dict[bytes, tuple[int, float]] = {}
        self._lock = threading.RLock()
        self.used_bytes = sum(self._waiting_sizes.values())
        self.used_bytes += sum(on_disk(self._permanent.size(name) or 0) for name in self._permanent)

    def __iter__(self) -> Iterator[bytes]:
        yield from self._permanent
        yield from self._waiting

    def __contains__(self, name: bytes) -> bool:
        return self.get_size(name) is not None

    def is_permanent(self, name: bytes) -> bool:
        """Whether the area has this file, and will not evict it."""
        return self._permanent.size(name) is not None

    def get_size(self, name: bytes) -> int | None:
        """Return a file's number of bytes, or None if it is missing."""
        return self._waiting.size(name) or self._permanent.size(name)

    def read(self, name: bytes, offset: int = 0, length: int | None = None) -> bytes | None:
        """Return a file or a part of it, unchecked, or None if it is missing."""
        # First, since `make_permanent` may move it meanwhile.
        raw = self._waiting.read(name, offset, length)
        return self._permanent.read(name, offset, length) if raw is None else raw

    def get_free_bytes(
        self, claim: StorageClaim = StorageClaim.CONFIRMED, name: bytes = b""
    ) -> int:
        """Return how many bytes a new file may take, with what is reserved for this `name`."""
        free_capacity = self.capacity - self.used_bytes
        free_disk = self.get_free_disk_bytes(claim)
        if claim is StorageClaim.URGENT:
            return max(0, min(free_capacity, free_disk))
        reserved_for_others = sum(
            size
            for other_name, size in self._get_active_reservations().items()
            if other_name != name
        )
        return max(0, min(free_capacity - self._reserve, free_disk) - reserved_for_others)

    def get_free_disk_bytes(self, claim: StorageClaim = StorageClaim.CONFIRMED) -> int:
        """Return the free bytes of the disk beyond its reserve. This may be negative."""
        if self.folder is None:
            return self.capacity
        with contextlib.suppress(OSError):
            disk = shutil.disk_usage(self.folder)
            reserve = min(DISK_RESERVE, disk.total // 4)
            return (
                disk.free
                - reserve
                + (reserve // URGENT_SHARE if claim is StorageClaim.URGENT else 0)
            )
        return 0

    def check_capacity(self, size: int, claim: StorageClaim, name: bytes = b"") -> None:
        """Raise `Refused` StorageFull unless a file of this size fits."""
        if claim is not StorageClaim.OWED and on_disk(size) > (
            free_bytes := self.get_free_bytes(claim, name)
        ):
            raise Refused(
                FULL,
                f"this host has {free_bytes:,} bytes left for apps' {self.kind}, and needs "
                f"{on_disk(size):,}",
                hint=f"its operator can raise `app_{self.kind}_megabytes`, or free disk space",
            )

    def would_evict(self, size: int) -> bool:
        """Whether a new waiting file of this size would push out another."""
        sizes = list(self._waiting_sizes.values())
        return bool(sizes) and sum(sizes) + on_disk(size) > self.share

    def reserve_space(self, name: bytes, max_bytes: int) -> None:
        """Reserve up to `max_bytes` for a missing file, within the capacity and the share."""
        with self._lock:
            reservations = self._get_active_reservations()
            self._reserved = {other_name: self._reserved[other_name] for other_name in reservations}
            size = min(
                on_disk(max_bytes), self.get_free_bytes(), self.share - sum(reservations.values())
            )
            if size > 0 and name not in reservations and name not in self:
                self._reserved[name] = size, time.monotonic() + RESERVED_SECONDS

    def _get_active_reservations(self) -> dict[bytes, int]:
        now = time.monotonic()
        return {
            name: size
            for name, (size, expires_at) in self._reserved.copy().items()
            if now < expires_at
        }

    def put(self, name: bytes, raw: bytes, claim: StorageClaim) -> None:
        """Store a file. Raises `Refused` StorageFull, and `Unavailable` if the write fails."""
        with self._lock:
            if name in self:
                if claim is not StorageClaim.WAITING:
                    self.make_permanent(name)
                return
            self.check_capacity(len(raw), claim, name)
            if claim is StorageClaim.WAITING:
                while self.would_evict(len(raw)):
                    self._drop_waiting(next(iter(self._waiting_sizes)))
                self._waiting.write(name, raw)
                self._waiting_sizes[name] = on_disk(len(raw))
            else:
                self._permanent.write(name, raw)
            self.used_bytes += on_disk(len(raw))
            self._reserved.pop(name, None)

    def make_permanent(self, name: bytes) -> None:
        """Make a waiting file permanent. It is counted already, so this needs no free space."""
        if name in self._waiting_sizes:
            with self._lock:
                self.import_file(name, self._waiting)
                self._drop_waiting(name)

    def import_file(self, name: bytes, source: BlobFolder) -> None:
        """Keep a file of another folder, even if the area is full. Raises `Unavailable`."""
        with self._lock:
            if not self.is_permanent(name):
                self._permanent.link_or_copy(name, source)
                self.used_bytes += on_disk(self._permanent.size(name) or 0)

    def remove(self, name: bytes) -> None:
        """Delete a file that is damaged, or that the operator has named."""
        with self._lock:
            self._drop_waiting(name)
            size = self._permanent.size(name) or 0
            self._permanent.remove(name)
            self.used_bytes -= on_disk(size)

    def _drop_waiting(self, name: bytes) -> None:
        self._waiting.remove(name)
        self.used_bytes -= self._waiting_sizes.pop(name, 0)
