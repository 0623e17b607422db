"""Verifies the proof of a spell: the data that the separate project Charms puts in a transaction.

Charms makes its proofs with SP1, a zero-knowledge virtual machine. An SP1 proof shows that a
program ended without an error, and returned certain bytes. A digest identifies the program. This
module computes the expected bytes from the transaction. So a proof is valid only for the same
inputs, outputs and spell.

    values   = CBOR of [the program's digest, the spell with the inputs and the coins]
    digest   = SHA-256 of values, its three top bits cleared
    proof    = prefix of the key (4), A, B, C (256)                          SP1 3 to 5
               prefix (4), exit code, vk root, nonce (32 each), A, B, C      SP1 6
    Groth16 checks A, B, C for: program, digest [, exit code, vk root, nonce]
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NoReturn

from grail import native
from grail.bitcoin.tx import Tx
from grail.errors import ProofInvalid, SpellIncorrect, Unavailable
from grail.protocol.charms.upstream import envelope, item
from grail.protocol.charms.upstream import spell as spells
from grail.protocol.charms.upstream.envelope import Envelope
from grail.protocol.charms.upstream.item import Item, Pairs
from grail.protocol.charms.upstream.spell import Spell
from grail.protocol.charms.upstream.versions import Version, version

Keys = Mapping[bytes, bytes]
"""Groth16 keys, by the SHA-256 of their files."""

POINTS = 256
"""Length in bytes of the points A, B and C."""

_PREFIX, _FIELD = 4, 32
_COMPARE = "compare the spell, inputs and outputs with those on the chain: the proof covers them"


@dataclass(frozen=True, slots=True)
class Enchanted:
    """A transaction and its spell. The proof is not verified yet."""

    tx: Tx
    envelope: Envelope
    spell: Spell
    proof: bytes

    @property
    def canonical(self) -> bool:
        """Whether the payload is written as Charms writes it. The proof does not depend on this."""
        encoded = item.write((self.spell.committed(), tuple(self.proof)))
        return encoded == self.envelope.payload


def read(tx: Tx) -> Enchanted | None:
    """Read the spell of a transaction. Returns None if it has none.

    Raises `SpellIncorrect` with rule TwoSpells, VersionUnknown, EnvelopeInvalid or SpellInvalid.
    """
    located = envelope.find(tx)
    if located is None:
        return None
    spell, proof = spells.parse(located.payload)
    if len(spell.outs) > len(tx.outputs):
        raise SpellIncorrect(
            "SpellInvalid",
            "the spell describes outputs that the transaction does not have",
            got=str(len(spell.outs)),
            expected=f"at most {len(tx.outputs)}",
        )
    return Enchanted(tx, located, spell, proof)


def public_values(enchanted: Enchanted) -> bytes:
    """The bytes that the program must have returned.

    Raises `SpellIncorrect` with rule VersionUnknown.
    """
    row = version(enchanted.spell.version)
    committed = enchanted.spell.committed(
        _encode_inputs(row, enchanted.tx), _encode_outputs(row, enchanted)
    )
    program: Item = f"0x{row.program.hex()}" if row.text_digest else tuple(row.program)
    return item.write((program, committed))


def digest(values: bytes) -> bytes:
    """The SHA-256 without its three top bits, so that it is below the order of the curve BN254."""
    hashed = hashlib.sha256(values).digest()
    return bytes([hashed[0] & 0x1F]) + hashed[1:]


def _encode_inputs(row: Version, tx: Tx) -> Item:
    seen = tx.inputs if row.sees_all_inputs else tx.inputs[:-1]
    return tuple(spent.outpoint.serialize() for spent in seen)


def _encode_outputs(row: Version, enchanted: Enchanted) -> Item:
    if not row.sees_outputs:
        return None
    seen = enchanted.tx.outputs[: len(enchanted.spell.outs)]
    return tuple(
        Pairs((("amount", int(output.sats)), ("dest", tuple(output.script)))) for output in seen
    )


def verify(enchanted: Enchanted, keys: Keys) -> None:
    """Raise an error unless the proof proves this spell in this transaction.

    Raises `SpellIncorrect` with rule MockSpell, ProofAbsent, VersionUnknown, ProofHeader or
    ProofInvalid. Raises `Unavailable` if the version's key is not in `keys`. Outdated versions are
    not refused here: call `versions.check_age()` as well.
    """
    # Charms publishes the key for mock proofs, so anybody can make them (threat C4).
    if enchanted.spell.mock:
        raise SpellIncorrect("MockSpell", "the spell declares that its proof is a mock")
    if not enchanted.proof:
        raise SpellIncorrect("ProofAbsent", "the spell comes without a proof")
    row = version(enchanted.spell.version)
    fields, points = _split_header(row, enchanted.proof)
    key = keys.get(row.key.digest)
    if key is None or hashlib.sha256(key).digest() != row.key.digest:
        raise Unavailable(
            f"the Groth16 key of version {row.number} is not here: "
            f"a file with SHA-256 {row.key.digest.hex()}",
            hint="get it from the folder vk of the crate charms-client; "
            "see docs/how-to/charms-spells.md",
        )
    statement = [row.program, digest(public_values(enchanted)), *fields]
    try:
        native.gnark_verify(key, statement, points)
    except ProofInvalid as exc:
        raise SpellIncorrect("ProofInvalid", str(exc), hint=_COMPARE) from exc


def _split_header(row: Version, proof: bytes) -> tuple[tuple[bytes, ...], bytes]:
    """Split a proof into the fields before its points, and the points.

    All fields but the nonce must have their expected values (threat C6).
    """
    fields = 3 if row.key.vk_root else 0
    size = _PREFIX + fields * _FIELD + POINTS
    if len(proof) != size:
        _refuse_header("length", f"{len(proof)} bytes", f"{size} bytes")
    if proof[:_PREFIX] != row.key.prefix:
        _refuse_header("key", proof[:_PREFIX].hex(), row.key.prefix.hex())
    points = proof[size - POINTS :]
    if not fields:
        return (), points
    exit_code, vk_root, nonce = (
        proof[at : at + _FIELD] for at in range(_PREFIX, size - POINTS, _FIELD)
    )
    if any(exit_code):
        _refuse_header("exit code", exit_code.hex(), "0")
    if vk_root != row.key.vk_root:
        _refuse_header("vk root", vk_root.hex(), row.key.vk_root.hex())
    if int.from_bytes(nonce, "big") >= native.R:
        _refuse_header("nonce", nonce.hex(), "a number below the order of BN254")
    return (exit_code, vk_root, nonce), points


def _refuse_header(what: str, got: str, expected: str) -> NoReturn:
    raise SpellIncorrect(
        "ProofHeader", f"{what} of the proof is wrong", got=got, expected=expected, hint=_COMPARE
    )
