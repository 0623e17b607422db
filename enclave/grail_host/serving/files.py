"""Serves files by their SHA-256, and takes the proving keys of apps. Anybody may call both."""

from __future__ import annotations

from dataclasses import dataclass

import anyio

from grail.protocol.requests import files
from grail_host.storage.file_store import FileStore


@dataclass(frozen=True)
class FileService:
    """The handlers of the paths in `grail.protocol.requests.files`."""

    store: FileStore

    async def piece(self, body: bytes) -> bytes:
        """Return a piece of a file, or null. Raises `DecodeError`."""
        return files.answer(await anyio.to_thread.run_sync(self.store.piece, *files.read_ask(body)))

    async def keep(self, body: bytes) -> bytes:
        """Take a piece of an app's proving key. Raises the errors of `FileStore.receive`."""
        await self.store.receive(files.read_keep(body))
        return files.answer(None)
