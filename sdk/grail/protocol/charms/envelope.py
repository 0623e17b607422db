"""Finds the output that contains a spell, and recognises spells of other formats.

A spell says where a transaction's tokens and app states go (docs/internals/protocol.md, section 2).
The output's script is called the envelope. It can be written in only one way, so that no spell has
two forms. The first bytes of the proof show whether a spell has another format, such as that of
Charms, the project whose layout Grail Pro adopts.
"""

from __future__ import annotations

from grail.bitcoin import script
from grail.bitcoin.script import Op
from grail.bitcoin.tx import Tx
from grail.errors import SpellIncorrect, Truncated
from grail.protocol.charms import format_detection
from grail.protocol.charms.public_inputs import invalid

WORD = b"spell"
MAGIC = b"GRL1"
"""The first bytes of this project's proofs. They name the format and the version of the rules."""

MAX_PAYLOAD = 65_536
"""Maximum size in bytes of the payload. This is Grail Pro's own limit: nodes would relay more. A
spell that settles 16 orders has approximately 4,000 bytes."""


def spell_outputs(tx: Tx) -> list[int]:
    """The indexes of outputs that begin with OP_RETURN and a push of "spell", in any push form."""
    return [i for i, output in enumerate(tx.outputs) if _has_spell_marker(output.script)]


def one_spell(tx: Tx) -> int | None:
    """The index of the output that contains the spell. Returns None if there is no spell.

    Raises `SpellIncorrect` with rule TwoSpells if there are several.
    """
    indexes = spell_outputs(tx)
    if len(indexes) > 1:
        raise SpellIncorrect(
            "TwoSpells",
            "more than one output carries a spell",
            got=f"outputs {indexes}",
            expected="one",
        )
    return indexes[0] if indexes else None


def payload(tx: Tx, index: int) -> bytes:
    """The payload of the spell's output: `[spell, proof]` in CBOR.

    Raises `SpellIncorrect` with rule SpellInvalid if the output is written in another way.
    """
    output = tx.outputs[index]
    if output.sats != 0:
        invalid("the spell's output has an amount", got=output.sats, expected=0)
    try:
        steps = list(script.read(output.script[1:]))
    except Truncated as exc:
        invalid(f"envelope: {exc}")
    if len(steps) != 2 or steps[1].data is None:
        invalid("envelope: expected exactly two pushes", got=f"{len(steps)} opcodes", expected=2)
    if not all(step.minimal for step in steps):
        invalid("envelope: a push is not in its shortest form")
    data = steps[1].data
    if len(data) > MAX_PAYLOAD:
        invalid("payload too large", got=len(data), expected=f"at most {MAX_PAYLOAD}")
    return data


def refuse_foreign(raw: bytes) -> None:
    """Raise `SpellIncorrect` with rule ForeignSpell if the proof does not begin with `MAGIC`.

    Charms accepts more forms of CBOR than this project does. This function reads them all, so that
    a spell of Charms is reported as foreign, and not as badly encoded.
    """
    magic = format_detection.proof_prefix(raw, len(MAGIC))
    if magic is not None and magic != MAGIC:
        raise SpellIncorrect(
            "ForeignSpell",
            "the proof is of another format",
            got=magic.hex() or "an empty proof",
            expected=MAGIC.hex(),
        )


def _has_spell_marker(script_pubkey: bytes) -> bool:
    if script_pubkey[:1] != bytes([Op.RETURN]) or WORD not in script_pubkey[:11]:
        return False
    try:
        return next(script.read(script_pubkey[1:])).data == WORD
    except (StopIteration, Truncated):
        return False
