"""Reads from a chain why a call's result differs from the one that its user was shown."""

from __future__ import annotations

from grail.client.guards.total_limits import assume_cause
from grail.client.guards.trade_limits import CAUSE_OTHERS_FASTER, CAUSE_PRICE_MOVED, Quoted
from grail.payments.block_state import get_output_charms
from grail.payments.session import Session
from grail.protocol.charms.app import App
from grail.protocol.charms.state import kind_of
from grail.types import OutPoint

_CAUSE_OWN_CALL = "this wallet has used the app since"
_CAUSE_UNDONE = "an earlier call of the app was reverted or replaced"


def find_cause(session: Session, expected: Quoted, now: Quoted) -> str:
    """Say why `now` may differ from `expected`, for the start of an error's message."""
    if not expected.pools:  # as for a route's quote, which names no UTXO
        return assume_cause(expected, now)
    if expected.sender != now.sender:
        return "the preview was made for another wallet"
    if expected.prices != now.prices:
        return CAUSE_PRICE_MOVED
    causes = {
        _attribute_calls_between(session, nft, outpoint, now.pools.get(nft), now.sender)
        for nft, outpoint in expected.pools.items()
    }
    if ranked_causes := [
        cause for cause in (CAUSE_OTHERS_FASTER, _CAUSE_UNDONE, _CAUSE_OWN_CALL) if cause in causes
    ]:
        return ranked_causes[0]
    if (blocks := now.height - expected.height) > 0:
        return "a block has passed" if blocks == 1 else f"{blocks:,} blocks have passed"
    return "blocks were reverted" if blocks else "the wallet's coins or the fee have changed"


def _attribute_calls_between(
    session: Session, nft: App, outpoint: OutPoint, target: OutPoint | None, sender: bytes
) -> str:
    """Say who made the calls between two versions of an app's main UTXO; empty if none."""
    ledger = session.ledger
    cause = ""
    while outpoint != target:
        txid = ledger.get_spender(outpoint)
        if txid is None or (tx := ledger.get_seen_tx(txid)) is None:
            return _CAUSE_UNDONE
        parents = ((ledger.get_seen_tx(i.outpoint.txid), i.outpoint.vout) for i in tx.inputs)
        if not any(parent and parent.outputs[vout].script == sender for parent, vout in parents):
            return CAUSE_OTHERS_FASTER
        outputs = map(tx.outpoint, range(len(tx.outputs)))
        main_outpoints = (
            output
            for output in outputs
            if kind_of(get_output_charms(session, output).get(nft)) == 0
        )
        outpoint = next(main_outpoints, tx.outpoint(0))
        cause = _CAUSE_OWN_CALL
    return cause
