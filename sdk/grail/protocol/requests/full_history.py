"""Divides a long history into parts, which an enclave checks one after the other.

A history is the ancestors through which a transaction's charms (tokens and app states) came. Each
part has transactions with a spell (a list of charms), parents first. The enclave remembers what it
has checked. So a part repeats an earlier transaction only if the part spends its outputs.

Full checks of a history use this module, and so do requests with too many ancestors.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator

from grail.bitcoin.psbt import Psbt
from grail.bitcoin.spv import is_coinbase
from grail.bitcoin.tx import Tx
from grail.errors import InvalidInput
from grail.protocol.charms import spell
from grail.protocol.charms.bundle import vk_of
from grail.protocol.requests.evidence import (
    MAX_BUNDLES,
    MAX_EVIDENCE,
    MAX_REQUEST,
    HistoryPart,
    KnownChain,
    SigningRequest,
    TxEvidence,
    assemble,
    has_spell,
    named,
)
from grail.types import Txid

PART = 64
"""Maximum number of transactions to check in one part (see `Configuration.max_ancestors`)."""
_ROOM = MAX_REQUEST // 2
"""Bytes of transactions and apps' bundles at which a part is full. The request also needs room
for Merkle proofs and for one large transaction."""


def fitted(
    request: SigningRequest, known: KnownChain, most: int = PART
) -> tuple[SigningRequest, list[HistoryPart]]:
    """Shrink a request to the limits. Returns it, and the removed history to send before it.

    If the request is within all limits, it is returned unchanged, without any parts. One of these
    limits is `most`, the maximum number of transactions with a spell. Raises `InvalidInput` if a
    transaction is unknown.
    """
    spell_count = sum(has_spell(item.tx) for item in request.evidence)
    if (
        spell_count <= most
        and len(request.bundles) <= MAX_BUNDLES
        and len(request.evidence) <= MAX_EVIDENCE
        and len(request.serialize()) <= MAX_REQUEST
    ):
        return request, []
    psbt = Psbt.parse(request.psbt)
    parents = known.sources(psbt.tx)
    order = ancestors((t for t in parents if t in known.inclusions), known, anchored=True)
    history_parts = list(parts(order, known, request.bundles, most, anchored=True))
    own_bundles = named(request.bundles, [psbt.tx])
    return assemble(psbt, own_bundles, known, judged=frozenset(order)), history_parts


def ancestors(wanted: Iterable[Txid], known: KnownChain, *, anchored: bool = False) -> list[Txid]:
    """Return the ancestors that may have passed charms on, back to where these were minted.

    Parents come first. The search begins with `wanted`, which are included. With `anchored`, it
    ends at transactions that a quorum signed. Raises `InvalidInput` if a transaction is unknown.
    """

    def list_parents(txid: Txid) -> list[Txid] | None:
        tx = known.transactions.get(txid)
        if tx is None:
            raise InvalidInput(f"transaction {txid} is not known, and the history needs it")
        if not has_spell(tx) or is_coinbase(tx):
            return None
        is_anchor = anchored and known.anchored(tx)[0]
        return [] if is_anchor else known.sources(tx)

    return parents_first(wanted, list_parents)


def parents_first(
    wanted: Iterable[Txid], above: Callable[[Txid], Iterable[Txid] | None]
) -> list[Txid]:
    """Return these transactions and all their ancestors. Each is listed once, after its parents.

    `above` returns the parents of a transaction. If it returns None, the transaction and its
    ancestors are left out.
    """
    order: list[Txid] = []
    done: set[Txid] = set()
    stack = [(txid, False) for txid in wanted]
    while stack:
        txid, ready = stack.pop()
        if ready:
            order.append(txid)
        if txid in done:
            continue
        done.add(txid)
        parents = above(txid)
        if parents is not None:
            stack.append((txid, True))
            stack += [(parent, False) for parent in parents]
    return order


def parts(
    order: Iterable[Txid],
    known: KnownChain,
    bundles: Collection[bytes],
    most: int = PART,
    *,
    anchored: bool = False,
) -> Iterator[HistoryPart]:
    """Divide transactions into parts. Parents must come first, as in the result of `ancestors()`.

    Each part has the bundles that its transactions name. Raises `InvalidInput` if a transaction is
    in no known block, or if its parents are unknown.
    """
    by_vk = {vk_of(raw): raw for raw in bundles}
    items: dict[Txid, TxEvidence] = {}
    part_vks: set[bytes] = set()
    judged = size = 0
    for txid in order:
        evidence = _build_evidence(txid, known, anchored=anchored)
        parents = (
            {} if evidence.prevouts is not None else _build_parent_evidence(evidence.tx, known)
        )
        vks = spell.vks([evidence.tx]) & by_vk.keys()
        is_full = (
            len(items.keys() | parents.keys()) >= MAX_EVIDENCE
            or len(part_vks | vks) > MAX_BUNDLES
            or size > _ROOM
        )
        if items and (judged == most or is_full):
            yield HistoryPart(tuple(by_vk[vk] for vk in sorted(part_vks)), tuple(items.values()))
            items, part_vks, judged, size = {}, set(), 0, 0
        new = {parent: item for parent, item in parents.items() if parent not in items}
        items |= {**new, txid: evidence}
        size += sum(len(item.raw) for item in (*new.values(), evidence))
        size += sum(len(by_vk[vk]) for vk in vks - part_vks)
        part_vks |= vks
        judged += 1
    if items:
        yield HistoryPart(tuple(by_vk[vk] for vk in sorted(part_vks)), tuple(items.values()))


def _build_evidence(txid: Txid, known: KnownChain, *, anchored: bool) -> TxEvidence:
    """Return a transaction with its Merkle proof, and its prevouts if a quorum signed it."""
    tx, inclusion = known.transactions.get(txid), known.inclusions.get(txid)
    if tx is None or inclusion is None:
        raise InvalidInput(f"transaction {txid} is in no block that is known")
    prevouts = known.spent(tx)[0] if anchored and known.anchored(tx)[0] else None
    return TxEvidence.of(tx, inclusion, prevouts)


def _build_parent_evidence(tx: Tx, known: KnownChain) -> dict[Txid, TxEvidence]:
    evidence = {}
    for txin in tx.inputs:
        parent = txin.outpoint.txid
        if parent not in known.transactions:
            raise InvalidInput(f"transaction {parent} is not known, and the history needs it")
        evidence[parent] = TxEvidence.of(known.transactions[parent])
    return evidence
