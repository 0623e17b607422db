"""Selects the transactions that a wallet keeps, on a chain that third parties use too."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Collection, Mapping, Sequence

from grail.bitcoin.script import op_return
from grail.bitcoin.tx import Tx
from grail.protocol.charms.envelope import spell_outputs
from grail.types import OutPoint, Txid

ESCROW_MARKER = b"grail escrow"
"""The first push of the OP_RETURN that states the terms of an escrow."""

_ESCROW_MARKER_SCRIPT = op_return(ESCROW_MARKER)


def has_spell_or_escrow(tx: Tx) -> bool:
    """Whether a transaction has a spell, or states the terms of an escrow."""
    if "_marked" not in tx.__dict__:  # it is asked again for each output that is spent
        has_escrow = any(output.script.startswith(_ESCROW_MARKER_SCRIPT) for output in tx.outputs)
        tx.__dict__["_marked"] = has_escrow or bool(spell_outputs(tx))
    return bool(tx.__dict__["_marked"])


def is_spend_tracked(tx: Tx, vout: int, scripts: Collection[bytes]) -> bool:
    """Whether `select_relevant_txs` keeps the spender of this output of a kept transaction."""
    return tx.outputs[vout].script in scripts or has_spell_or_escrow(tx)


def select_relevant_txs(
    txs: Sequence[Tx],
    scripts: Collection[bytes],
    earlier_txs: Mapping[Txid, Tx],
    contested: Collection[OutPoint] = (),
) -> list[int]:
    """Return the indexes of the transactions of a block that a wallet needs.

    These are the coinbase, the marked transactions, those that pay to `scripts`, and those that
    spend such a payment, an output of a marked transaction, or one of `contested`. `earlier_txs`
    has the transactions that were selected from earlier blocks.
    """
    block_txs: dict[Txid, Tx] = {}
    all_txs = ChainMap(block_txs, earlier_txs)  # type: ignore[arg-type]  # it is only read

    def is_relevant_outpoint(outpoint: OutPoint) -> bool:
        parent = all_txs.get(outpoint.txid)
        return outpoint in contested or (
            parent is not None and is_spend_tracked(parent, outpoint.vout, scripts)
        )

    indexes = [0]
    for index, tx in enumerate(txs[1:], 1):
        pays_wallet = any(output.script in scripts for output in tx.outputs)
        if (
            pays_wallet
            or has_spell_or_escrow(tx)
            or any(is_relevant_outpoint(txin.outpoint) for txin in tx.inputs)
        ):
            block_txs[tx.txid] = tx
            indexes.append(index)
    return indexes
