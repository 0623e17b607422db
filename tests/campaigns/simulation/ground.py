"""The chain of one schedule: blocks on the market's, the mempools, forks.

Everybody sees the same blocks, each at his own time; what a block may hold is decided here by
plain rules: every input exists on that chain and is unspent.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from fakes.made_chain import Block, MadeChain

from grail.bitcoin.tx import Tx
from grail.types import OutPoint, Txid, TxOut
from simulation.crew import crew, per_crew
from simulation.market import market
from simulation.mempools import Mempools
from simulation.schedule import Schedule


@per_crew
def _unspent() -> dict[OutPoint, TxOut]:
    """What is unspent on the market's chain."""
    found: dict[OutPoint, TxOut] = {}
    for block in market().world.chain.blocks:
        apply(found, block)
    return found


def apply(unspent: dict[OutPoint, TxOut], block: Block) -> None:
    """What a block takes out of the unspent outputs, and what it adds."""
    for tx in block.txs:
        for txin in tx.inputs:
            unspent.pop(txin.outpoint, None)
        unspent.update((tx.outpoint(vout), out) for vout, out in enumerate(tx.outputs))


@dataclass
class Ground:
    """The best chain with its unspent outputs, what any block ever had, and the mempools."""

    schedule: Schedule = field(default_factory=lambda: Schedule(0, ()))
    chain: MadeChain = field(init=False)
    base: int = field(init=False)
    unspent: dict[OutPoint, TxOut] = field(init=False)
    mempools: Mempools = field(init=False)
    ever: dict[Txid, Tx] = field(init=False, default_factory=dict)

    def __post_init__(self) -> None:
        world = market().world
        self.base = world.chain.height
        self.chain = world.chain.fork(self.base)
        self.unspent = dict(_unspent())
        self.mempools = Mempools(self.schedule, crew().size, lambda o: o in self.unspent)

    @property
    def above(self) -> list[Block]:
        """The best chain's blocks above the market's."""
        return self.chain.blocks[self.base + 1 - self.chain.start :]

    def mine(self, *first: Tx, empty: bool = False) -> Block:
        """A block with these, and with what the miners have, as far as their inputs are unspent."""
        unspent, chosen = dict(self.unspent), []
        for tx in () if empty else (*first, *self.mempools.miners.txs.values()):
            if all(txin.outpoint in unspent for txin in tx.inputs):
                for txin in tx.inputs:
                    del unspent[txin.outpoint]
                unspent.update((tx.outpoint(vout), out) for vout, out in enumerate(tx.outputs))
                chosen.append(tx)
        return self._added(chosen)

    def reorganise(self, depth: int, *, empty: bool) -> None:
        """Replace the last blocks by as many and one more: empty ones, or with what waits."""
        depth = min(depth, len(self.above))
        undone = [tx for block in self.above[len(self.above) - depth :] for tx in block.txs[1:]]
        self.chain = self.chain.fork(self.chain.height - depth)
        self.unspent = dict(_unspent())
        for block in self.above:
            apply(self.unspent, block)
        self.mempools.follow(undone)
        for _ in range(depth + 1):
            self.mine(empty=empty)

    def _added(self, txs: Sequence[Tx]) -> Block:
        block = self.chain.mine(*txs)
        apply(self.unspent, block)
        self.ever.update((tx.txid, tx) for tx in txs)
        self.mempools.follow()
        return block
