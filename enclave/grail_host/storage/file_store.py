"""Stores the files that a host serves by their SHA-256.

These are the operator's own files, such as the charter and the network's proving keys, and the keys
of apps. Strangers may upload only a proving key that the bundle of a stored app names.
"""

from __future__ import annotations

import hashlib
import tempfile
from collections import OrderedDict
from pathlib import Path
from typing import IO

import anyio

from grail.contract.circuits.keys.key_file import get_zkey_hashes
from grail.errors import InvalidInput, Refused, Unavailable
from grail.protocol.requests.files import MAX_FILE, PIECE, Piece, Upload
from grail.storage.hashed_files import HashedFiles
from grail.zk.snarkjs import Zkey
from grail_host.storage.app_store import AppStore
from grail_host.storage.storage_area import StorageClaim

MAX_UPLOADS = 16
"""Maximum number of unfinished uploads. The one that has paused for longest is dropped first."""

MAX_UNFINISHED_BYTES = 2 * MAX_FILE
"""Maximum number of bytes in the temporary files of all unfinished uploads."""


class FileStore:
    """The operator's files in the folder `own`, and apps' proving keys in `apps`."""

    def __init__(self, apps: AppStore, own: Path | None = None) -> None:
        self.own = HashedFiles(own)
        self.apps = apps
        self.keys = apps.keys
        self._uploads: OrderedDict[tuple[bytes, bytes, int], IO[bytes]] = OrderedDict()
        self._check_limiter = anyio.CapacityLimiter(1)
        self._pending_checks = 0

    def read_piece(self, digest: bytes, offset: int) -> Piece | None:
        """Return the piece of a file at this offset, or None if the host does not have the file."""
        for store, read in ((self.own, self.own.read_range), (self.keys, self.keys.read)):
            size = store.get_size(digest)
            data = read(digest, offset, PIECE)
            if size is not None and data is not None:
                return Piece(size, data)
        return None

    async def receive_piece(self, upload: Upload) -> None:
        """Take a piece of a proving key. After the last piece, check and store the key.

        Raises `Refused` (AppUnknown, AppRemoved, FileUnnamed, KeysTooLarge, StorageFull,
        UploadLost, QueueFull), `InvalidInput` for a wrong file, and `Unavailable`.
        """
        self._check_upload_allowed(upload)
        if self._pending_checks >= MAX_UPLOADS // 4:
            raise Refused(
                "QueueFull", "too many keys are waiting for validation", hint="try again later"
            )
        try:
            file = self._append_piece(upload)
        except OSError as exc:
            raise Unavailable(f"files: an upload cannot be stored: {exc.strerror}") from exc
        if file is None:
            return
        self._pending_checks += 1
        try:
            with file:
                await anyio.to_thread.run_sync(
                    self._store_finished_upload, file, upload, limiter=self._check_limiter
                )
        finally:
            self._pending_checks -= 1

    def _check_upload_allowed(self, upload: Upload) -> None:
        """Raise `Refused` unless a stored bundle names the file, and the file fits."""
        digests = {*get_zkey_hashes(self.apps.require_bundle(upload.vk)).values()}
        if upload.digest not in digests:
            raise Refused(
                "FileUnnamed", f"the app's bundle does not list the file {upload.digest.hex()}"
            )
        other_sizes = (self.keys.get_size(digest) or 0 for digest in digests - {upload.digest})
        if (size := upload.size + sum(other_sizes)) > (limit := self.keys.share):
            raise Refused(
                "KeysTooLarge",
                f"the app's keys take at least {size:,} bytes, expected at most {limit:,}",
                hint="make the app smaller, or ask the operator for more `app_keys_megabytes`",
            )
        # A stored key may be sent again to repair it, but its pieces take disk space too.
        if upload.digest not in self.keys or self.keys.get_free_disk_bytes() < upload.size:
            self.keys.check_capacity(upload.size, StorageClaim.CONFIRMED, upload.digest)

    def _append_piece(self, upload: Upload) -> IO[bytes] | None:
        """Add a piece to its upload. Returns the upload's temporary file once it is complete."""
        upload_key = upload.id, upload.digest, upload.size
        if upload.offset == 0 and upload_key not in self._uploads:
            self._uploads[upload_key] = tempfile.TemporaryFile(dir=self.keys.folder)  # noqa: SIM115 -- closed below
        file = self._uploads.get(upload_key)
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
            self._uploads.pop(upload_key).close()
            raise
        if file.tell() == upload.size:
            return self._uploads.pop(upload_key)
        self._uploads.move_to_end(upload_key)
        while (
            len(self._uploads) > MAX_UPLOADS
            or sum(partial_file.tell() for partial_file in self._uploads.values())
            > MAX_UNFINISHED_BYTES
        ):
            self._uploads.popitem(last=False)[1].close()
        return None

    def _store_finished_upload(self, file: IO[bytes], upload: Upload) -> None:
        file.seek(0)
        raw = file.read()
        file.truncate(0)
        store_proving_key(self.apps, upload.vk, upload.digest, raw)

    def close(self) -> None:
        """Drop the unfinished uploads."""
        while self._uploads:
            self._uploads.popitem()[1].close()


def store_proving_key(apps: AppStore, vk: bytes, digest: bytes, raw: bytes) -> None:
    """Check and store a proving key of an app. Raises `InvalidInput`, `Refused`, `Unavailable`."""
    bundle = apps.require_bundle(vk)
    if hashlib.sha256(raw).digest() != digest:
        raise InvalidInput("files: the file's hash does not match its bundle")
    actions = (
        action for action, key_digest in get_zkey_hashes(bundle).items() if key_digest == digest
    )
    if Zkey(raw).vk not in {bundle.action(action).vk for action in actions}:
        raise InvalidInput("files: the file is not the proving key of its action")
    # the stored one is damaged
    if apps.keys.is_permanent(digest) and apps.keys.read(digest) != raw:
        apps.keys.remove(digest)
        apps.keys.put(digest, raw, StorageClaim.OWED)
    apps.put_app_file(vk, apps.keys, digest, raw)
