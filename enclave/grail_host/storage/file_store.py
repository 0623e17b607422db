"""Stores the files that a host serves by their SHA-256.

The operator's own files, such as the charter and the network's proving keys, are never deleted.
Strangers may upload only a proving key that the bundle of a stored app names. If these keys exceed
their room, the least recently used are deleted.
"""

from __future__ import annotations

import hashlib
import tempfile
from collections import OrderedDict
from pathlib import Path
from typing import IO

import anyio

from grail.contract.keys.key_file import zkey_hashes
from grail.errors import InvalidInput, Refused, Unavailable
from grail.protocol.charms.bundle import Bundle
from grail.protocol.requests.files import MAX_FILE, PIECE, Piece, Upload
from grail.storage.hashed_files import HashedFiles
from grail.storage.private_files import private_folder
from grail.zk.snarkjs import Zkey
from grail_host.runtime.settings import APP_KEYS_MEGABYTES
from grail_host.storage.app_store import AppStore

APP_SHARE = 4
"""One app's keys may fill the room divided by this number, so that it cannot evict all others."""

MAX_KEYS = 4_096
"""Maximum number of apps' keys. The smallest go first, so a flood of small keys evicts no other."""

MAX_UPLOADS = 16
"""Maximum number of unfinished uploads. The one that has paused for longest is dropped first."""

MAX_UNFINISHED = 2 * MAX_FILE
"""Maximum number of bytes in the temporary files of all unfinished uploads."""


class FileStore:
    """The operator's files in the folder `own`, and apps' proving keys beside the `apps`."""

    def __init__(
        self, apps: AppStore, own: Path | None = None, megabytes: int = APP_KEYS_MEGABYTES
    ) -> None:
        self.own = HashedFiles(own)
        self.keys = HashedFiles(apps.folder and private_folder(apps.folder / "keys"))
        self.room = megabytes * 1_000_000
        self._apps = apps
        self._uploads: OrderedDict[tuple[bytes, bytes, int], IO[bytes]] = OrderedDict()
        self._checks, self._checking = anyio.CapacityLimiter(1), 0

    def piece(self, digest: bytes, offset: int) -> Piece | None:
        """Return the piece of a file at this offset, or None if the host does not have the file."""
        for store in (self.own, self.keys):
            size, data = store.size(digest), store.piece(digest, offset, PIECE)
            if size is not None and data is not None:
                self.keys.touch(digest)
                return Piece(size, data)
        return None

    async def receive(self, upload: Upload) -> None:
        """Take a piece of a proving key. After the last piece, check and store the key.

        Raises `Refused` (AppUnknown, FileUnnamed, KeysTooLarge, UploadLost, QueueFull),
        `InvalidInput` for a wrong file, and `Unavailable` if the disk is full.
        """
        bundle, action = self._named(upload)
        if self._checking >= MAX_UPLOADS // 4:
            raise Refused("QueueFull", "too many keys wait for their check", hint="try again later")
        try:
            file = self._append(upload)
        except OSError as exc:
            raise Unavailable(f"files: an upload cannot be stored: {exc.strerror}") from exc
        if file is None:
            return
        self._checking += 1
        try:
            with file:
                vk, named = bundle.action(action).vk, self._all_named()
                await anyio.to_thread.run_sync(
                    self._keep, file, upload, vk, named, limiter=self._checks
                )
        finally:
            self._checking -= 1

    def _named(self, upload: Upload) -> tuple[Bundle, str]:
        """Return the bundle and the action of an upload, if the host has room for its file."""
        bundle = self._apps.bundles.get(upload.vk)
        if bundle is None:
            raise Refused(
                "AppUnknown", "this operator has no bundle of the app", hint="send the bundle first"
            )
        actions = {digest: action for action, digest in zkey_hashes(bundle).items()}
        if upload.digest not in actions:
            raise Refused("FileUnnamed", f"the app's bundle names no file {upload.digest.hex()}")
        others = (self.keys.size(digest) or 0 for digest in actions if digest != upload.digest)
        if (size := upload.size + sum(others)) > (most := self.room // APP_SHARE):
            raise Refused(
                "KeysTooLarge",
                f"the app's keys take at least {size:,} bytes, expected at most {most:,}",
                hint="make the app smaller, or ask the operator for more `app_keys_megabytes`",
            )
        return bundle, actions[upload.digest]

    def _append(self, upload: Upload) -> IO[bytes] | None:
        """Add a piece to its upload. Returns the upload's temporary file once it is complete."""
        name = upload.id, upload.digest, upload.size
        if upload.offset == 0 and name not in self._uploads:
            self._uploads[name] = tempfile.TemporaryFile(dir=self.keys.folder)  # noqa: SIM115 -- closed below
        file = self._uploads.get(name)
        if file is None or file.tell() != upload.offset:
            raise Refused(
                "UploadLost",
                f"got a piece at offset {upload.offset}, expected {file.tell() if file else 0}",
                hint="send the file again from its beginning",
            )
        try:
            file.write(upload.data)
            file.flush()
        except OSError:
            self._uploads.pop(name).close()
            raise
        if file.tell() == upload.size:
            return self._uploads.pop(name)
        self._uploads.move_to_end(name)
        while (
            len(self._uploads) > MAX_UPLOADS
            or sum(each.tell() for each in self._uploads.values()) > MAX_UNFINISHED
        ):
            self._uploads.popitem(last=False)[1].close()
        return None

    def _all_named(self) -> set[bytes]:
        bundles = list(self._apps.bundles.values())  # another thread may add one
        return {digest for bundle in bundles for digest in zkey_hashes(bundle).values()}

    def _keep(self, file: IO[bytes], upload: Upload, vk: bytes, named: set[bytes]) -> None:
        """Check and store a whole key. For room, keys of deleted apps go first, then the unused.

        While there is room, a deleted app keeps its keys: a stranger's bundles can displace it.
        """
        file.seek(0)
        raw = file.read()
        if hashlib.sha256(raw).digest() != upload.digest:
            raise InvalidInput("files: the file does not have the hash that its bundle names")
        if Zkey(raw).vk != vk:
            raise InvalidInput("files: the file is not the proving key of its action")
        sizes = self.keys.sizes()
        sizes.pop(upload.digest, None)
        for digest in sorted(sizes, key=sizes.__getitem__, reverse=True)[MAX_KEYS - 1 :]:
            self.keys.remove(digest)
            del sizes[digest]
        used = len(raw) + sum(sizes.values())
        for digest in sorted(sizes, key=named.__contains__):
            if used > self.room:
                self.keys.remove(digest)
                used -= sizes[digest]
        self.keys.put(raw)

    def close(self) -> None:
        """Drop the unfinished uploads."""
        while self._uploads:
            self._uploads.popitem()[1].close()
