"""Makes sure that the host has every bundle that wallets need to check what its enclave signs.

An enclave caches bundles and verdicts, also those of a request that it refuses. So it may sign a
request that shows neither, and no wallet could then follow the coins. The host therefore follows a
request's history itself, back to the anchors: the transactions that a quorum has signed.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from grail.bitcoin.network import Network
from grail.bitcoin.spv import is_coinbase
from grail.bitcoin.tx import Tx
from grail.errors import GrailError, Incorrect, InvalidInput, NodeError, Refused
from grail.node.node import NOT_FOUND, Node
from grail.protocol.charms import spell
from grail.protocol.charms.anchor import check_anchor
from grail.protocol.charms.bundle import Bundle, vk_of
from grail.protocol.charms.history import NO_CHARMS, Charms, Coin, Validator
from grail.protocol.charms.roster_record import Record
from grail.protocol.requests.apps import checked_with, on_disk
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.evidence import (
    HistoryPart,
    SigningRequest,
    TxEvidence,
    has_spell,
)
from grail.protocol.requests.full_history import parents_first
from grail.runtime.lru import Bounded
from grail.types import Txid, TxOut
from grail_host.chain.roster_spells import build_roster_record
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.off_loop import off_loop
from grail_host.storage.app_store import AppStore
from grail_host.storage.storage_area import StorageClaim

MAX_CLEARED = 50_000
"""Number of transactions to remember whose bundles are kept. An enclave remembers fewer."""

MAX_FETCHED = 1_000
"""Maximum number of ancestors to get from the node, if a request leaves them out."""


class NeededBundles:
    """Finds the bundles that a request needs, and that the store does not keep yet."""

    def __init__(
        self, node: Node, enclave: EnclaveClient, store: AppStore, configuration: Configuration
    ) -> None:
        self._node = node
        self._enclave = enclave
        self._store = store
        self._configuration = configuration
        self._record = build_roster_record(configuration, ())
        self._cleared: Bounded[Txid, bool] = Bounded(MAX_CLEARED)

    async def find_for_request(self, raw: bytes) -> list[Bundle]:
        """Return the bundles to store before a signature for this request leaves the host.

        Raises `Refused` BundleMissing, StorageFull or HistoryMissing. A request that cannot be read
        is left to the enclave.
        """
        try:
            request = await off_loop(len(raw), SigningRequest.parse, raw)
            psbt = await off_loop(len(raw), request.read_psbt)
            if self._cleared.get(psbt.tx.txid):
                return []
            items = await off_loop(len(raw), _index_by_txid, request.evidence)
        except InvalidInput:
            return []
        for tx in filter(
            None, (psbt.tx, *(psbt_input.non_witness_utxo for psbt_input in psbt.inputs))
        ):
            items.setdefault(tx.txid, TxEvidence.of(tx))
        return await self._find_new_bundles([psbt.tx.txid], items, request.bundles, psbt.tx.txid)

    async def find_for_history_part(self, part: HistoryPart) -> list[Bundle]:
        """Like `find_for_request`, for a part of a history that the enclave has accepted."""
        return await self._find_new_bundles(
            part.judged, _index_by_txid(part.evidence), part.bundles
        )

    async def _find_new_bundles(
        self,
        tips: Sequence[Txid],
        items: dict[Txid, TxEvidence],
        raw_bundles: Sequence[bytes],
        unsigned_txid: Txid | None = None,
    ) -> list[Bundle]:
        if not self._record.epochs:  # all rosters have the same addresses
            self._record = build_roster_record(
                self._configuration, (await self._enclave.fetch_status()).seats
            )
        if not self._record.epochs:
            return []  # such an enclave signs nothing
        history = _AncestorGraph(self._node, self._record, self._configuration.network, items)
        order = await history.walk_ancestors(tips, lambda txid: bool(self._cleared.get(txid)))
        by_vk = {vk_of(raw): raw for raw in raw_bundles}
        new_bundles = dict[bytes, Bundle]()

        def find_bundle(vk: bytes) -> Bundle | None:
            with contextlib.suppress(GrailError):  # no wallet can hold a malformed bundle
                return Bundle.parse(by_vk[vk]) if vk in by_vk else self._store.load_bundle(vk)
            return None

        for txid in order:
            for vk in sorted(
                history.list_needed_vks(txid) - new_bundles.keys() - {self._configuration.zkbtc_vk}
            ):
                if self._store.bundles.is_permanent(vk):
                    continue
                if (
                    bundle := await off_loop(sum(map(len, raw_bundles)), find_bundle, vk)
                ) is not None:
                    new_bundles[vk] = bundle
                elif txid == unsigned_txid or await history.has_unknown_charms(txid, find_bundle):
                    raise Refused(
                        "BundleMissing",
                        f"{txid} needs the bundle {vk.hex()}, which neither this host nor the "
                        "request has",
                        got=vk.hex(),
                        hint="open that app with its class: net.app(id, Class) uploads it",
                    )
            if not new_bundles and history.is_complete:
                self._cleared.put(txid, value=True)
        unstored_bundles = (
            bundle for vk, bundle in new_bundles.items() if vk not in self._store.bundles
        )
        if size := sum(on_disk(len(bundle.serialize())) for bundle in unstored_bundles):
            self._store.bundles.check_capacity(size, StorageClaim.URGENT)
        return [*new_bundles.values()]


def _index_by_txid(evidence: Iterable[TxEvidence]) -> dict[Txid, TxEvidence]:
    return {item.tx.txid: item for item in evidence}


@dataclass
class _AncestorGraph:
    """The ancestors of a request, from its evidence or else from the node."""

    node: Node
    record: Record
    network: Network
    items: dict[Txid, TxEvidence]
    is_complete: bool = True
    """False if nobody has shown some ancestor. The enclave refuses such a request."""
    _prevouts: dict[Txid, list[TxOut]] = field(default_factory=dict)
    """The outputs that each transaction spends, unless it is an anchor."""
    _charms: dict[Txid, Sequence[Charms]] = field(default_factory=dict)
    _fetch_count: int = 0

    async def walk_ancestors(
        self, tips: Sequence[Txid], skip: Callable[[Txid], bool]
    ) -> list[Txid]:
        """Return the tips and the ancestors that may have passed charms on, parents first."""
        sources = dict[Txid, list[Txid]]()
        stack = [*tips]
        while stack:
            if (txid := stack.pop()) not in sources and not skip(txid):
                sources[txid] = await self._find_charm_parents(self.items[txid])
                stack += sources[txid]
        return parents_first(tips, sources.get)

    def list_needed_vks(self, txid: Txid) -> set[bytes]:
        """Return the vks of the bundles that the check of a walked transaction may need."""
        if txid not in self._prevouts:
            return set()
        return checked_with(self.items[txid].tx, self._prevouts[txid], self.record, self.network)

    async def has_unknown_charms(
        self, txid: Txid, find_bundle: Callable[[bytes], Bundle | None]
    ) -> bool:
        """Whether wallets with only these bundles cannot validate a transaction.

        A spell with too many apps on its inputs is incorrect whatever its bundles say. Its outputs
        are plain coins, and anybody can send one to a user. They must stay spendable.
        """
        order = await self.walk_ancestors([txid], self._charms.__contains__)
        await asyncio.to_thread(self._compute_charms, order, find_bundle)
        return None in self._charms[txid]

    def _compute_charms(
        self, order: Sequence[Txid], find_bundle: Callable[[bytes], Bundle | None]
    ) -> None:
        validator = Validator(self.network)
        height = self.record.epochs[0].start
        for txid in order:
            tx = self.items[txid].tx
            if txid not in self._prevouts:
                self._charms[txid] = (
                    () if (tx_spell := spell.readable(tx)) is None else tx_spell.outs
                )
                continue
            coins = []
            for txin, output in zip(tx.inputs, self._prevouts[txid], strict=True):
                charms = self._charms.get(txin.outpoint.txid, ())
                vout = txin.outpoint.vout
                input_charms = charms[vout] if vout < len(charms) else NO_CHARMS
                coins.append(Coin(output.sats, output.script, input_charms, None))
            vks = {*spell.vks([tx]), self.record.zkbtc.vk}
            vks |= {app.vk for coin in coins for app in coin.charms or ()}
            bundles: Mapping[bytes, Bundle] = {
                b.vk: b for b in map(find_bundle, vks) if b is not None
            }
            self._charms[txid] = validator.judge(tx, coins, bundles, self.record, height).charms

    async def _find_charm_parents(self, item: TxEvidence) -> list[Txid]:
        tx = item.tx
        prevouts = list[TxOut]()
        sources = list[Txid]()
        if await _count_spell_outputs(item) is None or self._is_anchor(tx, item.prevouts):
            return []
        for outpoint in (txin.outpoint for txin in tx.inputs):
            parent = await self._fetch_evidence(outpoint.txid)
            if parent is None or outpoint.vout >= len(parent.tx.outputs):
                self.is_complete = False
                prevouts.append(TxOut(0, b""))
                continue
            prevouts.append(parent.tx.outputs[outpoint.vout])
            if outpoint.vout < (await _count_spell_outputs(parent) or 0):
                sources.append(outpoint.txid)
        if self._is_anchor(tx, prevouts):
            return []
        self._prevouts[tx.txid] = prevouts
        return sources

    def _is_anchor(self, tx: Tx, prevouts: Sequence[TxOut] | None) -> bool:
        try:
            check_anchor(tx, prevouts or (), self.record, self.network)
        except (Incorrect, InvalidInput):
            return False
        return True

    async def _fetch_evidence(self, txid: Txid) -> TxEvidence | None:
        if txid not in self.items:
            self._fetch_count += 1
            if self._fetch_count > MAX_FETCHED:
                raise Refused(
                    "HistoryMissing",
                    f"the request omits more than {MAX_FETCHED} ancestors",
                    hint="send them first, with the frame `ancestors`",
                )
            try:
                self.items[txid] = TxEvidence(await self.node.getrawtransaction(txid))
            except NodeError as exc:
                if exc.code != NOT_FOUND:
                    raise
        return self.items.get(txid)


async def _count_spell_outputs(item: TxEvidence) -> int | None:
    """Return how many outputs a transaction's spell lists. None if it has no readable spell."""
    if not has_spell(item.tx) or is_coinbase(item.tx):
        return None
    tx_spell = await off_loop(len(item.raw), spell.readable, item.tx)
    return None if tx_spell is None else len(tx_spell.outs)
