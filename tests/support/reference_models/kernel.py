"""A second opinion on every spend that tests build: libbitcoinkernel, Bitcoin Core's own engine.

Rules of today, taproot included. No node is needed; a verdict takes well under a millisecond.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

import pytest

from grail.types import TxOut

HAS_WHEEL = sys.version_info < (3, 14)
"""Whether the library is available for this Python."""


class SpendInvalid(AssertionError):
    """Libbitcoinkernel refuses an input."""


def library():
    """Return the module `pbk`. On a Python for which it has no wheel, the test is skipped."""
    if not HAS_WHEEL:
        pytest.importorskip("pbk")
    import pbk.script

    return pbk


def verify_spend(tx_raw: bytes, prevouts: Sequence[TxOut]) -> None:
    """Raise `SpendInvalid` unless every input's script and witness are valid by consensus rules."""
    pbk = library()
    tx = pbk.Transaction(tx_raw)
    if bytes(tx) != tx_raw:
        raise SpendInvalid("libbitcoinkernel writes this transaction in other bytes")
    if len(tx.inputs) != len(prevouts):
        raise SpendInvalid(f"{len(tx.inputs)} inputs, {len(prevouts)} prevouts")
    # Kept in a variable: the library frees what Python lets go of.
    spent = [pbk.TransactionOutput(pbk.ScriptPubkey(out.script), out.sats) for out in prevouts]
    precomputed = pbk.script.PrecomputedTransactionData(tx, spent)
    for index, out in enumerate(prevouts):
        script = pbk.ScriptPubkey(out.script)
        flags = pbk.ScriptVerificationFlags.ALL
        if not script.verify(out.sats, tx, precomputed, index, flags):
            raise SpendInvalid(f"input {index} of {tx.txid}: script or witness is invalid")
