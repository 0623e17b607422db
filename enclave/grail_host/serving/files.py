"""Serves and takes the files of apps, and serves other files by their SHA-256. Anybody may call."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from random import SystemRandom

import anyio

from grail.bitcoin.tx import Tx
from grail.errors import Incorrect, InvalidInput, NodeError, Refused
from grail.node.node import NOT_FOUND, Node
from grail.protocol.charms import spell
from grail.protocol.charms.bundle import Bundle, vk_of
from grail.protocol.requests import apps, files
from grail.types import Txid
from grail_host.chain.app_copier import AppCopier
from grail_host.serving.quota import Quota
from grail_host.storage.file_store import FileStore
from grail_host.storage.room import Claim, Room

DAYS = 7
"""Number of days in which one IP address may fill the share of each room, at a public host."""


class FileService:
    """The handlers of the paths in `grail.protocol.requests.apps` and `.files`.

    `address` is a stranger's IP address at a public host, and otherwise empty.
    """

    def __init__(self, store: FileStore, node: Node, copier: AppCopier) -> None:
        self.store, self.apps, self.copier = store, store.apps, copier
        self._node = node
        self._quotas = {
            room: Quota(room.share, room.share, seconds=DAYS * 86_400) for room in self.apps.rooms
        }
        self._admitting = asyncio.Lock()

    async def app(self, body: bytes) -> bytes:
        """Return an app's bundle (keys) or description (circuits). Raises `DecodeError`."""
        return apps.answer(self.apps.part(*apps.read_ask(body)))

    async def piece(self, body: bytes) -> bytes:
        """Return a piece of a file, or null. Raises `DecodeError`."""
        return files.answer(await anyio.to_thread.run_sync(self.store.piece, *files.read_ask(body)))

    async def stock(self, body: bytes, address: str = "") -> bytes:
        """Return the room that is left, and which of the named files are missing."""
        rooms, asked = self.apps.rooms, apps.read_ask_stock(body)
        left = [room.left() for room in rooms]
        if address:
            left = [*map(min, left, (self._quotas[room].left(address) for room in rooms))]
        missing = [*self.copier.missing]
        some = SystemRandom().sample(missing, min(len(missing), apps.MAX_FAMILY))
        return apps.Stock(
            apps.Sizes(*left),
            frozenset(file for file in asked if file.name not in rooms[file.room]),
            tuple(vk for vk in some if vk not in self.apps.bundles),
            self.copier.epoch,
        ).serialize()

    async def keep_app(self, body: bytes, address: str = "") -> bytes:
        """Store an app's bundle, and its description unless that is empty.

        Raises `Refused`, `InvalidInput`, and `Unavailable` if the disk or the node fails.
        """
        txid, raw, packed = apps.read_keep(body)
        if self.apps.part(vk := vk_of(raw), "bundle") is None:
            await self._admit(txid, raw, address)
        if packed:
            async with self._adding(self.apps.descriptions, vk, len(packed), address):
                await self.apps.keep_in_turn(vk, packed)
        return apps.answer(None)

    async def keep(self, body: bytes, address: str = "") -> bytes:
        """Take a piece of an app's proving key. Raises the errors of `FileStore.receive`."""
        upload = files.read_keep(body)
        async with self._adding(self.apps.keys, upload.digest, upload.size, address):
            await self.store.receive(upload)
        return files.answer(None)

    async def _admit(self, txid: Txid, raw: bytes, address: str) -> None:
        """Store a bundle, if a transaction that the node has names it or a factory of it."""
        unknown = Refused(
            "AppUnknown",
            f"the node has no transaction {txid} of the app",
            hint="publish that transaction first",
        )
        try:
            status = await self._node.transaction_status(txid)
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            raise unknown from exc

        def admit() -> None:
            family = self.apps.family(spell.vks([Tx.parse(status.raw)]))
            if vk_of(raw) not in family:
                if len(family) < apps.MAX_FAMILY:
                    raise unknown
                raise Refused(
                    apps.FAMILY_FULL,
                    f"{txid} has brought {apps.MAX_FAMILY} bundles already",
                    hint="send a further child with the transaction that creates it",
                )
            try:
                bundle = Bundle.parse(raw)
            except Incorrect as exc:
                raise InvalidInput(f"app: {exc}") from exc
            self.apps.put(bundle, Claim.CONFIRMED if status.confirmations else Claim.WAITING)
            self.apps.reserve(bundle)

        async with self._adding(self.apps.bundles, vk_of(raw), len(raw), address), self._admitting:
            await asyncio.to_thread(admit)

    @contextlib.asynccontextmanager
    async def _adding(
        self, room: Room, name: bytes, size: int, address: str
    ) -> AsyncIterator[None]:
        """Prepare for an upload. It counts against the address's quota if it adds a file."""
        if name in room:
            yield
            return
        if room.would_evict(size):
            await self.copier.chain.confirm_all()
        quota, size = self._quotas[room], apps.on_disk(size) if address else 0
        if size > quota.left(address):
            raise Refused(
                "QuotaExceeded",
                f"this IP address may add {room.share:,} bytes of {room.what} in {DAYS} days",
                hint="try again tomorrow, or ask the operator for an access token",
            )
        quota.charge(address, size)
        try:
            yield
        finally:
            if name not in room:
                quota.charge(address, -size)
