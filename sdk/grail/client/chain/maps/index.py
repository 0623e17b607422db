"""Rebuilds an app's maps from the chain: each state of the main UTXO has its action's writes.

A wallet keeps the trees in its store, so that a later program hashes only the newer writes. The
file is a cache. It names a coin of the pool, whose txid fixes all earlier states and so the trees.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import Any
from weakref import WeakKeyDictionary

from grail import codec
from grail.contract.compiled.description import Description
from grail.contract.datatypes.maps.journal import MapShape
from grail.contract.datatypes.maps.tree import Tree
from grail.errors import DecodeError, GrailError, Unavailable
from grail.payments.block_state import get_output_charms
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.state import kind_of
from grail.storage.store import APPS
from grail.types import OutPoint, Txid
from grail.wallet.tx_stages import list_stages

SAVE_RATIO = 16
"""The index is saved when the writes since the last saving are 1 in this many of its entries. So
saving takes a constant time for each write."""

_FORMAT = b"grail/maps/1"


class MapIndex:
    """An app's maps at one version of its main UTXO. It can move forwards and backwards."""

    def __init__(self, description: Description, contract: Contract) -> None:
        assert description.journal is not None  # the caller has found maps
        # Not the whole description: it may refer to its session, which would then never be freed.
        self._name = description.name
        self._fields = description.main_utxo.fields
        self._journal = description.journal
        self._contract = contract
        self._file = f"{APPS}/{hashlib.sha256(bytes(contract)).hexdigest()}.maps"
        self._trees: list[Tree] = []
        self._checkpoints: dict[OutPoint | None, list[int]] = {}
        """The pool's coins to which the trees can rewind, the oldest first. None is the start."""
        self._unsaved_writes = 0

    def move_to(self, session: Session, outpoint: OutPoint | None) -> Sequence[Tree]:
        """Return the maps at an outpoint of the main UTXO; for None, those before the deploy.

        The trees are valid until the next call. Raises `DecodeError` and `Unavailable`.
        """
        if not self._checkpoints and outpoint is not None:
            self._load_cache(session)
        missing = []
        ancestor = outpoint
        while ancestor is not None and ancestor not in self._checkpoints:
            missing.append(ancestor)
            ancestor = self._find_previous_outpoint(session, ancestor)
        if ancestor not in self._checkpoints:  # the saved coin is not an ancestor, or there is none
            self._trees = [Tree(shape) for shape in self._journal.maps]
            self._checkpoints = {None: [0] * len(self._trees)}
        # a reorganisation, an undo, or a lost race
        while next(reversed(self._checkpoints)) != ancestor:
            self._checkpoints.popitem()
        for tree, mark in zip(self._trees, self._checkpoints[ancestor], strict=True):
            tree.rewind(mark)
        try:
            self._replay_writes(session, missing[::-1])
        except BaseException:
            self._checkpoints = {}
            raise
        return self._trees

    def move_before_stage(self, session: Session, txid: Txid, stage: int) -> Sequence[Tree]:
        """As `move_to`, for the maps that a stage of a transaction finds."""
        spent = self._find_previous_outpoint(session, OutPoint(txid, 0))
        trees = {tree.shape.name: tree for tree in self.move_to(session, spent)}
        if spent is not None:  # these writes get no checkpoint, so the next move undoes them
            passed_states = self._list_passed_states(session, txid, stage)
            for before, after in pairwise([self._read_state(session, spent), *passed_states]):
                if after != before:
                    self._apply_journal(trees, after)
        return self._trees

    def _replay_writes(self, session: Session, coins: Sequence[OutPoint]) -> None:
        trees = {tree.shape.name: tree for tree in self._trees}
        confirmed = (
            c for c in reversed(coins) if session.ledger.get_confirmation_height(c.txid) is not None
        )
        last_confirmed = next(confirmed, None)
        start = next(reversed(self._checkpoints))
        state = None if start is None else self._read_state(session, start)
        for coin in coins:
            previous_state, state = state, self._read_state(session, coin)
            states = previous_state, *self._list_passed_states(session, coin.txid), state
            for before, after in pairwise(states):
                # Another app's read repeats the state with its journal. Applied again, the writes
                # could move keys to other slots. An action with an equal state has equal roots too.
                if after is not None and after != before:
                    self._apply_journal(trees, after)
            # A later write could cover up an entry that the deployer has hidden in a first root.
            is_first = next(reversed(self._checkpoints)) is None
            if is_first or coin in (last_confirmed, coins[-1]):
                self._check_roots(state)
            if is_first:
                self._unsaved_writes += sum(len(tree.entries) for tree in self._trees)
            self._checkpoints[coin] = [tree.mark for tree in self._trees]
            if coin == last_confirmed:
                self._save_if_due(session, coin)

    def _apply_journal(self, trees: Mapping[str, Tree], state: list[Any]) -> None:
        for shape, row in self._journal.read(state):
            if isinstance(shape, MapShape):
                key_count = len(shape.keys)
                trees[shape.name].put(row[:key_count], row[key_count:])
                self._unsaved_writes += 1

    def _list_passed_states(
        self, session: Session, txid: Txid, stage_count: int | None = None
    ) -> list[list[Any]]:
        """Return the main UTXO's states that a transaction's stages pass on: all, or the first.

        Each action replaces the journal, so the writes of earlier stages are only in these.
        """
        if (tx := session.ledger.get_seen_tx(txid)) is None:
            raise self._make_missing_history_error()
        states = (
            charms.get(self._contract.nft)
            for stage in list_stages(session.ledger, tx)[:stage_count]
            for outpoint, charms in zip(stage.outpoints, stage.spell.outs, strict=True)
            if outpoint.txid != txid
        )
        return [state for state in states if state is not None and kind_of(state) == 0]

    def _read_state(self, session: Session, coin: OutPoint) -> list[Any]:
        state: list[Any] | None = get_output_charms(session, coin).get(self._contract.nft)
        if state is None:
            raise self._make_missing_history_error()
        return state

    def _find_previous_outpoint(self, session: Session, coin: OutPoint) -> OutPoint | None:
        """Return the main UTXO that this coin's transaction has spent, if there is one."""
        tx = session.ledger.get_seen_tx(coin.txid)
        nft = self._contract.nft
        if tx is None:
            raise self._make_missing_history_error()
        spent = (txin.outpoint for txin in tx.inputs)
        return next(
            (
                outpoint
                for outpoint in spent
                if kind_of(get_output_charms(session, outpoint).get(nft)) == 0
            ),
            None,
        )

    def _make_missing_history_error(self) -> Unavailable:
        return Unavailable(
            f"{self._name} has maps, and this connection is missing part of its history",
            hint="try again; the chain may have changed meanwhile",
        )

    def _check_roots(self, state: Sequence[Any]) -> None:
        names = [name for name, _ in self._fields]
        fields = dict(zip(names, state[1:], strict=True))
        for tree in self._trees:
            shape = tree.shape
            size = tree.size
            published = fields[shape.root_field], fields[shape.size_field]
            if (
                max(size, len(tree.entries)) > shape.capacity
                or (tree.root.to_bytes(32), size) != published
            ):
                raise DecodeError(
                    f"{self._name}.{shape.name} differs from what the app published: it "
                    "may have hidden entries",
                    hint="do not use this app",
                )

    # ---- on disk

    def _compute_checksum(self, body: bytes) -> bytes:
        return hashlib.sha256(_FORMAT + bytes(self._contract) + body).digest()

    def _save_if_due(self, session: Session, coin: OutPoint) -> None:
        if self._unsaved_writes and self._unsaved_writes * SAVE_RATIO >= sum(
            len(t.entries) for t in self._trees
        ):
            body = codec.encode([coin.serialize(), [tree.save() for tree in self._trees]])
            self._unsaved_writes = 0
            with suppress(Unavailable):  # a full disk only makes the next program slower
                session.store.write(self._file, self._compute_checksum(body) + body)

    def _load_cache(self, session: Session) -> None:
        """Start from the saved trees, unless they are damaged, or of another app or chain."""
        with suppress(GrailError, TypeError, ValueError):
            raw = session.store.read(self._file) or b""
            if raw[:32] == self._compute_checksum(raw[32:]):
                raw_outpoint, saved_trees = codec.decode(raw[32:], max_bytes=len(raw))
                coin = OutPoint.parse(raw_outpoint)
                self._trees = [*map(Tree, self._journal.maps, saved_trees)]
                if len(self._trees) == len(self._journal.maps):
                    self._check_roots(self._read_state(session, coin))
                    self._checkpoints = {coin: [0] * len(self._trees)}


_indexes: WeakKeyDictionary[Session, dict[tuple[Contract, bytes], MapIndex]] = WeakKeyDictionary()


def load_trees_at(
    session: Session, description: Description, contract: Contract, outpoint: OutPoint | None
) -> Sequence[Tree]:
    """Return an app's maps at an outpoint of its main UTXO. See `MapIndex.move_to`."""
    index = _open_index(session, description, contract)
    return () if index is None else index.move_to(session, outpoint)


def load_trees_before_stage(
    session: Session, description: Description, contract: Contract, txid: Txid, stage: int
) -> Sequence[Tree]:
    """Return an app's maps as a stage finds them. That stage, or a later one, must use the app."""
    index = _open_index(session, description, contract)
    return () if index is None else index.move_before_stage(session, txid, stage)


def _open_index(session: Session, description: Description, contract: Contract) -> MapIndex | None:
    if description.journal is None or not description.journal.maps:
        return None
    # before a deployment, different apps have the same placeholder as their contract
    indexes = _indexes.setdefault(session, {})
    key = (contract, description.compiled.vk)
    if key not in indexes:
        indexes[key] = MapIndex(description, contract)
    return indexes[key]
