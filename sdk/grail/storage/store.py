"""Stores a user's files for a network: keys, names of tokens, terms of deposits, pending requests.

All files are small. They are on the disk, or in memory if the network runs in this process. The
name of a file may contain one folder, as in `wallets/alice.json`. The store does not check names,
so its callers have to check the names that users type.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol, Self

from grail.storage import file_locks
from grail.storage.private_files import (
    HALF,
    create_private,
    ensure_private_folder,
    make_unwritable_error,
    read_private,
    sweep,
    unreadable,
    write_private,
)
from grail.storage.this_system import system

WALLETS = "wallets"
"""The folder of the wallets' keys, and of other files that belong to one wallet."""

UNFINISHED = "unfinished"
"""The folder of requests that are not finished, and that operators may have voted for."""

SENT = "sent"
"""The folder of published transactions."""

ONCE = "once"
"""The folder of payments for which the user gave an idempotency key (`once=`)."""

ASKED = "asked"
"""The folder of the operators' answers to the latest requests."""

APPS = "apps"
"""The folder of bundles and descriptions of apps."""

FOLDERS = (WALLETS, UNFINISHED, SENT, ONCE, ASKED, APPS)
"""The folders that every store has. If one is gone, files are lost, so that is an error."""

CLAIMS = "claims.json"
"""The file with the coins that running calls have reserved."""

FAILED_CALLS = "failed-calls.json"
"""The file with the reasons why the web UI's latest calls have failed."""

BLOCK_TIME_FILE = "block-time"
"""The file in a devnet's folder with the seconds between its blocks, if it mines by itself."""

FAUCET = "faucet.json"
"""The file with the key to which a devnet mines its coins."""

SHARED_LINK = "shared-link.json"
"""The file with the port and the secret join code of a shared web UI."""


class Store(Protocol):
    """Small private files by name. All methods raise `InvalidInput` if a file cannot be read."""

    def read(self, name: str, *, secret: bool = False) -> bytes | None:
        """The bytes of a file, or None if the file does not exist.

        Set `secret` for keys. The file is then refused if this machine's other users can read it.
        """

    def write(self, name: str, data: bytes, *, lasting: bool = False) -> None:
        """Write a file completely or not at all.

        With `lasting`, the file also survives a loss of power. Raises `Unavailable` if it cannot be
        written.
        """

    def create(self, name: str, data: bytes) -> None:
        """Write a new file that survives a loss of power. Raises `FileExistsError`."""

    def remove(self, name: str) -> None:
        """Delete a file if it exists."""

    def list_names(self, folder: str) -> list[str]:
        """The names of the files in a folder, sorted and without the folder's name."""

    def hold_lock(self) -> AbstractContextManager[object]:
        """Lock the store against other programs, while files are read, changed and written.

        Hold the lock only briefly. It cannot be taken again inside the `with` block.
        """

    def format_path(self, name: str) -> str:
        """The location of a file, for error messages."""


