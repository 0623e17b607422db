"""Rebuilds an app's maps from the chain: each state of the pool has the writes of its action.

A wallet keeps the trees in its store, so that a later program hashes only the newer writes. The
file is a cache. It names a coin of the pool, whose txid fixes all earlier states and so the trees.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary

from grail import codec
from grail.contract.description import Description
from grail.contract.maps.journal import MapShape
from grail.contract.maps.tree import Tree
from grail.errors import DecodeError, GrailError, Unavailable
from grail.payments.block_state import charms_at
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.state import kind_of
from grail.storage.store import APPS
from grail.types import OutPoint

SAVE_AFTER = 16
"""The index is saved when the writes since the last saving are 1 in this many of its entries. So
saving takes a constant time for each write."""

_FORMAT = b"grail/maps/1"


class MapIndex:
    """An app's maps at one coin of its pool. It moves to any other coin, forwards or backwards."""

    def __init__(self, description: Description, contract: Contract) -> None:
        assert description.journal is not None  # the caller has found maps
        # Not the whole description: it may refer to its session, which would then never be freed.
        self._name, self._fields = description.name, description.coins[0].fields
        self._journal = description.journal
        self._contract = contract
        self._file = f"{APPS}/{hashlib.sha256(bytes(contract)).hexdigest()}.maps"
        self._trees: list[Tree] = []
        self._marks: dict[OutPoint | None, list[int]] = {}
        """The pool's coins to which the trees can rewind, the oldest first. None is the start."""
        self._unsaved = 0

    def at(self, session: Session, pool: OutPoint | None) -> Sequence[Tree]:
        """Return the maps at a coin of the pool, or with None those before the deployment.

        The trees are valid until the next call. Raises `DecodeError` and `Unavailable`.
        """
        if not self._marks and pool is not None:
            self._load(session)
        missing, known = [], pool
        while known is not None and known not in self._marks:
            missing.append(known)
            known = self._before(session, known)
        if known not in self._marks:  # the saved coin is not an ancestor, or there is none
            self._trees = [Tree(shape) for shape in self._journal.maps]
            self._marks = {None: [0] * len(self._trees)}
        while next(reversed(self._marks)) != known:  # a reorganisation, an undo, or a lost race
            self._marks.popitem()
        for tree, mark in zip(self._trees, self._marks[known], strict=True):
            tree.rewind(mark)
        try:
            self._replay(session, missing[::-1])
        except BaseException:
            self._marks = {}
            raise
        return self._trees

    def _replay(self, session: Session, coins: Sequence[OutPoint]) -> None:
        trees = {tree.shape.name: tree for tree in self._trees}
        confirmed = (c for c in reversed(coins) if session.ledger.confirmed_at(c.txid) is not None)
        lasting = next(confirmed, None)
        for coin in coins:
            state = self._state(session, coin)
            for shape, row in self._journal.read(state):
                if isinstance(shape, MapShape):
                    keys = len(shape.keys)
                    trees[shape.name].put(row[:keys], row[keys:])
                    self._unsaved += 1
            # A later write could cover up an entry that the deployer has hidden in a first root.
            is_first = next(reversed(self._marks)) is None
            if is_first or coin in (lasting, coins[-1]):
                self._check(state)
            if is_first:
                self._unsaved += sum(len(tree.entries) for tree in self._trees)
            self._marks[coin] = [tree.mark for tree in self._trees]
            if coin == lasting:
                self._save(session, coin)

    def _state(self, session: Session, coin: OutPoint) -> list[Any]:
        state: list[Any] | None = charms_at(session, coin).get(self._contract.nft)
        if state is None:
            raise self._no_past()
        return state

    def _before(self, session: Session, coin: OutPoint) -> OutPoint | None:
        """Return the pool's coin that the transaction of this coin has spent, if there is one."""
        tx, nft = session.ledger.ever_seen(coin.txid), self._contract.nft
        if tx is None:
            raise self._no_past()
        spent = (txin.outpoint for txin in tx.inputs)
        return next((at for at in spent if kind_of(charms_at(session, at).get(nft)) == 0), None)

    def _no_past(self) -> Unavailable:
        return Unavailable(
            f"{self._name} has maps, and this connection lacks a part of its history",
            hint="try again; the chain may have changed meanwhile",
        )

    def _check(self, state: Sequence[Any]) -> None:
        names = [name for name, _ in self._fields]
        fields = dict(zip(names, state[1:], strict=True))
        for tree in self._trees:
            shape, size = tree.shape, tree.size
            stated = fields[shape.root_field], fields[shape.size_field]
            if (
                max(size, len(tree.entries)) > shape.capacity
                or (tree.root.to_bytes(32), size) != stated
            ):
                raise DecodeError(
                    f"{self._name}.{shape.name} is not what the app has published: it "
                    "may have hidden entries",
                    hint="do not use this app",
                )

    # ---- on disk

    def _seal(self, body: bytes) -> bytes:
        return hashlib.sha256(_FORMAT + bytes(self._contract) + body).digest()

    def _save(self, session: Session, coin: OutPoint) -> None:
        if self._unsaved and self._unsaved * SAVE_AFTER >= sum(len(t.entries) for t in self._trees):
            body = codec.encode([coin.serialize(), [tree.save() for tree in self._trees]])
            self._unsaved = 0
            with suppress(Unavailable):  # a full disk only makes the next program slower
                session.store.write(self._file, self._seal(body) + body)

    def _load(self, session: Session) -> None:
        """Start from the saved trees, unless they are damaged, or of another app or chain."""
        with suppress(GrailError, TypeError, ValueError):
            raw = session.store.read(self._file) or b""
            if raw[:32] == self._seal(raw[32:]):
                at, saved = codec.decode(raw[32:], max_bytes=len(raw))
                coin = OutPoint.parse(at)
                self._trees = [*map(Tree, self._journal.maps, saved)]
                if len(self._trees) == len(self._journal.maps):
                    self._check(self._state(session, coin))
                    self._marks = {coin: [0] * len(self._trees)}


_indexes: WeakKeyDictionary[Session, dict[tuple[Contract, bytes], MapIndex]] = WeakKeyDictionary()


def trees_at(
    session: Session, description: Description, contract: Contract, pool: OutPoint | None
) -> Sequence[Tree]:
    """Return an app's maps at a coin of its pool. See `MapIndex.at`."""
    if description.journal is None or not description.journal.maps:
        return ()
    # before a deployment, different apps have the same placeholder as their contract
    known, key = _indexes.setdefault(session, {}), (contract, description.compiled.vk)
    if key not in known:
        known[key] = MapIndex(description, contract)
    return known[key].at(session, pool)
