"""Reads confirmed spends from signing requests, and from the frames (messages) that report one.

A confirmed spend frees the outputs that this enclave had locked for a conflicting transaction
(docs/protocol.md, section 10, rule 6). Anybody may report a spend. The report counts if its Merkle
proof matches this enclave's headers.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from grail.bitcoin.spv import HeaderChain, Inclusion
from grail.bitcoin.tx import Tx
from grail.errors import GrailError, Refused
from grail.rounds.spent import Spend, read_spend
from grail.types import OutPoint
from grail_enclave.case import RequestCase
from grail_enclave.rule_results import Spent


def evident_spends(
    network: bytes, case: RequestCase, concerned: Collection[OutPoint]
) -> tuple[Spend, ...]:
    """Return the confirmed transactions in the request that spend one of these outpoints."""
    history, found = case.got(Spent).history, []
    for item in case.request.evidence:
        if item.inclusion is None:
            continue
        if any(txin.outpoint in concerned for txin in item.tx.inputs):
            try:
                history.height(item.tx.txid)
            except Refused:
                continue  # the Merkle proof is invalid, and no rule needed this transaction
            found.append(read_spend(network, item.tx, item.inclusion.block))
    return tuple(found)


def shown_spend(
    network: bytes, headers: HeaderChain, raw: bytes, inclusion: Inclusion, path: Sequence[bytes]
) -> Spend:
    """Return the spend in a `spent` frame. Raises `Refused`, `DecodeError` or `InvalidInput`."""
    tx = Tx.parse(raw)
    try:
        headers.confirmed(tx, inclusion)
    except GrailError as exc:
        raise Refused("NotConfirmed", f"transaction {tx.txid}: {exc}", got=str(tx.txid)) from exc
    return read_spend(network, tx, inclusion.block, [Tx.parse(each) for each in path])