class DiskStore:
    """Files in a folder of the user. Several programs may use them at the same time.

    Use `open` for the store of a network: the constructor does not create or check any folder.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    @classmethod
    def open(cls, folder: Path) -> Self:
        """Open the store of a network. Creates its folders, or checks them if they exist.

        Raises `InvalidInput` if other users can enter a folder, and `Unavailable` if a folder
        cannot be created.
        """
        sweep(folder)
        for name in FOLDERS:
            ensure_private_folder(folder / name)
        return cls(folder)

    def read(self, name: str, *, secret: bool = False) -> bytes | None:
        """Return the bytes of a file on disk, or None if it does not exist.

        With `secret`, the file is refused if this machine's other users can read it.
        """
        return read_private(self._folder / name, secret=secret)

    def write(self, name: str, data: bytes, *, lasting: bool = False) -> None:
        """Write a private file atomically. With `lasting`, it also survives a loss of power.

        Like `MemoryStore`, this creates a new folder in the file's name. Raises `Unavailable` if
        the file cannot be written.
        """
        folder, slash, _ = name.partition("/")
        if slash and folder not in FOLDERS:
            with contextlib.suppress(OSError):  # it exists, or the write names the cause
                (self._folder / folder).mkdir(mode=0o700)
        write_private(self._folder / name, data, lasting=lasting)

    def create(self, name: str, data: bytes) -> None:
        """Write a new private file that survives a loss of power. Raises `FileExistsError`."""
        create_private(self._folder / name, data)

    def remove(self, name: str) -> None:
        """Delete a file from the disk if it exists."""
        path = self._folder / name
        try:
            system.retry_while_busy(lambda: path.unlink(missing_ok=True))
        except OSError as exc:
            raise make_unwritable_error(path, exc) from exc

    def list_names(self, folder: str) -> list[str]:
        """Return the sorted names of the files in a folder on disk.

        Temporary files and the lock file of Windows are left out.
        """
        path = self._folder / folder
        try:
            names = (file.name for file in path.iterdir())
            return sorted(name for name in names if name != ".lock" and not HALF.fullmatch(name))
        except OSError as exc:
            raise unreadable(path, exc) from exc

    @contextlib.contextmanager
    def hold_lock(self) -> Iterator[None]:
        """Hold a file lock that excludes other programs from the store. It is not reentrant."""
        # The lock is on a subfolder, because the process that runs a devnet holds a lock on the
        # network's folder all the time.
        folder = self._folder / WALLETS
        try:
            handle = system.open_folder_lock(folder)
        except OSError as exc:
            raise make_unwritable_error(folder, exc) from exc
        try:
            file_locks.lock_file(handle)
            with file_locks.unlock_on_exit(handle):
                yield
        finally:
            os.close(handle)

    def format_path(self, name: str) -> str:
        """Return a file's path on disk, for error messages."""
        return str(self._folder / name)


class MemoryStore:
    """Files in the memory of this process. Several threads may use them."""

    def __init__(self) -> None:
        self._folders: dict[str, dict[str, bytes]] = {}
        self._lock = threading.RLock()

    def copy(self) -> MemoryStore:
        """A new store with the same files."""
        clone = MemoryStore()
        clone.restore(self)
        return clone

    def write_to(self, target: Store) -> None:
        """Write all files into another store."""
        with self._lock:
            for folder, files in self._folders.items():
                for name, data in files.items():
                    target.write(f"{folder}/{name}" if folder else name, data)

    def restore(self, copy: MemoryStore) -> None:
        """Replace all files by the files of another store."""
        with copy._lock:
            folders = {folder: dict(files) for folder, files in copy._folders.items()}
        with self._lock:
            self._folders = folders

    def read(self, name: str, *, secret: bool = False) -> bytes | None:  # noqa: ARG002
        """Return the bytes of a file in memory, or None if it does not exist.

        `secret` is ignored, because other users cannot read these files.
        """
        with self._lock:
            files, file = self._locate_file(name)
            return files.get(file)

    def write(self, name: str, data: bytes, *, lasting: bool = False) -> None:  # noqa: ARG002
        """Store a file in memory. Even with `lasting`, it is lost when the process ends."""
        with self._lock:
            files, file = self._locate_file(name)
            files[file] = data

    def create(self, name: str, data: bytes) -> None:
        """Store a new file in memory. Raises `FileExistsError`."""
        with self._lock:
            if self.read(name) is not None:
                raise FileExistsError(name)
            self.write(name, data)

    def remove(self, name: str) -> None:
        """Delete a file from memory if it exists."""
        with self._lock:
            files, file = self._locate_file(name)
            files.pop(file, None)

    def list_names(self, folder: str) -> list[str]:
        """Return the sorted names of the files in a folder in memory."""
        with self._lock:
            return sorted(self._folders.get(folder, ()))

    def _locate_file(self, name: str) -> tuple[dict[str, bytes], str]:
        folder, _, file = name.rpartition("/")
        return self._folders.setdefault(folder, {}), file

    def hold_lock(self) -> AbstractContextManager[object]:
        """Return the store's lock, which excludes the other threads of this process."""
        return self._lock

    def format_path(self, name: str) -> str:
        """Return a file's name with "(in memory)", for error messages."""
        return f"{name} (in memory)"
