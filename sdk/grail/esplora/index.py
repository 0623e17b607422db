"""An index in memory of a chain and its mempool. A lookup does not scan the chain."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from hashlib import sha256

from grail.bitcoin.script import ScriptType, classify
from grail.bitcoin.spv import Header, is_coinbase
from grail.bitcoin.tx import Tx
from grail.types import BlockHash, OutPoint, Txid, TxOut


@dataclass(frozen=True, slots=True)
class IndexedBlock:
    """A block of the best chain."""

    hash: BlockHash
    height: int
    header: Header
    txs: Sequence[Tx]


@dataclass(frozen=True, slots=True)
class IndexedTx:
    """A transaction, the outputs that it spends, and its block. `position` counts in its index."""

    tx: Tx
    prevouts: Sequence[TxOut]
    block: IndexedBlock | None
    position: int

    @property
    def fee(self) -> int:
        """The fee in sats. That of a coinbase is 0."""
        if not self.prevouts:
            return 0
        return sum(out.sats for out in self.prevouts) - sum(out.sats for out in self.tx.outputs)


@dataclass(slots=True)
class ScriptTotals:
    """The number and the sats of a script's outputs, under Esplora's names."""

    funded_txo_count: int = 0
    funded_txo_sum: int = 0
    spent_txo_count: int = 0
    spent_txo_sum: int = 0


@dataclass(slots=True)
class ScriptHistory:
    """The transactions of one script, oldest first, and its outputs that they leave unspent."""

    txs: list[IndexedTx] = field(default_factory=list)
    unspent: set[OutPoint] = field(default_factory=set)
    totals: ScriptTotals = field(default_factory=ScriptTotals)

    def list_latest(self, count: int, before: IndexedTx | None = None) -> list[IndexedTx]:
        """Return up to `count` transactions, newest first."""
        end = len(self.txs)
        if before is not None:
            end = bisect_left(self.txs, before.position, key=lambda entry: entry.position)
        return self.txs[max(end - count, 0) : end][::-1]


class TxIndex:
    """Transactions in order, parents first. The last one can be removed again."""

    def __init__(self) -> None:
        self.txs: dict[Txid, IndexedTx] = {}
        self.spenders: dict[OutPoint, tuple[IndexedTx, int]] = {}  # with the input's index
        self._histories: dict[bytes, ScriptHistory] = {}

    def get_history(self, script_hash: bytes) -> ScriptHistory:
        """Return the history of a script. It is empty for an unused one."""
        return self._histories.get(script_hash) or ScriptHistory()

    def push(self, tx: Tx, prevouts: Sequence[TxOut], block: IndexedBlock | None) -> None:
        """Add a transaction."""
        entry = IndexedTx(tx, prevouts, block, len(self.txs))
        self.txs[tx.txid] = entry
        for input_index, txin in enumerate(tx.inputs[: len(prevouts)]):
            self.spenders[txin.outpoint] = entry, input_index
        self._apply(entry, 1)

    def pop(self) -> None:
        """Remove the transaction that was added last."""
        _, entry = self.txs.popitem()
        for txin in entry.tx.inputs[: len(entry.prevouts)]:
            del self.spenders[txin.outpoint]
        self._apply(entry, -1)

    def _apply(self, entry: IndexedTx, sign: int) -> None:
        """Add a transaction to its scripts' histories (1), or take it out of them (-1)."""
        histories = {}
        for outpoint, output, is_spend in _list_movements(entry):
            script_hash = hash_script(output.script)
            history = self._histories.setdefault(script_hash, ScriptHistory())
            histories[script_hash] = history
            if is_spend:
                history.totals.spent_txo_count += sign
                history.totals.spent_txo_sum += sign * output.sats
            else:
                history.totals.funded_txo_count += sign
                history.totals.funded_txo_sum += sign * output.sats
            if is_spend == (sign > 0):
                history.unspent.discard(outpoint)
            else:
                history.unspent.add(outpoint)
        for script_hash, history in histories.items():
            if sign > 0:
                history.txs.append(entry)
            else:
                history.txs.pop()
            if not history.txs:
                del self._histories[script_hash]


class ChainIndex:
    """The blocks of the best chain, their transactions, and those of the mempool."""

    def __init__(self) -> None:
        self.blocks: list[IndexedBlock] = []
        self.blocks_by_hash: dict[BlockHash, IndexedBlock] = {}
        self.confirmed = TxIndex()
        self.mempool = TxIndex()

    @property
    def tip_hash(self) -> BlockHash:
        """The `previous` of the next block. It is all zeros before the genesis block."""
        return self.blocks[-1].hash if self.blocks else BlockHash(bytes(32))

    def connect_block(self, header: Header, txs: Sequence[Tx]) -> None:
        """Add a child of the tip."""
        block = IndexedBlock(header.hash, len(self.blocks), header, txs)
        self.blocks.append(block)
        self.blocks_by_hash[block.hash] = block
        for tx in txs:
            self.confirmed.push(tx, self._find_prevouts(tx), block)

    def disconnect_block(self) -> None:
        """Remove the tip."""
        block = self.blocks.pop()
        del self.blocks_by_hash[block.hash]
        for _ in block.txs:
            self.confirmed.pop()

    def replace_mempool(self, txs: Sequence[Tx]) -> None:
        """Index unconfirmed transactions in this order, but each after its parents.

        A transaction is omitted if a parent is unknown, as when the node has a newer block.
        """
        self.mempool = TxIndex()
        while True:
            count = len(self.mempool.txs)
            for tx in txs:
                parents = (self.find_tx(txin.outpoint.txid) for txin in tx.inputs)
                if self.find_tx(tx.txid) is None and all(parents):
                    self.mempool.push(tx, self._find_prevouts(tx), None)
            if len(self.mempool.txs) in (count, len(txs)):
                return

    def find_tx(self, txid: Txid) -> IndexedTx | None:
        """Return a transaction of the chain or the mempool."""
        return self.confirmed.txs.get(txid) or self.mempool.txs.get(txid)

    def find_spender(self, outpoint: OutPoint) -> tuple[IndexedTx, int] | None:
        """Return the transaction that spends an output, and the index of that input."""
        return self.confirmed.spenders.get(outpoint) or self.mempool.spenders.get(outpoint)

    def list_unspent(self, script_hash: bytes) -> list[tuple[IndexedTx, int]]:
        """Return the transaction and the index of each output that not even the mempool spends."""
        return [
            (part.txs[outpoint.txid], outpoint.vout)
            for part in (self.confirmed, self.mempool)
            for outpoint in sorted(part.get_history(script_hash).unspent)
            if outpoint not in self.mempool.spenders
        ]

    def _find_prevouts(self, tx: Tx) -> tuple[TxOut, ...]:
        prevouts = []
        for txin in () if is_coinbase(tx) else tx.inputs:
            parent = self.find_tx(txin.outpoint.txid)
            assert parent is not None
            prevouts.append(parent.tx.outputs[txin.outpoint.vout])
        return tuple(prevouts)


def hash_script(script: bytes) -> bytes:
    """Return Esplora's script hash. Unlike Electrum's, its bytes are not reversed."""
    return sha256(script).digest()


def _list_movements(entry: IndexedTx) -> Iterator[tuple[OutPoint, TxOut, bool]]:
    """Yield the outputs that a transaction spends (True), and the spendable ones that it makes."""
    for txin, prevout in zip(entry.tx.inputs, entry.prevouts, strict=False):
        yield txin.outpoint, prevout, True
    for vout, output in enumerate(entry.tx.outputs):
        if classify(output.script) != ScriptType.OP_RETURN:
            yield entry.tx.outpoint(vout), output, False
