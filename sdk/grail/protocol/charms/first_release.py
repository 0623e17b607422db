"""Support for networks of the first release, in which each operator signed with a separate key.

The operators of these networks sign nothing any more. Users can still open such a network, transfer
tokens, and take deposits back. There, a script with the keys of all operators (the roster) guards
the coins, so the guarded addresses change with each roster. A transaction that a quorum signed by
that script counts as correct.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.bitcoin.addresses import Roster, quorum_leaf
from grail.bitcoin.taproot import leaf_hash
from grail.bitcoin.tx import Tx, sighashes
from grail.crypto import schnorr
from grail.errors import Incorrect
from grail.protocol.charms.roster_record import Record
from grail.types import TxOut


def is_first_format(record: Record) -> bool:
    """Whether this record of rosters belongs to a network of the first release."""
    return bool(record.rosters) and not record.rosters[0].has_group_key


def signed_by_leaf(tx: Tx, prevouts: Sequence[TxOut], record: Record) -> bool:
    """Whether a quorum of a roster in the record signed an input."""
    leaves = {quorum_leaf(roster): roster for roster in record.rosters}
    signed = {
        index: leaves[txin.witness[-2]]
        for index, txin in enumerate(tx.inputs)
        if len(txin.witness) > 2 and txin.witness[-2] in leaves
    }
    if not signed:
        return False
    hashes = {index: leaf_hash(tx.inputs[index].witness[-2]) for index in signed}
    digests = sighashes(tx, prevouts, hashes)
    return any(
        _has_quorum_signatures(tx.inputs[index].witness, digests[index], roster)
        for index, roster in signed.items()
    )


def _has_quorum_signatures(witness: Sequence[bytes], digest: bytes, roster: Roster) -> bool:
    *stack, _leaf, _control = witness
    if len(stack) != len(roster.keys):
        return False
    # The first key's signature is at the top of the stack.
    signed = [(key, sig) for key, sig in zip(roster.keys, reversed(stack), strict=True) if sig]
    try:
        for key, signature in signed:
            schnorr.verify(key, digest, signature)
    except Incorrect:
        return False
    return len(signed) == roster.quorum
