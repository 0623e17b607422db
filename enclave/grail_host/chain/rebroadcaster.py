"""Publishes signed transactions again if the node has lost them.

A node can lose an unconfirmed transaction after a restart, a full mempool, an expiry or a
reorganisation. So the host publishes the transaction again, parents before children, until it or a
rival is final (`Network.k` blocks deep). It never replaces a transaction in the mempool, which may
be a rival that the operators signed in the meantime. Safety does not depend on this module.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import OrderedDict
from dataclasses import dataclass, field

from grail.bitcoin.network import Network
from grail.bitcoin.tx import Tx
from grail.errors import NodeError
from grail.node.node import Node
from grail.protocol.rounds.certificates import family_of
from grail.protocol.rounds.messages import Family
from grail.types import OutPoint, Txid
from grail_host.runtime.periodic import run_periodically
from grail_host.storage.journal import CommitJournal

POLL_SECONDS = 2.0
"""Seconds between two calls of `rebroadcast_lost_txs`, plus a random part."""

MAX_BACKOFF_SECONDS = 60.0
"""Maximum number of seconds between two attempts to publish a transaction that the node refuses."""

MAX_WATCHED = 1_024
"""Maximum number of transactions in memory. The oldest is dropped first."""

GIVEN_UP = 144
"""Number of blocks after which the host stops publishing a transaction that does not confirm."""

log = logging.getLogger("grail_host")


@dataclass
class _WatchedTx:
    """A signed transaction, which spends `outpoint`.

    - `tx`: None until the transaction was seen in the mempool.
    - `seen`: the last spend of `outpoint` that was fetched from the mempool.
    - `since`: the height at which the host began to watch it.
    - `spent_at`: the height at which the host first saw that a block spends `outpoint`.
    """

    outpoint: OutPoint
    tx: Tx | None = None
    seen: Txid | None = None
    since: int | None = None
    spent_at: int | None = None
    tries: int = 0
    retry_at: float = 0.0


@dataclass
class Rebroadcaster:
    """Watches signed transactions on the operator's own node.

    A transaction is deleted from `journal` when it is no longer watched.
    """

    node: Node
    network: Network
    journal: CommitJournal = field(default_factory=CommitJournal)
    _watched: OrderedDict[Family, _WatchedTx] = field(init=False, default_factory=OrderedDict)

    def watch_tx(self, family: Family, outpoint: OutPoint) -> None:
        """Begin to watch a signed transaction, which spends this guarded output."""
        self._watched.setdefault(family, _WatchedTx(outpoint))
        if len(self._watched) > MAX_WATCHED:
            self._stop_watching(next(iter(self._watched)))

    async def run(self) -> None:
        """Call `rebroadcast_lost_txs` at intervals until cancelled. Errors are logged."""
        await asyncio.sleep(POLL_SECONDS)  # nothing is signed yet when a host starts
        await run_periodically(
            "rebroadcasting signed transactions",
            self.rebroadcast_lost_txs,
            POLL_SECONDS,
            spread=0.5,
        )

    async def rebroadcast_lost_txs(self) -> None:
        """Publish transactions that the node has lost. Raises `Unavailable` or `NodeError`."""
        entries = list(self._watched.items())
        if not entries:
            return
        outpoints = [entry.outpoint for _, entry in entries]
        height = await self.node.getblockcount()
        spenders = await self.node.spenders(outpoints)
        coins = await self.node.gettxouts(outpoints)
        lost_txids = set[Txid]()
        for (family, entry), coin in zip(entries, coins, strict=True):
            entry.since = entry.since or height
            is_in_mempool = entry.outpoint in spenders
            is_unspent = coin is not None or (
                not is_in_mempool and entry.outpoint.txid in lost_txids
            )
            entry.spent_at = None if is_in_mempool or is_unspent else entry.spent_at or height
            is_final = entry.spent_at is not None and height >= entry.spent_at + self.network.k
            if is_final or height > entry.since + GIVEN_UP:
                self._stop_watching(family)
            elif is_in_mempool:
                await self._cache_mempool_version(family, entry, spenders[entry.outpoint])
            elif is_unspent and entry.tx is not None:
                lost_txids.add(entry.tx.txid)
                await self._rebroadcast_tx(entry, entry.tx)

    def _stop_watching(self, family: Family) -> None:
        self._watched.pop(family, None)
        self.journal.drop(family)

    async def _cache_mempool_version(
        self, family: Family, entry: _WatchedTx, spender: Txid
    ) -> None:
        """Cache the mempool's version of a transaction, but not a conflicting transaction."""
        if spender != entry.seen:
            tx = Tx.parse(await self.node.getrawtransaction(spender))
            entry.seen = spender
            if family_of(self.network.id, tx) == family:
                entry.tx = tx
                log.info(
                    "transaction %s is in the mempool; it will be sent again if it is lost", tx.txid
                )

    async def _rebroadcast_tx(self, entry: _WatchedTx, tx: Tx) -> None:
        now = time.monotonic()
        if now < entry.retry_at or await self.node.spenders([txin.outpoint for txin in tx.inputs]):
            return
        try:
            await self.node.sendrawtransaction(tx.serialize())
        except NodeError as exc:
            entry.retry_at = now + min(
                POLL_SECONDS * 2.0 ** min(entry.tries, 20), MAX_BACKOFF_SECONDS
            )
            entry.tries += 1
            log.info("the node refuses to take transaction %s again: %s", tx.txid, exc)
        else:
            entry.tries = 0
            entry.retry_at = 0.0
            log.info("published %s again", tx.txid)
