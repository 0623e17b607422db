"""Stores the bundles, descriptions and proving keys of apps.

See docs/internals/protocol.md, "Stored apps".

A bundle is an app as operators read it, and a description as wallets read it. Without them, coins
cannot move. So the store never deletes what belongs to a confirmed transaction: when it is full, it
refuses new files. Wallets check the hash of what they receive.
"""

from __future__ import annotations

import hashlib
import logging
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

import anyio

from grail.contract.circuits.keys.key_file import get_zkey_hashes
from grail.contract.compiled import compression as packing
from grail.errors import GrailError, InvalidInput, Refused
from grail.protocol.charms.bundle import MAX_BUNDLE, Bundle, vk_of
from grail.protocol.requests.apps import MAX_FAMILY, Part, Sizes
from grail.protocol.requests.files import MAX_FILE
from grail.storage.private_files import ensure_private_folder
from grail_host.runtime.settings import APP_MEGABYTES
from grail_host.storage.storage_area import BlobFolder, StorageArea, StorageClaim

log = logging.getLogger("grail_host")

MAX_WAITING = 64
"""Maximum number of descriptions that wait for their check. Each takes up to 3.5 MB of memory."""

FOLDER = "kept"
"""The store's folder inside the setting `apps`. Files directly in `apps` are of the format
before app stores, and are imported."""

CHECKSUM_SIZE = 32
"""A description's file begins with the SHA-256 of the rest, which is quicker than unpacking it."""


