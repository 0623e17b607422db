"""Stores public files under their SHA-256, such as proving keys and a network's charter.

A file's name is its hash in hex, so `sha256sum` checks a folder. A file is written atomically, and
a damaged file counts as missing.
"""

from __future__ import annotations

import contextlib
import hashlib
from pathlib import Path

from grail.storage.private_files import cache_root, ensure_private_folder, write_private


class HashedFiles:
    """Files by their SHA-256, in a `folder`. Without a folder, they are kept in memory."""

    def __init__(self, folder: Path | None = None) -> None:
        self.folder = folder
        self._memory: dict[bytes, bytes] = {}

    def put(self, raw: bytes) -> bytes:
        """Store a file, and return its SHA-256.

        Raises `Unavailable` if it cannot be written, and `InvalidInput` if other users can enter
        the folder.
        """
        digest = hashlib.sha256(raw).digest()
        if self.folder is None:
            self._memory[digest] = raw
        elif self.get(digest) is None:
            write_private(ensure_private_folder(self.folder) / digest.hex(), raw)
        return digest

    def get(self, digest: bytes) -> bytes | None:
        """Return the file with this SHA-256, or None if it is missing or damaged."""
        raw = self.read_range(digest, 0, self.get_size(digest) or 0)
        return raw if raw is not None and hashlib.sha256(raw).digest() == digest else None

    def read_range(self, digest: bytes, offset: int, length: int) -> bytes | None:
        """Return up to `length` bytes of a file, unchecked, or None if the file is missing."""
        if self.folder is None:
            raw = self._memory.get(digest)
            return None if raw is None else raw[offset : offset + length]
        with contextlib.suppress(OSError), (self.folder / digest.hex()).open("rb") as file:
            file.seek(offset)
            return file.read(length)
        return None

    def get_size(self, digest: bytes) -> int | None:
        """Return a file's number of bytes, or None if the file is missing."""
        if self.folder is None:
            return len(self._memory[digest]) if digest in self._memory else None
        with contextlib.suppress(OSError):
            return (self.folder / digest.hex()).stat().st_size
        return None

    def remove(self, digest: bytes) -> None:
        """Delete a file, if it exists."""
        self._memory.pop(digest, None)
        if self.folder is not None:
            with contextlib.suppress(OSError):
                (self.folder / digest.hex()).unlink()


def open_download_cache() -> HashedFiles:
    """Return the user's cache of downloaded files. It may be deleted at any time."""
    return HashedFiles(cache_root() / "files")
