"""Computes the size of a transaction before it is signed, so that its fee can be exact.

Placeholders take the place of the witnesses. The length of each witness is known in advance, since
a Schnorr signature under sighash DEFAULT always has 64 bytes.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.bitcoin.taproot import Leaf
from grail.bitcoin.tx import Tx

SIGNATURE = bytes(64)
"""A placeholder for a Schnorr signature under sighash DEFAULT (BIP 340)."""

Witness = tuple[bytes, ...]

KEY_PATH: Witness = (SIGNATURE,)
"""The witness of an input that is spent by taproot's key path."""


def recovery_witness(leaf: Leaf) -> Witness:
    """The witness with which an owner takes back a deposit or an order, by its timelocked leaf."""
    return leaf.witness([SIGNATURE])


def vsize_with(tx: Tx, witnesses: Sequence[Witness]) -> int:
    """The virtual size (BIP 141) of a transaction whose inputs have these witnesses."""
    pairs = zip(tx.inputs, witnesses, strict=True)
    inputs = tuple(replace(txin, witness=witness) for txin, witness in pairs)
    return replace(tx, inputs=inputs).vsize
