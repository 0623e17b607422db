"""Scans blocks for the apps that their spells name. The host keeps these apps permanently."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence

from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import Tx
from grail.errors import InvalidInput, NodeError
from grail.node.node import NOT_FOUND, BlockReader, Node
from grail.protocol.charms import spell
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.evidence import has_spell
from grail.storage.private_files import read_private, write_private
from grail.types import BlockHash
from grail_host.storage.app_store import AppStore


class ConfirmedApps:
    """Tells a store which apps are confirmed. After a restart, it goes on at its last block."""

    def __init__(self, node: Node, store: AppStore, configuration: Configuration) -> None:
        self._node = node
        self._store = store
        self._configuration = configuration
        # Votes wait while blocks are parsed, and only those of regtest are small.
        self._reader = BlockReader(node, 100 if configuration.network.chain == REGTEST else 1)
        self._file = store.folder and store.folder / "last-block"
        self._last_block: BlockHash | None = None
        self._lock = asyncio.Lock()
        if self._file is not None:
            with contextlib.suppress(InvalidInput):  # then the chain is read again
                self._last_block = BlockHash(read_private(self._file) or b"")

    async def scan_new_blocks(self) -> None:
        """Read the new blocks. Raises `Unavailable` or `NodeError`."""
        async with self._lock:
            while await self._node.getbestblockhash() != self._last_block:
                first, last = await self._find_next_height(), await self._node.getblockcount()
                if first > last:
                    return
                if idle := await self._node.idle_blocks(first, last):
                    self._last_block = idle.hashes[-1]
                    continue
                blocks = await self._reader.read(first, last)
                if spell_txs := [tx for _, txs in blocks for tx in txs if has_spell(tx)]:
                    await asyncio.to_thread(self._confirm_apps, spell_txs)
                if await self._find_next_height() == first:  # else a reorganisation came meanwhile
                    self._last_block = blocks[-1][0]
                    if self._file is not None:
                        write_private(self._file, bytes(self._last_block))

    async def confirm_all(self) -> None:
        """Like `scan_new_blocks`, and also keep the files that arrived after their block."""
        await self.scan_new_blocks()

        def confirm_wanted_apps() -> None:
            for entry in self._store.wanted:
                self._store.confirm_family(self._store.read_wanted_vks(entry))

        async with self._lock:  # strangers' uploads must not take all threads
            await asyncio.to_thread(confirm_wanted_apps)

    async def _find_next_height(self) -> int:
        """Return the height of the first block of the best chain that has not been read."""
        block = self._last_block
        while block is not None:
            try:
                header = await self._node.getblockheader_info(block)
            except NodeError as exc:
                if exc.code != NOT_FOUND:
                    raise
                break
            if header.confirmations >= 0:
                return header.height + 1
            block = header.previous
        return self._configuration.pinned.height

    def _confirm_apps(self, txs: Sequence[Tx]) -> None:
        store = self._store
        zkbtc = self._configuration.zkbtc_vk
        for vks in {frozenset(spell.vks([tx]) - {zkbtc}) for tx in txs}:
            if missing_vks := {
                vk for vk in store.confirm_family(vks) if store.list_missing_files(vk)
            }:
                store.mark_wanted(min(missing_vks, vks))
