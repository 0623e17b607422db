"""Checks whether a quorum of operators signed a transaction.

Such a transaction is called an anchor. The operators' enclaves checked it in full before they
signed it. So its charms (tokens and app states) count as correct, and its ancestors need no check.
See docs/internals/protocol.md, section 11.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.bitcoin.network import Network
from grail.bitcoin.tx import MAX_STANDARD_WEIGHT, Tx, sighashes
from grail.crypto import schnorr
from grail.errors import Incorrect
from grail.protocol.charms import spell as spells
from grail.protocol.charms.guarded_coins import quorum_scripts
from grail.protocol.charms.roster_record import Record
from grail.types import TxOut, XOnlyKey

MAX_INPUTS = MAX_STANDARD_WEIGHT // (4 * 41)
"""Maximum number of inputs of a transaction that a quorum signs. An input has at least 41 bytes, so
a transaction with more inputs is too heavy for nodes to relay. The limit is not on the weight,
because a user can publish the transaction with a heavier witness than the quorum saw."""

SIGNATURE = 64
"""Length in bytes of a signature. It is the whole witness of an input that the operators spend with
their common key, the group key."""


def check_anchor(tx: Tx, prevouts: Sequence[TxOut], record: Record, network: Network) -> None:
    """Raise `Incorrect` unless the group key signed an input of this transaction.

    One valid signature is enough, because it covers all inputs and outputs.
    """
    if len(prevouts) != len(tx.inputs):
        raise Incorrect(f"anchor: got {len(prevouts)} prevouts for {len(tx.inputs)} inputs")
    if len(tx.inputs) > MAX_INPUTS:
        raise Incorrect(f"anchor: {len(tx.inputs)} inputs, but a quorum signs at most {MAX_INPUTS}")
    signed = spent_by_quorum(tx, prevouts, record, network)
    error = Incorrect("anchor: no input is spent by the group key")
    digests = sighashes(tx, prevouts, dict.fromkeys(signed)) if signed else {}
    for index, digest in digests.items():
        try:
            output_key = XOnlyKey(prevouts[index].script[2:])
            schnorr.verify(output_key, digest, tx.inputs[index].witness[0])
        except Incorrect as exc:
            error = exc
        else:
            return
    raise error


def spent_by_quorum(
    tx: Tx, prevouts: Sequence[TxOut], record: Record, network: Network
) -> frozenset[int]:
    """The indexes of the inputs that the group key seems to spend.

    These inputs spend a guarded address or an escrow, and their witness is a single signature. The
    function does not verify the signature.
    """
    if not may_be_anchor(tx):
        return frozenset()
    spell = spells.readable(tx)
    scripts = frozenset[bytes]() if spell is None else quorum_scripts(spell, record, network)
    return frozenset(
        index
        for index, (txin, prevout) in enumerate(zip(tx.inputs, prevouts, strict=True))
        if prevout.script in scripts and list(map(len, txin.witness)) == [SIGNATURE]
    )


def may_be_anchor(tx: Tx) -> bool:
    """Whether the witness of any input is a single signature, as when the group key signs."""
    return any(list(map(len, txin.witness)) == [SIGNATURE] for txin in tx.inputs)
