"""Selects the transactions that a wallet keeps, on a chain that strangers use too."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Collection, Mapping, Sequence

from grail.bitcoin.script import op_return
from grail.bitcoin.tx import Tx
from grail.protocol.charms.envelope import spell_outputs
from grail.types import OutPoint, Txid

NOTE = b"grail escrow"
"""The first push of the OP_RETURN that states the terms of an escrow."""

_NOTE_SCRIPT = op_return(NOTE)


def is_marked(tx: Tx) -> bool:
    """Whether a transaction has a spell, or states the terms of an escrow."""
    if "_marked" not in tx.__dict__:  # it is asked again for each output that is spent
        noted = any(output.script.startswith(_NOTE_SCRIPT) for output in tx.outputs)
        tx.__dict__["_marked"] = noted or bool(spell_outputs(tx))
    return bool(tx.__dict__["_marked"])


def is_followed(tx: Tx, vout: int, scripts: Collection[bytes]) -> bool:
    """Whether `select` keeps the transaction that spends this output of a kept transaction."""
    return tx.outputs[vout].script in scripts or is_marked(tx)


def select(
    txs: Sequence[Tx],
    scripts: Collection[bytes],
    kept: Mapping[Txid, Tx],
    contested: Collection[OutPoint] = (),
) -> list[int]:
    """Return the indexes of the transactions of a block that a wallet needs.

    These are the coinbase, the marked transactions, those that pay to `scripts`, and those that
    spend such a payment, an output of a marked transaction, or one of `contested`. `kept` has the
    transactions that were selected from earlier blocks.
    """
    chosen: dict[Txid, Tx] = {}
    known = ChainMap(chosen, kept)  # type: ignore[arg-type]  # only `chosen` is written

    def matters(at: OutPoint) -> bool:
        made = known.get(at.txid)
        return at in contested or (made is not None and is_followed(made, at.vout, scripts))

    indexes = [0]
    for index, tx in enumerate(txs[1:], 1):
        pays = any(output.script in scripts for output in tx.outputs)
        if pays or is_marked(tx) or any(matters(txin.outpoint) for txin in tx.inputs):
            chosen[tx.txid] = tx
            indexes.append(index)
    return indexes
