"""The mempool: unconfirmed transactions, the dependencies between them, and the limits.

The module `relay` decides which transactions may enter.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from itertools import takewhile
from typing import Self

from grail.bitcoin.tx import Tx
from grail.types import OutPoint, Txid

MIN_RATE = 100
"""Minimum fee rate in sats per 1,000 vB. A replacement must also pay this rate on top of the fees
of the transactions that it replaces."""
MAX_CLUSTER = 64
"""Maximum number of transactions in a cluster. A cluster is a group of transactions that are
connected by unconfirmed outputs."""
MAX_CLUSTER_WEIGHT = 404_000
"""Maximum weight of a cluster."""
HALF_LIFE = 12 * 60 * 60
"""A full mempool raises its minimum fee rate. Afterwards, the rate halves in this many seconds."""


@dataclass(frozen=True, slots=True, eq=False)
class MempoolTx:
    """An unconfirmed transaction.

    - `time`: when the transaction arrived, in seconds since 1970.
    - `height`: the chain's height when the transaction arrived.
    - `usage`: the memory that the transaction takes, in bytes.
    """

    tx: Tx
    fee: int
    time: int
    height: int
    usage: int


@dataclass(frozen=True, slots=True, eq=False)
class Chunk:
    """Transactions of one cluster that are mined together, because children pay for parents."""

    txids: frozenset[Txid]
    fee: int
    weight: int

    @property
    def rate(self) -> float:
        """The fee in sats for each unit of weight."""
        return self.fee / self.weight


class Mempool:
    """The unconfirmed transactions by txid.

    `spenders` has the spending transaction for each outpoint. `limit` is in bytes of memory as
    Bitcoin Core counts them, and `expiry` is in seconds.
    """

    def __init__(self, limit: int, expiry: int) -> None:
        self.limit = limit
        self.expiry = expiry
        self.entries: dict[Txid, MempoolTx] = {}
        self.spenders: dict[OutPoint, Txid] = {}
        self.usage = 0
        self._children: dict[Txid, frozenset[Txid]] = {}
        self._chunks: dict[Txid, Chunk] = {}
        self._rolling_min_rate = 0.0
        self._rate_updated_at = 0
        self._rate_decays = False

    def copy(self) -> Self:
        """Return an independent copy with the same transactions."""
        clone = type(self).__new__(type(self))
        for name, value in self.__dict__.items():
            clone.__dict__[name] = value.copy() if isinstance(value, dict) else value
        return clone

    # ---- dependencies

    def parents(self, tx: Tx) -> set[Txid]:
        """Return the unconfirmed transactions whose outputs a transaction spends."""
        return {txin.outpoint.txid for txin in tx.inputs} & self.entries.keys()

    def children(self, txid: Txid) -> frozenset[Txid]:
        """Return the unconfirmed transactions that spend a transaction's outputs."""
        return self._children.get(txid, frozenset())

    def ancestors(self, txids: Iterable[Txid]) -> set[Txid]:
        """Return these transactions, and all unconfirmed transactions on which they depend."""
        return _collect_reachable_txids(txids, lambda txid: self.parents(self.entries[txid].tx))

    def find_descendants(self, txids: Iterable[Txid]) -> set[Txid]:
        """Return these transactions, and all unconfirmed transactions that depend on them."""
        return _collect_reachable_txids(txids, self.children)

    def cluster(
        self, txids: Iterable[Txid], without: frozenset[Txid] | set[Txid] = frozenset()
    ) -> set[Txid]:
        """Return all transactions that are connected to these.

        Connections through the transactions in `without` do not count.
        """
        return _collect_reachable_txids(
            txids,
            lambda txid: (self.children(txid) | self.parents(self.entries[txid].tx)) - without,
        )

    # ---- adding and removing

    def add(self, entry: MempoolTx) -> None:
        """Add a transaction. If it comes from an undone block, its children may be here already."""
        tx = entry.tx
        txid = tx.txid
        self.entries[txid] = entry
        self.usage += entry.usage
        outpoints = (OutPoint(txid, vout) for vout in range(len(tx.outputs)))
        spenders = (self.spenders.get(outpoint) for outpoint in outpoints)
        self._children[txid] = frozenset(spender for spender in spenders if spender is not None)
        self.spenders.update((txin.outpoint, txid) for txin in tx.inputs)
        for parent in self.parents(tx):
            self._children[parent] |= {txid}
        self._invalidate_chunks([txid])

    def remove(self, txids: Iterable[Txid]) -> None:
        """Remove these transactions. Transactions that depend on them stay."""
        removed_txids = list(txids)
        self._invalidate_chunks(removed_txids)
        for txid in removed_txids:
            entry = self.entries.pop(txid)
            self.usage -= entry.usage
            del self._children[txid]
            for txin in entry.tx.inputs:
                del self.spenders[txin.outpoint]
            for parent in self.parents(entry.tx):
                self._children[parent] -= {txid}

    def mined(self, txs: Iterable[Tx], now: int) -> None:
        """Remove the transactions of a new block, and all transactions that conflict with them."""
        for tx in txs:
            if tx.txid in self.entries:
                self.remove([tx.txid])
            conflicts = {self.spenders.get(txin.outpoint) for txin in tx.inputs} - {None}
            self.remove(self.find_descendants(txid for txid in conflicts if txid is not None))
        self._rate_updated_at = now
        self._rate_decays = True

    def _invalidate_chunks(self, txids: Iterable[Txid]) -> None:
        for txid in self.cluster(txids):
            self._chunks.pop(txid, None)

    # ---- the order of mining

    def chunk(self, txid: Txid) -> Chunk:
        """Return the chunk that contains a transaction."""
        if txid not in self._chunks:
            for chunk in self._split_into_chunks(self.cluster([txid])):
                self._chunks.update(dict.fromkeys(chunk.txids, chunk))
        return self._chunks[txid]

    def _split_into_chunks(self, cluster: Iterable[Txid]) -> list[Chunk]:
        """Split a cluster into chunks, in the order in which they are mined.

        Each step takes a transaction and its remaining ancestors: the set with the best fee rate.
        """
        chunks: list[Chunk] = []
        ancestor_sets = {txid: frozenset(self.ancestors([txid])) for txid in cluster}
        while ancestor_sets:
            chunk = max(
                map(self._make_chunk, ancestor_sets.values()), key=lambda candidate: candidate.rate
            )
            ancestor_sets = {
                txid: ancestors - chunk.txids for txid, ancestors in ancestor_sets.items()
            }
            ancestor_sets = {
                txid: ancestors for txid, ancestors in ancestor_sets.items() if ancestors
            }
            while chunks and chunk.rate >= chunks[-1].rate:  # it also pays for the chunk before it
                chunk = self._make_chunk(chunk.txids | chunks.pop().txids)
            chunks.append(chunk)
        return chunks

    def _make_chunk(self, txids: frozenset[Txid]) -> Chunk:
        entries = [self.entries[txid] for txid in txids]
        return Chunk(
            txids, sum(entry.fee for entry in entries), sum(entry.tx.weight for entry in entries)
        )

    def best_first(self) -> list[Chunk]:
        """Return all chunks in the order in which they are mined."""
        if not self.entries:
            return []
        chunks = dict.fromkeys(map(self.chunk, self.entries))
        return sorted(chunks, key=lambda chunk: -chunk.rate)

    # ---- the size limit

    def least_rate(self, now: int) -> int:
        """Return the minimum fee rate in sats per 1,000 vB. It is 0 until the mempool fills up.

        Evicting transactions raises the rate. From the next block on, the rate falls again, and
        faster while the mempool is less than half full.
        """
        if self._rate_decays and self._rolling_min_rate and now > self._rate_updated_at + 10:
            decay_speed = (
                4 if self.usage < self.limit // 4 else 2 if self.usage < self.limit // 2 else 1
            )
            self._rolling_min_rate /= 2 ** ((now - self._rate_updated_at) * decay_speed / HALF_LIFE)
            self._rate_updated_at = now
            if self._rolling_min_rate < MIN_RATE / 2:
                self._rolling_min_rate = 0.0
        min_rate = int(self._rolling_min_rate + 0.5)
        return max(min_rate, MIN_RATE) if self._rolling_min_rate and self._rate_decays else min_rate

    def tidy(self, now: int) -> None:
        """Drop transactions that are too old. If the mempool is still full, drop the cheapest."""
        cutoff = now - self.expiry
        # oldest first
        expired_entries = takewhile(lambda entry: entry.time < cutoff, self.entries.values())
        self.remove(self.find_descendants([entry.tx.txid for entry in expired_entries]))
        if self.usage <= self.limit:
            return
        chunks = self.best_first()
        while self.usage > self.limit:
            cheapest = chunks.pop()
            rate_per_kvb = cheapest.fee * 1_000 // -(-cheapest.weight // 4) + MIN_RATE
            if rate_per_kvb > self._rolling_min_rate:
                self._rolling_min_rate = float(rate_per_kvb)
                self._rate_decays = False
            self.remove(cheapest.txids)


def _collect_reachable_txids(
    txids: Iterable[Txid], get_neighbors: Callable[[Txid], Iterable[Txid]]
) -> set[Txid]:
    reachable = set(txids)
    todo = list(reachable)
    while todo:
        new_txids = set(get_neighbors(todo.pop())) - reachable
        reachable |= new_txids
        todo += new_txids
    return reachable


def memory(tx: Tx) -> int:
    """Estimate the memory that Bitcoin Core counts for a transaction in the mempool, in bytes.

    Each allocation takes 16 additional bytes, and is rounded up to a multiple of 16. Short scripts
    need no allocation.
    """
    scripts = [txin.script_sig for txin in tx.inputs] + [output.script for output in tx.outputs]
    allocations = [len(script) for script in scripts if len(script) > 36]
    allocations += [len(item) for txin in tx.inputs for item in txin.witness]
    allocations += [24 * len(txin.witness) for txin in tx.inputs]
    allocations += [112 * len(tx.inputs), 48 * len(tx.outputs)]
    return 708 + 64 * len(tx.inputs) + sum((size + 31) // 16 * 16 for size in allocations if size)
