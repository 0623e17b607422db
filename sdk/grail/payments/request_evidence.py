"""Collects the evidence for a signing request: the transactions that its inputs come from."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace

from grail.bitcoin.psbt import Psbt
from grail.bitcoin.spv import Inclusion
from grail.bitcoin.tx import Tx
from grail.payments.known_apps import select_needed_bundles
from grail.protocol.charms.bundle import is_second_version, vk_of
from grail.protocol.requests import evidence
from grail.protocol.requests.apps import checked_with
from grail.protocol.requests.evidence import (
    HistoryPart,
    KnownChain,
    SigningRequest,
    TxEvidence,
    named,
)
from grail.protocol.requests.full_history import ancestors, fitted
from grail.types import Txid
from grail.wallet.ledger import Ledger


async def request_for(
    psbt: Psbt,
    bundles: Iterable[bytes],
    ledger: Ledger,
    most: int,
    *,
    of_change: bool = False,
    lean: bool = False,
) -> tuple[SigningRequest, list[HistoryPart]]:
    """Return the signing request for a PSBT, and the history that does not fit into the request.

    That history is divided into parts, which operators must check before they get the request.

    - `bundles`: further bundles, in case the ledger lacks them. Operators refuse unnecessary
      bundles, so the request gets only the bundles of apps that its transactions use.
    - `most`: maximum number of ancestors in a request.
    - `of_change`: see `KnownChain`.
    - `lean`: leave out the bundles of version 2 that enclaves do not need in order to sign. Hosts
      want these for their later full checks.

    Raises `NodeError` for an input that neither the chain nor the mempool has.
    """
    chain = await _load_known_chain(psbt, ledger, of_change=of_change)
    request = evidence.assemble(psbt, (), chain)
    txs = [psbt.tx, *(item.tx for item in request.evidence)]
    raw_bundles = {*named(set(bundles), txs), *select_needed_bundles(ledger.bundles, txs)}
    if lean:
        checked_txids = set(ancestors(chain.sources(psbt.tx), chain, anchored=True))
        unsigned = (item.tx for item in request.evidence if item.prevouts is None)
        txs = [psbt.tx, *(tx for tx in unsigned if tx.txid in checked_txids)]
        rules = ledger.record, ledger.network
        used_vks = {vk for tx in txs for vk in checked_with(tx, chain.spent(tx)[0], *rules)}
        raw_bundles = {
            raw for raw in raw_bundles if not is_second_version(raw) or vk_of(raw) in used_vks
        }
    items = tuple(
        [await _strip_uncheckable_inclusion(item, psbt, ledger) for item in request.evidence]
    )
    return fitted(replace(request, bundles=tuple(sorted(raw_bundles)), evidence=items), chain, most)


async def _strip_uncheckable_inclusion(item: TxEvidence, psbt: Psbt, ledger: Ledger) -> TxEvidence:
    """Leave out an ancestor's inclusion if its block is below the pinned header.

    Enclaves would refuse that proof, and need none: the ancestor's child is in a block. So a sender
    who pays his fee with an old coin cannot make the receiver's tokens useless.
    """
    if item.inclusion is None or not ledger.pinned:
        return item
    height = ledger.get_confirmation_height(item.tx.txid)
    if height is None:
        height = (await ledger.node.getblockheader_info(item.inclusion.block)).height
    if height >= ledger.pinned or any(i.outpoint.txid == item.tx.txid for i in psbt.tx.inputs):
        return item
    return TxEvidence.of(item.tx)


async def _load_known_chain(psbt: Psbt, ledger: Ledger, *, of_change: bool) -> KnownChain:
    fetched: dict[Txid, Tx] = {}
    proofs: dict[Txid, Inclusion | None] = {}

    def look_up_tx(txid: Txid) -> Tx | None:
        return fetched.get(txid) or (None if ledger.is_skipped(txid) else ledger.get_seen_tx(txid))

    transactions = _LazyTxidMap(look_up_tx)
    inclusions = _LazyTxidMap(lambda txid: proofs.get(txid) or ledger.build_inclusion_proof(txid))
    chain = KnownChain(transactions, inclusions, ledger.record, ledger.network, of_change)
    while absent := evidence.missing(psbt, chain):
        fetched |= {txid: await ledger.fetch_transaction(txid) for txid in absent}
        for txid in filter(ledger.is_skipped, absent):
            proofs[txid] = await ledger.fetch_inclusion_proof(txid)
    return chain


class _LazyTxidMap[V](Mapping[Txid, V]):
    """A lazy mapping by txid, which remembers each value that its function has found."""

    def __init__(self, look_up: Callable[[Txid], V | None]) -> None:
        self._look_up = look_up
        self._cache: dict[Txid, V] = {}

    def __getitem__(self, txid: Txid) -> V:
        if txid not in self._cache:
            value = self._look_up(txid)
            if value is None:
                raise KeyError(txid)
            self._cache[txid] = value
        return self._cache[txid]

    def __iter__(self) -> Iterator[Txid]:
        return iter(self._cache)

    def __len__(self) -> int:
        return len(self._cache)
