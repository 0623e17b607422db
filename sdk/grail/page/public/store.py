"""A visitor's files: their own, and a read-only choice of the author's (threat V1)."""

from __future__ import annotations

import shutil
from contextlib import AbstractContextManager
from pathlib import Path

from grail.storage.private_files import ensure_private_folder
from grail.storage.store import APPS, CLAIMS, FOLDERS, WALLETS, DiskStore, MemoryStore, Store
from grail.wallet import names

VISITORS = "visitors"
"""The subfolder of a network's folder that has a store for each visitor, named by their address."""

_SHARED_SUFFIXES = (
    ".amounts",
    ".class",
    ".defaults",
    ".desk",
    ".lines",
    ".types",
    ".verified",
)
"""The files in `apps/` that say how to show and call an app. Prices and maps are not among them."""


class VisitorStore:
    """A `Store` whose own files are in `folder`, or in a temporary memory without one.

    On a network without files, `in_memory` has the stores by their folders. It outlives the server.
    With `has_secret_key`, the wallet's file is only in this object (threat V8).
    """

    def __init__(
        self,
        author: Store,
        folder: Path | None = None,
        in_memory: dict[Path, MemoryStore] | None = None,
        *,
        has_secret_key: bool = False,
    ) -> None:
        self._author = author
        self._folder = folder
        self._in_memory = in_memory
        self._own: Store = MemoryStore()
        if folder is not None and in_memory is not None:
            self._own = in_memory.setdefault(folder, MemoryStore())
        elif folder is not None:
            self._own = _open_folder(folder)
        self._caches = MemoryStore()  # for files that can be made again
        self._cached_folders = {APPS, WALLETS} if has_secret_key else {APPS}

    def restore_folder(self) -> None:
        """Create the folder again, if the devnet has returned to a state from before this visit."""
        folder = self._folder
        if folder is None or self._in_memory is not None or folder.exists():
            return
        if folder.parents[1].exists():  # otherwise a revert is replacing the network's folder
            _open_folder(folder)

    def delete_if_unused(self) -> None:
        """Delete the folder if it has only the wallet's file, which the next visit writes again."""
        self.restore_folder()
        if self._in_memory is None and self._folder is not None and not self._folder.exists():
            return  # the devnet was deleted
        # A call that is being proved outlives the server, and its repeat must find its records.
        has_running_call = self._own.read(CLAIMS) is not None
        has_records = any(self._own.list_names(folder) for folder in FOLDERS if folder != WALLETS)
        if self._folder is None or has_running_call or has_records:
            return
        if self._in_memory is None:
            shutil.rmtree(self._folder, ignore_errors=True)
        else:
            self._in_memory.pop(self._folder, None)

    def read(self, name: str, *, secret: bool = False) -> bytes | None:
        """Return a file's bytes, or None. The author's shared app files and names come first."""
        is_app_file = name.startswith(f"{APPS}/") and name.endswith(_SHARED_SUFFIXES)
        if (is_app_file or name == names.FILE) and (shared := self._author.read(name)) is not None:
            return shared
        return self._choose_store(name).read(name, secret=secret)

    def write(self, name: str, data: bytes, *, lasting: bool = False) -> None:
        """Write a file to the cache store if its folder is cached, else to the visitor's own."""
        self._choose_store(name).write(name, data, lasting=lasting)

    def create(self, name: str, data: bytes) -> None:
        """Write a new file to the cache store or the visitor's own. Raises `FileExistsError`."""
        self._choose_store(name).create(name, data)

    def remove(self, name: str) -> None:
        """Delete a file, if it exists, from the cache store or the visitor's own."""
        self._choose_store(name).remove(name)

    def list_names(self, folder: str) -> list[str]:
        """Return the sorted names of the files in a folder. The author's files are never listed."""
        return self._choose_store(folder).list_names(folder)

    def hold_lock(self) -> AbstractContextManager[object]:
        """Return the lock of the visitor's own store."""
        return self._own.hold_lock()

    def format_path(self, name: str) -> str:
        """Return a file's name for error messages. Visitors do not learn the server's paths."""
        return f"{name} (on the server)"

    def _choose_store(self, name: str) -> Store:
        return self._caches if name.partition("/")[0] in self._cached_folders else self._own


def _open_folder(folder: Path) -> DiskStore:
    ensure_private_folder(folder.parent)
    return DiskStore.open(ensure_private_folder(folder))