class AppStore:
    """Three storage areas of these `megabytes` in a `folder`, or in memory without one.

    The store has no description and no keys of the `removed` vks. `wanted` has lists of vks whose
    files are still to be fetched. Raises `InvalidInput` if other users can enter the folder.
    """

    def __init__(
        self,
        folder: Path | None = None,
        megabytes: Sizes = APP_MEGABYTES,
        removed: Collection[bytes] = (),
    ) -> None:
        self.folder = folder and ensure_private_folder(ensure_private_folder(folder) / FOLDER)
        self.removed = frozenset(removed)

        def make_area(kind: str, size: int, share_divisor: int, reserve: int = 0) -> StorageArea:
            return StorageArea(
                kind, self.folder and self.folder / kind, size, size // share_divisor, reserve
            )

        bundles, descriptions, keys = (size_mb * 1_000_000 for size_mb in megabytes)
        self.bundles = make_area("bundles", bundles, 10, reserve=bundles // 10)
        self.descriptions = make_area("descriptions", descriptions, 10)
        self.keys = make_area("keys", keys, 4)
        self.areas = self.bundles, self.descriptions, self.keys
        self.wanted = BlobFolder(self.folder and self.folder / "wanted")
        self._check_limiter = anyio.CapacityLimiter(1)
        self._waiting = 0
        if folder is not None:
            self._import_legacy_files(folder)
            self._purge_removed_apps(folder)

    def get_free_bytes(self) -> Sizes:
        """Return the bytes that uploads may still add to each storage area."""
        return Sizes(*(area.get_free_bytes() for area in self.areas))

    def load_bundle(self, vk: bytes) -> Bundle | None:
        """Return a stored bundle, or None."""
        raw = self.read_part(vk, "bundle")
        return None if raw is None else Bundle.parse(raw)

    def read_part(self, vk: bytes, part: Part) -> bytes | None:
        """Return an app's bundle or description, or None. A damaged file is fetched again."""
        area = self.bundles if part == "bundle" else self.descriptions
        if (raw := area.read(vk)) is None:
            return None
        if part == "bundle" and vk_of(raw) == vk:
            return raw
        if (
            part == "description"
            and hashlib.sha256(raw[CHECKSUM_SIZE:]).digest() == raw[:CHECKSUM_SIZE]
        ):
            return raw[CHECKSUM_SIZE:]
        log.warning("the %s of %s is corrupt", part, vk.hex())
        if area.is_permanent(vk):
            self.mark_wanted([vk])
        area.remove(vk)
        return None

    def mark_wanted(self, vks: Collection[bytes]) -> None:
        """Note that files of these apps, which one transaction names, are missing."""
        raw = b"".join(sorted(vks))
        if raw and self.wanted.size(name := hashlib.sha256(raw).digest()) is None:
            self.wanted.write(name, raw)

    def read_wanted_vks(self, entry: bytes) -> list[bytes]:
        """Return the vks in an entry of `wanted`."""
        raw = self.wanted.read(entry) or b""
        return [raw[offset : offset + 32] for offset in range(0, len(raw), 32)]

    def list_family_vks(self, vks: Collection[bytes]) -> list[bytes]:
        """Return the vks that a transaction admits now, if its spell names these.

        They are the named ones and their stored descendants, up to `MAX_FAMILY`. Below that number,
        the missing children follow. So no order of uploads gets more bundles stored.
        """
        family = sorted(vks)
        missing = dict[bytes, None]()
        for vk in family:
            for child in bundle.children if (bundle := self.load_bundle(vk)) else ():
                if child in family or len(family) >= MAX_FAMILY:
                    continue
                if child in self.bundles:
                    family.append(child)
                else:
                    missing[child] = None
        return family if len(family) >= MAX_FAMILY else [*family, *missing]

    def iter_app_files(self, vk: bytes) -> Iterator[tuple[StorageArea, bytes]]:
        """Yield the storage area and name of an app's bundle, and of each file that it names."""
        yield self.bundles, vk
        if (bundle := self.load_bundle(vk)) is not None:
            if bundle.about is not None:
                yield self.descriptions, vk
            yield from ((self.keys, digest) for digest in get_zkey_hashes(bundle).values())

    def list_missing_files(self, vk: bytes) -> list[tuple[StorageArea, bytes]]:
        """Return the files of an app that are missing, and that the store would accept."""
        files = [(self.bundles, vk)] if vk in self.removed else [*self.iter_app_files(vk)]
        return [(area, name) for area, name in files if name not in area]

    def confirm_app(self, vk: bytes) -> None:
        """Make an app's waiting files permanent."""
        for area, name in self.iter_app_files(vk):
            area.make_permanent(name)

    def confirm_family(self, vks: Collection[bytes]) -> list[bytes]:
        """Make the files of a confirmed transaction's family permanent. Returns its vks."""
        for vk in (family := self.list_family_vks(vks)):
            self.confirm_app(vk)
        return family

    def put_bundle(self, bundle: Bundle, claim: StorageClaim) -> None:
        """Store a bundle. Raises `Refused` StorageFull, and `Unavailable`."""
        self.bundles.put(bundle.vk, bundle.serialize(), claim)
        if claim is not StorageClaim.WAITING:
            self.confirm_app(bundle.vk)

    def try_put_bundles(self, bundles: Iterable[bytes]) -> None:
        """Keep those bundles that are valid and fit. The caller checks that they are in use."""
        for raw in bundles:
            try:
                self.put_bundle(Bundle.parse(raw), StorageClaim.CONFIRMED)
            except GrailError as exc:
                log.info("a bundle of %d bytes is not stored: %s", len(raw), exc)

    def reserve_upload_space(self, bundle: Bundle) -> None:
        """Reserve space for the uploads that follow a bundle: description, keys and children."""
        for area, name in self.list_missing_files(bundle.vk):
            area.reserve_space(name, MAX_FILE if area is self.keys else packing.MAX_PACKED)
        for child in bundle.children:
            self.bundles.reserve_space(child, MAX_BUNDLE)
            self.descriptions.reserve_space(child, packing.MAX_PACKED)

    def require_bundle(self, vk: bytes) -> Bundle:
        """Return the bundle for an upload. Raises `Refused` AppUnknown or AppRemoved."""
        if vk in self.removed:
            raise Refused("AppRemoved", "this operator stores only the bundle of the app")
        if (bundle := self.load_bundle(vk)) is None:
            raise Refused(
                "AppUnknown", "this operator has no bundle of the app", hint="send the bundle first"
            )
        return bundle

    def put_app_file(self, vk: bytes, area: StorageArea, name: bytes, raw: bytes) -> None:
        """Store a checked file of an app. It waits as long as the app's bundle does."""
        area.put(
            name,
            raw,
            StorageClaim.CONFIRMED if self.bundles.is_permanent(vk) else StorageClaim.WAITING,
        )
        if self.bundles.is_permanent(vk):  # a block may have come meanwhile
            area.make_permanent(name)

    async def put_description_throttled(self, vk: bytes, packed: bytes) -> None:
        """Check and store an untrusted description. Only one check runs at a time.

        A description of 20 kB can unpack to 128 MB, and its check takes a second. If such checks
        used all threads, the host could not check votes. Raises the same errors as
        `put_description`, and `Refused` QueueFull if too many descriptions wait.
        """
        if self._waiting >= MAX_WAITING:
            raise Refused(
                "QueueFull",
                f"{self._waiting} app descriptions are already waiting for validation",
                expected=f"fewer than {MAX_WAITING}",
                hint="try again later, or send the description to another operator",
            )
        self._waiting += 1
        try:
            await anyio.to_thread.run_sync(
                self.put_description, vk, packed, limiter=self._check_limiter
            )
        finally:
            self._waiting -= 1

    def put_description(self, vk: bytes, packed: bytes) -> None:
        """Store an app's description.

        Raises `Refused` (AppUnknown, AppRemoved, StorageFull), `Unavailable`, and `InvalidInput` if
        the description is not the one that the bundle names.
        """
        bundle = self.require_bundle(vk)
        if bundle.about is None:
            raise Refused("AppUnknown", "the app's bundle does not refer to a description")
        if self.read_part(vk, "description") is None:
            self.descriptions.check_capacity(len(packed), StorageClaim.CONFIRMED, vk)
            self.put_app_file(vk, self.descriptions, vk, _encode_description_file(bundle, packed))

    def _import_legacy_files(self, legacy_folder: Path) -> None:
        """Import the bundles and descriptions that are stored directly in the folder `apps`."""
        for path in legacy_folder.glob("[0-9a-f]*.bundle"):
            try:
                raw, description_path = path.read_bytes(), path.with_suffix(".about")
                if not self.bundles.is_permanent(vk := vk_of(raw)):
                    self.put_bundle(Bundle.parse(raw), StorageClaim.OWED)
                if description_path.exists() and vk not in self.descriptions:
                    file = _encode_description_file(
                        Bundle.parse(raw), description_path.read_bytes()
                    )
                    self.descriptions.put(vk, file, StorageClaim.OWED)
            except (OSError, GrailError) as exc:
                log.warning("the app %s could not be migrated: %s", path.stem, exc)
        if (legacy_folder / "keys").is_dir():
            for digest in (keys := BlobFolder(legacy_folder / "keys")):
                try:
                    self.keys.import_file(digest, keys)
                except GrailError as exc:
                    log.warning("the key %s could not be migrated: %s", digest.hex(), exc)

    def _purge_removed_apps(self, legacy_folder: Path) -> None:
        """Delete the descriptions of the `removed` apps, and the keys that no other app names."""

        def collect_key_digests(vks: Iterable[bytes]) -> set[bytes]:
            return {
                name for vk in vks for area, name in self.iter_app_files(vk) if area is self.keys
            }

        for vk in self.removed:
            (legacy_folder / f"{vk.hex()}.about").unlink(missing_ok=True)
            self.descriptions.remove(vk)
        if keys := {digest for digest in collect_key_digests(self.removed) if digest in self.keys}:
            for digest in keys - collect_key_digests(
                vk for vk in self.bundles if vk not in self.removed
            ):
                (legacy_folder / "keys" / digest.hex()).unlink(missing_ok=True)
                self.keys.remove(digest)


def _encode_description_file(bundle: Bundle, packed: bytes) -> bytes:
    if packing.hash_unpacked(packed) != bundle.about:
        raise InvalidInput("app: the description is not the one that its bundle names")
    return hashlib.sha256(packed).digest() + packed
