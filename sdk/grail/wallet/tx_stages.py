"""Gives readers the stages of a transaction, so that none of them looks at an outer spell."""

from __future__ import annotations

from grail.bitcoin.tx import Tx
from grail.errors import SpellIncorrect
from grail.protocol.charms import spell
from grail.protocol.charms.guarded_coins import Prevout
from grail.protocol.charms.stages import TxStage, iter_stages
from grail.types import OutPoint, Txid, TxOut
from grail.wallet.coins import Coin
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
    # Readers come back to a transaction for each of its stages.
    if (cached := ledger.written_stages.get(tx.txid)) is not None:
        return cached
    prevouts = [_find_prevout(ledger, txin.outpoint) for txin in tx.inputs]
    try:
        stages = tuple(iter_stages(tx, tx_spell, prevouts, ledger.record, ledger.network))
    except SpellIncorrect:
        return ()
    if len(stages) > 1 and _is_accepted(ledger, tx.txid):  # so all inputs are known
        ledger.written_stages.put(tx.txid, stages, size=len(stages))
    return stages


def list_accepted_stages(ledger: Ledger, tx: Tx) -> tuple[TxStage, ...]:
    """As `list_stages`, but empty unless the spell counts: anybody can claim a call in a spell."""
    return list_stages(ledger, tx) if _is_accepted(ledger, tx.txid) else ()


def find_stage(ledger: Ledger, txid: Txid, index: int) -> TxStage | None:
    """Return a stage of a transaction that the ledger has seen, such as that of a history's row."""
    tx = ledger.get_seen_tx(txid)
    stages = () if tx is None else list_stages(ledger, tx)
    return stages[index] if index < len(stages) else None


def list_spent_coins(stage: TxStage) -> list[Coin]:
    """Return the coin of each input of a stage. That of an unknown parent is empty."""
    return [
        Coin(txin.outpoint, TxOut(coin.sats, coin.script), coin.charms, signed_by_quorum=True)
        for txin, coin in zip(stage.tx.inputs, stage.prevouts, strict=True)
    ]


def list_made_coins(stage: TxStage) -> list[Coin]:
    """Return the coin of each output that a stage's spell covers."""
    return list(map(Coin, stage.outpoints, stage.tx.outputs, stage.spell.outs))


def _is_accepted(ledger: Ledger, txid: Txid) -> bool:
    verdict = ledger.get_verdict(txid)
    return verdict is not None and bool(verdict.checked or verdict.signed)


def _find_prevout(ledger: Ledger, outpoint: OutPoint) -> Prevout:
    parent = ledger.get_seen_tx(outpoint.txid)
    if parent is None or outpoint.vout >= len(parent.outputs):
        return _UNKNOWN_COIN
    output = parent.outputs[outpoint.vout]
    verdict = ledger.get_verdict(outpoint.txid)
    charms = None if verdict is None else verdict.charms[outpoint.vout]
    return Prevout(output.sats, output.script, charms or {})
