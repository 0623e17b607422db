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
from grail_host.storage.storage_area import StorageArea, StorageClaim

QUOTA_DAYS = 7
"""Number of days in which one IP address may fill the share of each room, at a public host."""


class FileService:
    """The handlers of the paths in `grail.protocol.requests.apps` and `.files`.

    `address` is a stranger's IP address at a public host, and otherwise empty.
    """

    def __init__(self, store: FileStore, node: Node, copier: AppCopier) -> None:
        self.store = store
        self.apps = store.apps
        self.copier = copier
        self._node = node
        self._quotas = {
            area: Quota(area.share, area.share, seconds=QUOTA_DAYS * 86_400)
            for area in self.apps.areas
        }
        self._admission_lock = asyncio.Lock()

    async def serve_app_file(self, body: bytes) -> bytes:
        """Return an app's bundle (keys) or description (circuits). Raises `DecodeError`."""
        return apps.answer(self.apps.read_part(*apps.read_ask(body)))

    async def serve_file_piece(self, body: bytes) -> bytes:
        """Return a piece of a file, or null. Raises `DecodeError`."""
        return files.answer(
            await anyio.to_thread.run_sync(self.store.read_piece, *files.read_ask(body))
        )

    async def serve_inventory(self, body: bytes, address: str = "") -> bytes:
        """Return the free capacity, and which of the named files are missing."""
        areas = self.apps.areas
        requested_files = apps.read_ask_stock(body)
        free_bytes = [area.get_free_bytes() for area in areas]
        if address:
            free_bytes = [
                *map(
                    min,
                    free_bytes,
                    (self._quotas[area].get_remaining_bytes(address) for area in areas),
                )
            ]
        missing = [*self.copier.missing]
        sampled_vks = SystemRandom().sample(missing, min(len(missing), apps.MAX_FAMILY))
        return apps.Stock(
            apps.Sizes(*free_bytes),
            frozenset(file for file in requested_files if file.name not in areas[file.room]),
            tuple(vk for vk in sampled_vks if vk not in self.apps.bundles),
            self.copier.epoch,
        ).serialize()

    async def receive_app(self, body: bytes, address: str = "") -> bytes:
        """Store an app's bundle, and its description unless that is empty.

        Raises `Refused`, `InvalidInput`, and `Unavailable` if the disk or the node fails.
        """
        txid, raw, packed = apps.read_keep(body)
        if self.apps.read_part(vk := vk_of(raw), "bundle") is None:
            await self._admit_bundle(txid, raw, address)
        if packed:
            async with self._reserve_upload_quota(self.apps.descriptions, vk, len(packed), address):
                await self.apps.put_description_throttled(vk, packed)
        return apps.answer(None)

    async def receive_key_piece(self, body: bytes, address: str = "") -> bytes:
        """Take a piece of an app's proving key. Raises the errors of `FileStore.receive_piece`."""
        upload = files.read_keep(body)
        async with self._reserve_upload_quota(self.apps.keys, upload.digest, upload.size, address):
            await self.store.receive_piece(upload)
        return files.answer(None)

    async def _admit_bundle(self, txid: Txid, raw: bytes, address: str) -> None:
        """Store a bundle, if a transaction that the node has names it or a factory of it."""
        unknown_app_error = Refused(
            "AppUnknown",
            f"the node has no transaction {txid} of the app",
            hint="publish that transaction first",
        )
        try:
            status = await self._node.transaction_status(txid)
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            raise unknown_app_error from exc

        def check_and_store_bundle() -> None:
            family = self.apps.list_family_vks(spell.vks([Tx.parse(status.raw)]))
            if vk_of(raw) not in family:
                if len(family) < apps.MAX_FAMILY:
                    raise unknown_app_error
                raise Refused(
                    apps.FAMILY_FULL,
                    f"{txid} has reached the limit of {apps.MAX_FAMILY} bundles",
                    hint="upload each further child app with the transaction that creates it",
                )
            try:
                bundle = Bundle.parse(raw)
            except Incorrect as exc:
                raise InvalidInput(f"app: {exc}") from exc
            self.apps.put_bundle(
                bundle, StorageClaim.CONFIRMED if status.confirmations else StorageClaim.WAITING
            )
            self.apps.reserve_upload_space(bundle)

        async with (
            self._reserve_upload_quota(self.apps.bundles, vk_of(raw), len(raw), address),
            self._admission_lock,
        ):
            await asyncio.to_thread(check_and_store_bundle)

    @contextlib.asynccontextmanager
    async def _reserve_upload_quota(
        self, area: StorageArea, name: bytes, size: int, address: str
    ) -> AsyncIterator[None]:
        """Prepare for an upload. It counts against the address's quota if it adds a file."""
        if name in area:
            yield
            return
        if area.would_evict(size):
            await self.copier.chain.confirm_all()
        quota = self._quotas[area]
        size = apps.on_disk(size) if address else 0
        if size > quota.get_remaining_bytes(address):
            raise Refused(
                "QuotaExceeded",
                f"upload quota exceeded: this IP address may add {area.share:,} bytes of "
                f"{area.kind} in {QUOTA_DAYS} days",
                hint="try again tomorrow, or ask the operator for an access token",
            )
        quota.charge(address, size)
        try:
            yield
        finally:
            if name not in area:
                quota.charge(address, -size)
