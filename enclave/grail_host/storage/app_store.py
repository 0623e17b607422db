"""Stores the bundles, descriptions and proving keys of apps (docs/protocol.md, "Stored apps").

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

from grail.contract import compression as packing
from grail.contract.keys.key_file import get_zkey_hashes
from grail.errors import GrailError, InvalidInput, Refused
from grail.protocol.charms.bundle import MAX_BUNDLE, Bundle, vk_of
from grail.protocol.requests.apps import MAX_FAMILY, Part, Sizes
from grail.protocol.requests.files import MAX_FILE
from grail.storage.private_files import private_folder
from grail_host.runtime.settings import APP_MEGABYTES
from grail_host.storage.room import Claim, Files, Room

log = logging.getLogger("grail_host")

MAX_WAITING = 64
"""Maximum number of descriptions that wait for their check. Each takes up to 3.5 MB of memory."""

FOLDER = "kept"
"""The store's folder inside the setting `apps`. Hosts up to release 0.6 delete files in `apps`
itself, but not here."""

CHECKSUM = 32
"""A description's file begins with the SHA-256 of the rest, which is quicker than unpacking it."""


class AppStore:
    """Three rooms of these `megabytes` in a `folder`. Without a folder, they are in memory.

    The store has no description and no keys of the `removed` vks. `wanted` has lists of vks whose
    files are still to be fetched. Raises `InvalidInput` if other users can enter the folder.
    """

    def __init__(
        self,
        folder: Path | None = None,
        megabytes: Sizes = APP_MEGABYTES,
        removed: Collection[bytes] = (),
    ) -> None:
        self.folder = folder and private_folder(private_folder(folder) / FOLDER)
        self.removed = frozenset(removed)

        def room(what: str, size: int, shares: int, reserve: int = 0) -> Room:
            return Room(what, self.folder and self.folder / what, size, size // shares, reserve)

        bundles, descriptions, keys = (each * 1_000_000 for each in megabytes)
        self.bundles = room("bundles", bundles, 10, reserve=bundles // 10)
        self.descriptions = room("descriptions", descriptions, 10)
        self.keys = room("keys", keys, 4)
        self.rooms = self.bundles, self.descriptions, self.keys
        self.wanted = Files(self.folder and self.folder / "wanted")
        self._checks, self._waiting = anyio.CapacityLimiter(1), 0
        if folder is not None:
            self._adopt(folder)
            self._remove(folder)

    def left(self) -> Sizes:
        """Return the bytes that uploads may still add to each room."""
        return Sizes(*(room.left() for room in self.rooms))

    def bundle(self, vk: bytes) -> Bundle | None:
        """Return a stored bundle, or None."""
        raw = self.part(vk, "bundle")
        return None if raw is None else Bundle.parse(raw)

    def part(self, vk: bytes, part: Part) -> bytes | None:
        """Return an app's bundle or description, or None. A damaged file is fetched again."""
        room = self.bundles if part == "bundle" else self.descriptions
        if (raw := room.read(vk)) is None:
            return None
        if part == "bundle" and vk_of(raw) == vk:
            return raw
        if part == "description" and hashlib.sha256(raw[CHECKSUM:]).digest() == raw[:CHECKSUM]:
            return raw[CHECKSUM:]
        log.warning("the %s of %s is damaged", part, vk.hex())
        if room.is_kept(vk):
            self.want([vk])
        room.remove(vk)
        return None

    def want(self, vks: Collection[bytes]) -> None:
        """Note that files of these apps, which one transaction names, are missing."""
        raw = b"".join(sorted(vks))
        if raw and self.wanted.size(name := hashlib.sha256(raw).digest()) is None:
            self.wanted.write(name, raw)

    def wanted_vks(self, entry: bytes) -> list[bytes]:
        """Return the vks in an entry of `wanted`."""
        raw = self.wanted.read(entry) or b""
        return [raw[at : at + 32] for at in range(0, len(raw), 32)]

    def family(self, named: Collection[bytes]) -> list[bytes]:
        """Return the vks that a transaction admits now, if its spell names these.

        They are the named ones and their stored descendants, up to `MAX_FAMILY`. Below that number,
        the missing children follow. So no order of uploads gets more bundles stored.
        """
        family, missing = sorted(named), dict[bytes, None]()
        for vk in family:
            for child in bundle.children if (bundle := self.bundle(vk)) else ():
                if child in family or len(family) >= MAX_FAMILY:
                    continue
                if child in self.bundles:
                    family.append(child)
                else:
                    missing[child] = None
        return family if len(family) >= MAX_FAMILY else [*family, *missing]

    def files(self, vk: bytes) -> Iterator[tuple[Room, bytes]]:
        """Yield the room and the name of an app's bundle, and of each file that it names."""
        yield self.bundles, vk
        if (bundle := self.bundle(vk)) is not None:
            if bundle.about is not None:
                yield self.descriptions, vk
            yield from ((self.keys, digest) for digest in get_zkey_hashes(bundle).values())

    def lacks(self, vk: bytes) -> list[tuple[Room, bytes]]:
        """Return those of `files` that are missing, and that the store would take."""
        files = [(self.bundles, vk)] if vk in self.removed else [*self.files(vk)]
        return [(room, name) for room, name in files if name not in room]

    def confirm(self, vk: bytes) -> None:
        """Keep an app's waiting files for good."""
        for room, name in self.files(vk):
            room.keep(name)

    def confirm_family(self, named: Collection[bytes]) -> list[bytes]:
        """Keep the waiting files of a confirmed transaction's `family`, and return that."""
        for vk in (family := self.family(named)):
            self.confirm(vk)
        return family

    def put(self, bundle: Bundle, claim: Claim) -> None:
        """Store a bundle. Raises `Refused` StorageFull, and `Unavailable`."""
        self.bundles.put(bundle.vk, bundle.serialize(), claim)
        if claim is not Claim.WAITING:
            self.confirm(bundle.vk)

    def take(self, bundles: Iterable[bytes]) -> None:
        """Keep those bundles that are valid and fit. The caller checks that they are in use."""
        for raw in bundles:
            try:
                self.put(Bundle.parse(raw), Claim.CONFIRMED)
            except GrailError as exc:
                log.info("a bundle of %d bytes is not stored: %s", len(raw), exc)

    def reserve(self, bundle: Bundle) -> None:
        """Hold room for the uploads that follow a bundle: description, keys and children."""
        for room, name in self.lacks(bundle.vk):
            room.reserve(name, MAX_FILE if room is self.keys else packing.MAX_PACKED)
        for child in bundle.children:
            self.bundles.reserve(child, MAX_BUNDLE)
            self.descriptions.reserve(child, packing.MAX_PACKED)

    def admitted(self, vk: bytes) -> Bundle:
        """Return the bundle for an upload. Raises `Refused` AppUnknown or AppRemoved."""
        if vk in self.removed:
            raise Refused("AppRemoved", "this operator stores only the bundle of the app")
        if (bundle := self.bundle(vk)) is None:
            raise Refused(
                "AppUnknown", "this operator has no bundle of the app", hint="send the bundle first"
            )
        return bundle

    def add(self, vk: bytes, room: Room, name: bytes, raw: bytes) -> None:
        """Store a checked file of an app. It waits as long as the app's bundle does."""
        room.put(name, raw, Claim.CONFIRMED if self.bundles.is_kept(vk) else Claim.WAITING)
        if self.bundles.is_kept(vk):  # a block may have come meanwhile
            room.keep(name)

    async def keep_in_turn(self, vk: bytes, packed: bytes) -> None:
        """Check and store a description that a stranger sent. Only one check runs at a time.

        A description of 20 kB can unpack to 128 MB, and its check takes a second. If such checks
        used all threads, the host could not check votes. Raises the same errors as `keep`, and
        `Refused` QueueFull if too many descriptions wait.
        """
        if self._waiting >= MAX_WAITING:
            raise Refused(
                "QueueFull",
                f"{self._waiting} descriptions of apps wait for their check already",
                expected=f"fewer than {MAX_WAITING}",
                hint="try again later, or send the description to another operator",
            )
        self._waiting += 1
        try:
            await anyio.to_thread.run_sync(self.keep, vk, packed, limiter=self._checks)
        finally:
            self._waiting -= 1

    def keep(self, vk: bytes, packed: bytes) -> None:
        """Store an app's description.

        Raises `Refused` (AppUnknown, AppRemoved, StorageFull), `Unavailable`, and `InvalidInput` if
        the description is not the one that the bundle names.
        """
        bundle = self.admitted(vk)
        if bundle.about is None:
            raise Refused("AppUnknown", "the app's bundle names no description")
        if self.part(vk, "description") is None:
            self.descriptions.check(len(packed), Claim.CONFIRMED, vk)
            self.add(vk, self.descriptions, vk, _description_file(bundle, packed))

    def _adopt(self, old: Path) -> None:
        """Take over the files of a host up to release 0.6. They stay, for a downgrade."""
        for path in old.glob("[0-9a-f]*.bundle"):
            try:
                raw, about = path.read_bytes(), path.with_suffix(".about")
                if not self.bundles.is_kept(vk := vk_of(raw)):
                    self.put(Bundle.parse(raw), Claim.OWED)
                if about.exists() and vk not in self.descriptions:
                    file = _description_file(Bundle.parse(raw), about.read_bytes())
                    self.descriptions.put(vk, file, Claim.OWED)
            except (OSError, GrailError) as exc:
                log.warning("the app %s is not taken over: %s", path.stem, exc)
        if (old / "keys").is_dir():
            for digest in (keys := Files(old / "keys")):
                try:
                    self.keys.adopt(digest, keys)
                except GrailError as exc:
                    log.warning("the key %s is not taken over: %s", digest.hex(), exc)

    def _remove(self, old: Path) -> None:
        """Delete the descriptions of the `removed` apps, and the keys that no other app names."""

        def keys_of(vks: Iterable[bytes]) -> set[bytes]:
            return {name for vk in vks for room, name in self.files(vk) if room is self.keys}

        for vk in self.removed:
            (old / f"{vk.hex()}.about").unlink(missing_ok=True)
            self.descriptions.remove(vk)
        if keys := {digest for digest in keys_of(self.removed) if digest in self.keys}:
            for digest in keys - keys_of(vk for vk in self.bundles if vk not in self.removed):
                (old / "keys" / digest.hex()).unlink(missing_ok=True)
                self.keys.remove(digest)


def _description_file(bundle: Bundle, packed: bytes) -> bytes:
    if packing.hash_unpacked(packed) != bundle.about:
        raise InvalidInput("app: the description is not the one that its bundle names")
    return hashlib.sha256(packed).digest() + packed
