"""Stores the bundles and descriptions of apps, and serves them to wallets.

A bundle is an app as operators read it, and a description as wallets read it. The shelf accepts an
app only if the enclave signed or checked a transaction of the app, or if the operator's node has
such a transaction, or one of a factory that deploys it. So nobody can use the shelf as free
storage. Wallets check the hash of what they receive.
"""

from __future__ import annotations

import logging
from collections import OrderedDict, defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Literal

import anyio

from grail.contract import compression as packing
from grail.errors import GrailError, InvalidInput, Refused, Unavailable
from grail.protocol.charms.bundle import Bundle, vk_of
from grail.storage.private_files import private_folder, write_private

log = logging.getLogger("grail_host")

MAX_APPS = 256
"""Maximum number of apps. The least recently used app is deleted first."""

MAX_WAITING = 64
"""Maximum number of descriptions that wait for their check. Each takes up to 3.5 MB of memory."""


class AppStore:
    """Bundles and descriptions in memory. With a `folder`, they are also stored in files."""

    def __init__(self, folder: Path | None = None) -> None:
        """Raises `InvalidInput` if other users can enter the folder."""
        self._folder = None if folder is None else private_folder(folder)
        self._bundles: OrderedDict[bytes, Bundle] = OrderedDict()
        self._packed: dict[bytes, bytes] = {}
        self._checks, self._waiting = anyio.CapacityLimiter(1), 0
        for path in [] if self._folder is None else sorted(self._folder.glob("[0-9a-f]*.bundle")):
            self._read(path)

    @property
    def folder(self) -> Path | None:
        """The folder of the files, if there is one."""
        return self._folder

    @property
    def bundles(self) -> Mapping[bytes, Bundle]:
        """The stored bundles by vk."""
        return self._bundles

    def factories(self, vk: bytes) -> list[bytes]:
        """The vks of the stored bundles that deploy this one, or deploy a factory of it."""
        above = defaultdict[bytes, set[bytes]](set)
        for each in [*self._bundles.values()]:
            for child in each.children:
                above[child].add(each.vk)
        found, seen = [vk], {vk}
        for child in found:
            found += (new := above[child] - seen)
            seen |= new
        return found[1:]

    def _read(self, path: Path) -> None:
        """Read a bundle and its description. A damaged file is deleted."""
        try:
            bundle = Bundle.parse(path.read_bytes())
            self._bundles[bundle.vk] = bundle
            path = path.with_suffix(".about")
            if path.exists():
                self.keep(bundle.vk, path.read_bytes())
        except (OSError, GrailError) as exc:
            log.warning("%s: %s", path.name, exc)
            path.unlink(missing_ok=True)

    def take(self, bundles: Iterable[bytes]) -> None:
        """Store bundles, and ignore invalid ones. The caller checks that their apps are in use."""
        for raw in bundles:
            vk = vk_of(raw)
            if vk not in self._bundles:
                try:
                    self._bundles[vk] = Bundle.parse(raw)
                except GrailError as exc:
                    log.info("an invalid bundle of %d bytes is ignored: %s", len(raw), exc)
                    continue
                self._write(vk, "bundle", raw)
            self._bundles.move_to_end(vk)
        while len(self._bundles) > MAX_APPS:
            vk, _ = self._bundles.popitem(last=False)
            self._packed.pop(vk, None)
            for suffix in ("bundle", "about") if self._folder is not None else ():
                (self._folder / f"{vk.hex()}.{suffix}").unlink(missing_ok=True)  # type: ignore[operator]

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

        Raises `Refused` AppUnknown if the shelf has no bundle of the app, and `InvalidInput` if the
        description is not the one that the bundle names.
        """
        bundle = self._bundles.get(vk)
        if bundle is None or bundle.about is None:
            raise Refused(
                "AppUnknown", "this operator has no bundle of the app", hint="send the bundle, too"
            )
        if vk in self._packed:
            return
        if packing.digest(packed) != bundle.about:
            raise InvalidInput("app: the description is not the one that its bundle names")
        self._packed[vk] = packed
        self._write(vk, "about", packed)

    def part(self, vk: bytes, part: Literal["bundle", "description"]) -> bytes | None:
        """The bundle or the description of an app, or None if the shelf does not have it."""
        bundle = self._bundles.get(vk)
        if bundle is None:
            return None
        self._bundles.move_to_end(vk)
        return self._packed.get(vk) if part == "description" else bundle.serialize()

    def _write(self, vk: bytes, suffix: str, raw: bytes) -> None:
        if self._folder is None:
            return
        try:
            write_private(self._folder / f"{vk.hex()}.{suffix}", raw)
        except Unavailable as exc:
            log.warning("an app is kept in memory only: %s", exc)
