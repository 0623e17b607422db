"""Checks the signatures of users before the quorum signs a transaction.

No txid covers a witness, so anybody can replace a witness before the transaction is in a block. The
rules for spells (a transaction's data on tokens and apps) therefore ignore witnesses. The quorum
checks the witnesses before it signs. Without this check, a stranger could copy a user's
transaction, make a witness invalid, and have the quorum sign this copy, which no block can contain.

A spell can name inputs as signers, so that an app knows which users authorise the transaction
(docs/internals/protocol.md, section 6). Such a spell is correct only if the quorum signs the
transaction too, because only then has somebody checked the users' signatures.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.bitcoin.script import ScriptType, classify
from grail.bitcoin.tx import Tx, verify_inputs
from grail.errors import Incorrect
from grail.protocol.charms.rule import refuse
from grail.types import TxOut

SIGHASH_ALL = b"\x01"

SIGNER_SCRIPTS = frozenset({ScriptType.P2TR, ScriptType.P2WPKH})
"""The types of scripts that a signer can spend. A single key unlocks each of them."""

HALF_ORDER = 0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0
"""Half of secp256k1's order. Nodes relay no ECDSA signature with a higher value s (BIP 146)."""


def check_consents(tx: Tx, prevouts: Sequence[TxOut], indexes: Sequence[int]) -> None:
    """Raise `SpellIncorrect` with rule WitnessInvalid unless the owners signed all these inputs.

    The inputs must spend P2WPKH, or P2TR by key path, with sighash DEFAULT or ALL. Pass all inputs
    in one call, so that the transaction is hashed only once.
    """
    expected = "P2TR key path or P2WPKH, signed DEFAULT or ALL"
    kinds = {index: classify(prevouts[index].script) for index in indexes}
    for index, kind in kinds.items():
        witness = tx.inputs[index].witness
        if not _signs_all(kind, witness):
            got = f"{kind.value}, {len(witness)} witness elements"
            refuse(
                "WitnessInvalid",
                f"input {index} has a witness of the wrong form",
                got=got,
                expected=expected,
            )
    check_compressed(tx, prevouts)
    try:
        verify_inputs(tx, prevouts, indexes)
    except Incorrect as exc:
        refuse("WitnessInvalid", "a user's signature is invalid", got=exc, expected=expected)
    for index, kind in kinds.items():
        if kind is ScriptType.P2WPKH and has_high_s(tx.inputs[index].witness[0]):
            low = "a low s (BIP 146)"
            refuse(
                "WitnessInvalid",
                f"input {index} has a non-standard ECDSA signature",
                got="a high s",
                expected=low,
            )


def check_compressed(tx: Tx, prevouts: Sequence[TxOut]) -> None:
    """Raise `SpellIncorrect` with rule WitnessInvalid if a P2WPKH input has an uncompressed key.

    Such a spend is valid in a block, but no node relays it (BIP 143).
    """
    for index, (txin, prevout) in enumerate(zip(tx.inputs, prevouts, strict=True)):
        size = len(txin.witness[-1]) if txin.witness else 33
        if size != 33 and classify(prevout.script) is ScriptType.P2WPKH:
            refuse(
                "WitnessInvalid",
                f"input {index} has a public key that no node relays",
                got=f"a key of {size} bytes",
                expected="a compressed key of 33 bytes (BIP 143)",
            )


def _signs_all(kind: ScriptType, witness: tuple[bytes, ...]) -> bool:
    if kind is ScriptType.P2TR and len(witness) == 1:
        signature = witness[0]
        return len(signature) == 64 or (len(signature) == 65 and signature[64:] == SIGHASH_ALL)
    return kind is ScriptType.P2WPKH and len(witness) == 2 and witness[0][-1:] == SIGHASH_ALL


def has_high_s(signature: bytes) -> bool:
    """Whether the value s of a valid DER signature is above `HALF_ORDER`.

    The bytes are 30 len 02 len r 02 len s, followed by the sighash type.
    """
    return int.from_bytes(signature[6 + signature[3] : -1], "big") > HALF_ORDER
