"""Finds the data that the upstream project, Charms, puts into a transaction: its *spell*.

Since version 9 of Charms, the spell is in an output. In older versions it is in the last input's
witness, in one piece or more:

    OP_RETURN "spell" payload
    OP_FALSE OP_IF "spell" piece piece ... OP_ENDIF

Version 16 has another marker, which is followed by the payload or by its hash. This module only
recognizes that marker.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from grail.bitcoin import script
from grail.bitcoin.script import Op
from grail.bitcoin.tx import Tx
from grail.errors import SpellIncorrect, Truncated
from grail.protocol.charms.envelope import WORD, one_spell

MAX_PAYLOAD = 100_000
"""Maximum size in bytes of a payload. Nodes relay no larger OP_RETURN. Spells of Charms have
approximately 1,000 bytes."""

MARKER_16 = bytes.fromhex("f09f928e")
"""What version 16 pushes instead of "spell"."""

_IF, _ENDIF = 0x63, 0x68
_ANNEX = 0x50
_CONTROL_BLOCK = 33
"""Length in bytes of the control block of a script tree with a single leaf."""


class Place(Enum):
    """Where a transaction contains its spell."""

    OP_RETURN = "OP_RETURN"
    WITNESS = "witness"


@dataclass(frozen=True, slots=True)
class Envelope:
    """The payload, and the index of the output or input that contains it."""

    place: Place
    index: int
    payload: bytes


def find(tx: Tx) -> Envelope | None:
    """Find the spell of a transaction. Returns None if it has none.

    Raises `SpellIncorrect` with rule TwoSpells, with rule VersionUnknown for the marker of version
    16, or with rule EnvelopeInvalid for a payload that is too large and for an OP_RETURN of another
    form.
    """
    index = one_spell(tx)
    if any(_has_marker_16(output.script) for output in tx.outputs):
        raise SpellIncorrect(
            "VersionUnknown",
            "the spell has the marker of Charms 16, and only versions 1 to 15 can be verified",
            hint="verify it with the tools of Charms",
        )
    if index is not None:
        return _build_envelope(
            Place.OP_RETURN, index, _read_op_return_payload(tx.outputs[index].script)
        )
    last = len(tx.inputs) - 1
    payload = _read_witness_payload(tx.inputs[last].witness)
    return None if payload is None else _build_envelope(Place.WITNESS, last, payload)


def _has_marker_16(script_pubkey: bytes) -> bool:
    # Charms accepts only the shortest form of a push.
    return script_pubkey.startswith(script.op_return(MARKER_16))


def _build_envelope(place: Place, index: int, payload: bytes) -> Envelope:
    if len(payload) > MAX_PAYLOAD:
        raise SpellIncorrect(
            "EnvelopeInvalid",
            "payload too large",
            got=f"{len(payload)} bytes",
            expected=f"at most {MAX_PAYLOAD}",
        )
    return Envelope(place, index, payload)


def _read_op_return_payload(script_pubkey: bytes) -> bytes:
    try:
        steps = list(script.read(script_pubkey[1:]))
    except Truncated as exc:
        raise SpellIncorrect("EnvelopeInvalid", str(exc)) from exc
    if len(steps) != 2 or steps[1].data is None:
        raise SpellIncorrect(
            "EnvelopeInvalid",
            "the output does not hold exactly one payload",
            got=f"{len(steps) - 1} opcodes after 'spell'",
            expected="one push",
        )
    return steps[1].data


def _read_witness_payload(witness: tuple[bytes, ...]) -> bytes | None:
    stack = witness
    if len(stack) >= 2 and stack[-1][:1] == bytes([_ANNEX]):
        stack = stack[:-1]
    if len(stack) < 2 or len(stack[-1]) != _CONTROL_BLOCK:
        return None
    pieces: list[bytes] = []
    try:
        for position, step in enumerate(script.read(stack[-2])):
            if position < 3:
                expected = ((Op.OP_0, b""), (_IF, None), (None, WORD))[position]
                if step.data != expected[1] or expected[0] not in (None, step.opcode):
                    return None
            elif step.opcode == _ENDIF:
                return b"".join(pieces)
            elif step.data is None:
                return None
            else:
                pieces.append(step.data)
    except Truncated:
        pass
    return None
