"""Gives readers the stages of a transaction, so that none of them looks at an outer spell."""

from __future__ import annotations

from grail.bitcoin.tx import Tx
from grail.errors import SpellIncorrect
from grail.protocol.charms import spell
from grail.protocol.charms.guarded_coins import Prevout
from grail.protocol.charms.stages import TxStage, iter_stages
from grail.types import OutPoint
from grail.wallet.ledger import Ledger

_UNKNOWN_COIN = Prevout(0, b"", {})


def list_stages(ledger: Ledger, tx: Tx) -> tuple[TxStage, ...]:
    """Return the stages of a transaction in order. Without stages, it is its own only stage.

    The result is empty if the spell is missing or unreadable. It does not say whether the spell is
    correct: `ledger.verdict` does. The ledger need only know the transaction's parents. An input
    whose charms it does not know counts as having none.
    """
    if (tx_spell := spell.readable(tx)) is None:
        return ()
    prevouts = [_find_prevout(ledger, txin.outpoint) for txin in tx.inputs]
    try:
        return tuple(iter_stages(tx, tx_spell, prevouts, ledger.record, ledger.network))
    except SpellIncorrect:
        return ()


def _find_prevout(ledger: Ledger, outpoint: OutPoint) -> Prevout:
    parent = ledger.ever_seen(outpoint.txid)
    if parent is None or outpoint.vout >= len(parent.outputs):
        return _UNKNOWN_COIN
    output = parent.outputs[outpoint.vout]
    verdict = ledger.verdict(outpoint.txid)
    charms = None if verdict is None else verdict.charms[outpoint.vout]
    return Prevout(output.sats, output.script, charms or {})
