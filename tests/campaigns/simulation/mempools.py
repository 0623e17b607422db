"""The mempools of one schedule: the miners', and one for each host.

A node may refuse any transaction for no stated reason, never hear of it, or lose it. The hosts' real
`Prechecks` ask these nodes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from random import Random

from grail.bitcoin.tx import Tx
from grail.errors import NodeError
from grail.node.node import NOT_FOUND, MempoolEntry, MempoolInfo, Node, UnspentOutput
from grail.types import BlockHash, OutPoint, Sats, Txid
from simulation.schedule import Schedule

Unspent = Callable[[OutPoint], bool]
"""Whether an output is in a block of the best chain, and spent in none."""


class Mempool:
    """One node's unconfirmed transactions, parents first."""

    def __init__(self, unspent: Unspent) -> None:
        self.unspent = unspent
        self.txs: dict[Txid, Tx] = {}
        self.spenders: dict[OutPoint, Tx] = {}

    def exists(self, outpoint: OutPoint) -> bool:
        """Whether the node knows an output that no block spends."""
        return outpoint.txid in self.txs or self.unspent(outpoint)

    def add(self, tx: Tx, *, replaces: bool = False) -> bool:
        """Take a transaction if its inputs exist. Returns whether the mempool has it now."""
        spent = [txin.outpoint for txin in tx.inputs]
        if tx.txid in self.txs or not all(map(self.exists, spent)):
            return tx.txid in self.txs
        rivals = {self.spenders[each].txid for each in spent if each in self.spenders}
        if rivals and replaces:
            self.refill([*(each for each in self.txs.values() if each.txid not in rivals), tx])
        elif not rivals:
            self.txs[tx.txid] = tx
            self.spenders.update(dict.fromkeys(spent, tx))
        return tx.txid in self.txs

    def refill(self, txs: Iterable[Tx] = ()) -> None:
        """Keep these transactions and no others, as far as they are valid."""
        wanted, self.txs, self.spenders = list(txs), {}, {}
        for tx in wanted:
            self.add(tx)


class Mempools:
    """All mempools. Users publish to the miners' node, which relays to the hosts' nodes."""

    def __init__(self, schedule: Schedule, hosts: int, unspent: Unspent) -> None:
        self.miners = Mempool(unspent)
        self.hosts = [Mempool(unspent) for _ in range(hosts)]
        self.sent: dict[Txid, Tx] = {}
        self.counts = Counter[str]()
        self._refuses, self._lacks = schedule.refuses, schedule.lacks
        self._refused: set[Txid] = set()
        self._chance = Random(f"{schedule.seed}/mempools")

    def calm(self) -> None:
        """From now on all nodes take each new transaction. What they refused stays refused."""
        self._refuses = self._lacks = 0.0

    def publish(self, tx: Tx) -> None:
        """Send a signed transaction to the nodes. Raises `NodeError` if they refuse it."""
        if tx.txid not in self.sent and self._chance.random() < self._refuses:
            self._refused.add(tx.txid)
            self.counts["refused by the nodes"] += 1
        self.sent[tx.txid] = tx
        if tx.txid in self._refused or not self._relay(tx):
            raise NodeError("sendrawtransaction: refused", code=-26)

    def release(self) -> None:
        """Send all signed transactions again. The nodes now take those that they refused."""
        self._refused.clear()
        for tx in self.sent.values():
            self._relay(tx)

    def _relay(self, tx: Tx) -> bool:
        replaces = self._chance.random() < 0.5  # whether it pays more than its rivals
        if not self.miners.add(tx, replaces=replaces):
            return False
        for mempool in self.hosts:
            if self._chance.random() >= self._lacks:
                mempool.add(tx, replaces=replaces)
            elif tx.txid not in mempool.txs:
                self.counts["missed by a host's node"] += 1
        return True

    def lose(self, hosts: Iterable[int], *, miners: bool) -> None:
        """Empty the mempools of these hosts, and with `miners` also the miners' mempool."""
        for mempool in [self.hosts[each] for each in hosts] + [self.miners] * miners:
            self.counts["lost by a node"] += len(mempool.txs)
            mempool.refill()

    def follow(self, undone: Sequence[Tx] = ()) -> None:
        """The chain has changed. `undone` are the transactions of blocks that it no longer has."""
        for mempool in (self.miners, *self.hosts):
            mempool.refill([*undone, *mempool.txs.values()])

    def spends(self, outpoint: OutPoint) -> bool:
        """Whether any mempool has a spend of an outpoint."""
        return any(outpoint in mempool.spenders for mempool in (self.miners, *self.hosts))


class HostNode(Node):
    """The answers of a host's node to `Prechecks`. Any fee is enough for this node."""

    def __init__(self, mempool: Mempool) -> None:
        self._mempool = mempool

    async def spenders(self, outpoints: Iterable[OutPoint]) -> dict[OutPoint, Txid]:
        known = self._mempool.spenders
        return {outpoint: known[outpoint].txid for outpoint in outpoints if outpoint in known}

    async def gettxout(self, outpoint: OutPoint, *, mempool: bool = True) -> UnspentOutput | None:
        known, confirmed = self._mempool, self._mempool.unspent(outpoint)
        there = known.exists(outpoint) and outpoint not in known.spenders if mempool else confirmed
        return (
            UnspentOutput(outpoint, Sats(0), b"", int(confirmed), coinbase=False) if there else None
        )

    async def gettxouts(self, outpoints: Sequence[OutPoint]) -> list[UnspentOutput | None]:
        return [await self.gettxout(outpoint) for outpoint in outpoints]

    async def getrawtransaction(self, txid: Txid, _block: BlockHash | None = None) -> bytes:
        return self._waiting(txid).serialize()

    async def getmempoolentry(self, txid: Txid) -> MempoolEntry:
        vsize = self._waiting(txid).vsize
        return MempoolEntry(txid, vsize, Sats(0), 1, 1, (), (), vsize, Sats(0))

    async def getmempoolentries(self, txids: Sequence[Txid]) -> dict[Txid, MempoolEntry]:
        known = [txid for txid in txids if txid in self._mempool.txs]
        return {txid: await self.getmempoolentry(txid) for txid in known}

    async def getmempoolinfo(self) -> MempoolInfo:
        return MempoolInfo(0, 1, Sats(0))

    def _waiting(self, txid: Txid) -> Tx:
        if txid not in self._mempool.txs:
            raise NodeError("Transaction not in mempool", code=NOT_FOUND)
        return self._mempool.txs[txid]
