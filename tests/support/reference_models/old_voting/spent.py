"""Records which outpoints are spent in blocks, and which transactions can no longer confirm.

This was rule 6 of voting in release 0.3. Suppose that a block has a transaction that spends
an input of transaction T, or of an unconfirmed ancestor of T. Then T can confirm only if a
reorganisation removes this block:

- When the block is `void_depth` deep in this enclave's chain, the enclave refuses T.
- When the block is `void_depth` deep in the chains of a quorum of enclaves, T is dead. An earlier
  decision to sign T then blocks no other transaction.
- When the block is `k` deep (6 on a devnet), the spend is final, and the enclave deletes what it
  stored about T.

Each record names its block, and counts only while the block is on the heaviest chain. So T is valid
again after a reorganisation.

A family is all versions of a transaction that differ only in the amount of the change output. If a
family is dead, none of its versions can confirm.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from typing import TypeVar

from grail.bitcoin.tx import Tx
from grail.errors import InvalidInput
from grail.protocol.rounds.certificates import Proposal, family_of
from grail.protocol.rounds.messages import Family
from grail.runtime.copying import Immutable, copied
from grail.types import BlockHash, OutPoint, Txid

K = TypeVar("K")
V = TypeVar("V")

MAX_MARKS = 100_000
"""Maximum number of outpoints whose spender is recorded. That many take some 30 MB. The oldest
record is deleted first. It can be restored: hosts look for such spends on their Bitcoin nodes, and
anybody can send a spend to the enclave again."""

MAX_LOST = 4_096
"""Maximum number of dead transactions, and of dead families. The oldest one is deleted first."""

MAX_PATH = 512
"""Maximum length of a chain of unconfirmed transactions, from a conflicting transaction to its last
descendant. A mempool allows a few dozen, but a reorganisation can make the transactions of several
blocks unconfirmed again."""


@dataclass(frozen=True, slots=True)
class Lost:
    """An unconfirmed transaction that a transaction in a block makes invalid.

    `family` is None if other versions of the transaction can still confirm.
    """

    txid: Txid
    family: Family | None


@dataclass(frozen=True, slots=True)
class Spend:
    """A transaction in a block. `lost` has the transactions that it makes invalid."""

    txid: Txid
    family: Family
    inputs: tuple[OutPoint, ...]
    block: BlockHash
    lost: tuple[Lost, ...] = ()


@dataclass(frozen=True, slots=True)
class Mark(Immutable):
    """The transaction that spent an outpoint, and its block."""

    txid: Txid
    family: Family
    block: BlockHash


def read_spend(network: bytes, tx: Tx, block: BlockHash, path: Sequence[Tx] = ()) -> Spend:
    """Return the `Spend` of a confirmed transaction.

    `path` has the unconfirmed transactions that the confirmed one makes invalid. Each of them must
    spend an outpoint that the confirmed one spent, or an output of an earlier transaction in the
    path. Otherwise, this function raises `InvalidInput`.
    """
    own = family_of(network, tx)
    inputs = tuple(txin.outpoint for txin in tx.inputs)
    taken, gone = set(inputs), set[Txid]()
    lost = []
    if len(path) > MAX_PATH:
        raise InvalidInput(f"spend: {len(path)} transactions, expected at most {MAX_PATH}")
    for each in path:
        spends = {txin.outpoint for txin in each.inputs}
        hangs = any(outpoint.txid in gone for outpoint in spends)
        if each.txid == tx.txid or not (hangs or taken & spends):
            raise InvalidInput(f"spend: transaction {each.txid} does not conflict with {tx.txid}")
        named = family_of(network, each)
        # If both transactions are of one family, a version of that family has confirmed, so the
        # family is not lost.
        lost.append(Lost(each.txid, named if hangs or named != own else None))
        gone.add(each.txid)
    return Spend(tx.txid, own, inputs, block, tuple(lost))


@dataclass
class SpentLog:
    """The spends in blocks that one enclave knows.

    - `depth`: returns a block's depth, or 0 if the block is not on the heaviest chain.
    - `shared`: returns a block's depth in the part of the chain that a quorum has. `shared` is None
      if enclaves do not report their chains.
    """

    depth: Callable[[BlockHash], int]
    void_depth: int
    k: int
    shared: Callable[[BlockHash], int] | None = None
    _marks: OrderedDict[OutPoint, Mark] = field(init=False, default_factory=OrderedDict, repr=False)
    _lost: OrderedDict[Txid, BlockHash] = field(init=False, default_factory=OrderedDict, repr=False)
    _dead: OrderedDict[Family, BlockHash] = field(
        init=False, default_factory=OrderedDict, repr=False
    )
    """Families that this enclave voted for, and that can no longer confirm. They have a table of
    their own, so that strangers cannot evict them by reporting invented families."""
    _told: OrderedDict[Family, BlockHash] = field(
        init=False, default_factory=OrderedDict, repr=False
    )
    """Families that can no longer confirm, and that this enclave knows only from others."""

    def copy(self) -> SpentLog:
        """Return an independent copy."""
        return copied(
            self,
            _marks=self._marks.copy(),
            _lost=self._lost.copy(),
            _dead=self._dead.copy(),
            _told=self._told.copy(),
        )

    def note(
        self, spend: Spend, concerned: Collection[OutPoint], known: Collection[Family]
    ) -> bool:
        """Record those inputs of a spend that are in `concerned`, and what the spend makes invalid.

        Returns True if the spend is new and affects one of the `known` families. The caller then
        checks these families again. Other families do not count, because anybody could invent
        invalid transactions just to cause this work (threat S33).
        """
        mark, new = Mark(spend.txid, spend.family, spend.block), False
        for outpoint in spend.inputs:
            old = self._marks.get(outpoint)
            if outpoint in concerned and (old is None or self.depth(old.block) == 0):
                _put(self._marks, outpoint, mark, MAX_MARKS)
                new = True
        parents = set[Txid]()
        for lost in spend.lost:
            if self._mark(self._lost, lost.txid, spend.block):
                parents.add(lost.txid)
            if lost.family is not None and self._mark(self._told, lost.family, spend.block):
                new = new or lost.family in known
        return new or (bool(parents) and not parents.isdisjoint(o.txid for o in concerned))

    def mark_dead(self, name: Family, block: BlockHash) -> None:
        """Mark a family as dead for as long as this block is on the chain."""
        self._mark(self._dead, name, block)

    def _mark(self, table: OrderedDict[K, BlockHash], name: K, block: BlockHash) -> bool:
        """Record the block that makes `name` invalid, unless a block at least as deep does so."""
        known = table.get(name)
        deeper = known is None or self.depth(known) < self.depth(block)
        if deeper:
            _put(table, name, block, MAX_LOST)
        return deeper

    def conflict(self, proposal: Proposal, shown: Sequence[Spend] = ()) -> BlockHash | None:
        """Return the block because of which a transaction cannot confirm, or None.

        `shown` are spends that came with the request, and need not be recorded here.
        """
        for spend in shown:
            rival = spend.family != proposal.family and self._void(spend.block)
            if rival and not proposal.spends.isdisjoint(spend.inputs):
                return spend.block
        return self._first_conflict(proposal, self._void)

    def dead_by(self, proposal: Proposal) -> BlockHash | None:
        """Return the block that makes a transaction dead, if a quorum has that block; else None."""
        return self._first_conflict(proposal, self._void_for_all)

    def over(self, proposal: Proposal) -> bool:
        """Whether a conflict is k blocks deep, so that the transaction can never confirm."""
        return self._first_conflict(proposal, lambda b: self._agreed(b) >= self.k) is not None

    def _first_conflict(
        self, proposal: Proposal, void: Callable[[BlockHash], bool]
    ) -> BlockHash | None:
        for outpoint in proposal.spends:
            mark, lost = self._marks.get(outpoint), self._lost.get(outpoint.txid)
            if mark is not None and mark.family != proposal.family and void(mark.block):
                return mark.block
            if lost is not None and void(lost):
                return lost
        return self._dead_family(proposal.family, void)

    def family_conflict(self, name: Family) -> BlockHash | None:
        """Return the block because of which a family cannot confirm, or None."""
        return self._dead_family(name, self._void)

    def _dead_family(self, name: Family, void: Callable[[BlockHash], bool]) -> BlockHash | None:
        blocks = filter(None, (self._dead.get(name), self._told.get(name)))
        return next(filter(void, blocks), None)

    def settled(self, outpoint: OutPoint) -> Mark | None:
        """Return the spend of an outpoint if it is k blocks deep."""
        mark = self._marks.get(outpoint)
        return mark if mark is not None and self._agreed(mark.block) >= self.k else None

    def dead(self) -> frozenset[Family]:
        """Return the families that cannot confirm on the chain that a quorum of enclaves has."""
        every = (*self._dead.items(), *self._told.items())
        return frozenset(name for name, block in every if self._void_for_all(block))

    def state(self) -> list[object]:
        """Return all records, ready for CBOR."""
        return [
            [
                [o.serialize(), bytes(m.txid), m.family, bytes(m.block)]
                for o, m in self._marks.items()
            ],
            [[bytes(txid), bytes(block)] for txid, block in self._lost.items()],
            [[name, bytes(block)] for name, block in self._dead.items()],
            [[name, bytes(block)] for name, block in self._told.items()],
        ]

    def _void(self, block: BlockHash) -> bool:
        return self.depth(block) >= self.void_depth

    def _void_for_all(self, block: BlockHash) -> bool:
        return self._agreed(block) >= self.void_depth

    def _agreed(self, block: BlockHash) -> int:
        return (self.shared or self.depth)(block)


def _put(table: OrderedDict[K, V], key: K, value: V, most: int) -> None:
    table.pop(key, None)
    table[key] = value
    if len(table) > most:
        table.popitem(last=False)
