"""The compiler's cache on disk for Groth16 keys and compiled circuits.

Each file begins with the SHA-256 of its content. A file with a wrong hash is treated as missing, so
a damaged cache does no harm. The cache may be deleted at any time. Proving keys are not secret.

Past its share of `GRAIL_CACHE_MB`, the user's cache loses the files that were used least recently.
The keys of ceremonies and the descriptions of deployed apps are stored elsewhere, and stay.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
from pathlib import Path

from grail.contract.circuits import memory
from grail.errors import InvalidInput, Unavailable
from grail.storage.private_files import (
    cache_root,
    check_private,
    ensure_private_folder,
    write_private,
)

_DIGEST_SIZE = 32

_CACHE_FILE_NAME = re.compile(
    r"[0-9a-f]{64}\.(about|app|files|gwp|large|method|opened|parsed|path|pk|r1cs|reach|same)"
)
"""The names of the files that the compiler can make again."""

_DISK_BLOCK_SIZE = 4_096
"""The least room that a file takes."""

_bytes_until_prune: dict[Path, float] = {}
"""How many bytes this process may write to a folder, before it measures the folder again."""


class Cache:
    """Stores each computed value in a file. The file's name is a hash of the computation's inputs.

    Raises: InvalidInput when other users could write to the folder.
    """

    def __init__(self, folder: Path | None = None) -> None:
        self.folder = folder if folder is not None else cache_root() / "circuits"
        self._is_bounded = folder is None
        if self.folder.is_dir() or self.folder.is_symlink():
            check_private(self.folder)

    def load(self, name: str) -> bytes | None:
        """Return a file's content, or None if the file is missing or damaged."""
        try:
            raw = self._resolve_path(name).read_bytes()
        except OSError:
            return None
        content = raw[_DIGEST_SIZE:]
        if hashlib.sha256(content).digest() != raw[:_DIGEST_SIZE]:
            return None
        with contextlib.suppress(OSError):
            os.utime(self._resolve_path(name))
        return content

    def store(self, name: str, content: bytes) -> None:
        """Write a file atomically. Does nothing if the folder is not writable."""
        path = self._resolve_path(name)
        with contextlib.suppress(OSError, Unavailable):
            ensure_private_folder(self.folder)
            write_private(path, hashlib.sha256(content).digest() + content)
            if self._is_bounded:
                _bytes_until_prune[self.folder] = (
                    _bytes_until_prune.get(self.folder, 8 * _DISK_BLOCK_SIZE)
                    - _DISK_BLOCK_SIZE
                    - len(content)
                )
                if _bytes_until_prune[self.folder] < 0:
                    self._evict_old_files()

    def _evict_old_files(self) -> None:
        files = []
        limit = memory.get_quota_bytes(memory.DISK_FACTOR)
        for entry in os.scandir(self.folder):
            if _CACHE_FILE_NAME.fullmatch(entry.name):
                with contextlib.suppress(OSError):  # another process has deleted it
                    stat = entry.stat()
                    files.append((stat.st_mtime_ns, stat.st_size + _DISK_BLOCK_SIZE, entry.name))
        _bytes_until_prune[self.folder] = limit / 16
        remaining = limit * 15 / 16
        for _, size, name in sorted(files, reverse=True):
            if (remaining := remaining - size) < 0:
                (self.folder / name).unlink(missing_ok=True)

    def _resolve_path(self, name: str) -> Path:
        if not name or any(not (c.isalnum() or c in "-.") for c in name) or name[0] == ".":
            raise InvalidInput(f"cache: {name!r} is not a valid file name")
        return self.folder / name
