"""Tells which bytes of a Charms transaction are covered by its proof.

Charms is a separate project, and a spell is its data in a transaction. The proof covers the spell,
the inputs and some outputs. Everything else can change without a new proof, for example when a user
raises the fee. Tests use this module to predict the effect of a flipped bit. "The program" is the
program of Charms whose run is proven.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum

from grail.bitcoin import script
from grail.bitcoin.tx import Tx
from grail.codec import compact_size
from grail.protocol.charms.upstream import item
from grail.protocol.charms.upstream.envelope import Place
from grail.protocol.charms.upstream.proof import Enchanted
from grail.protocol.charms.upstream.versions import version
from grail.types import TxOut


class Part(Enum):
    """A part of a transaction: its description, and what becomes of the proof if it changes."""

    SPELL = ("spell", "refused")
    PROOF = ("proof", "refused")
    INPUT = ("input that the program sees", "refused")
    COIN = ("output that the program sees: amount and script", "refused")
    ENVELOPE = ("envelope: the word, its opcodes and lengths", "refused")
    FRAME = ("counts and lengths of the transaction", "refused")
    FUNDING = ("last input, which no program before version 10 sees", "stays")
    OUTPUT = ("every other output: change, fees, the spell's amount", "stays")
    VERSION = ("version of the transaction", "stays")
    SEQUENCE = ("sequence of an input", "stays")
    SCRIPT_SIG = ("script of an input", "stays")
    WITNESS = ("witness, but for a spell in it", "stays")
    LOCKTIME = ("lock time", "stays")

    @property
    def held(self) -> bool:
        """Whether the proof is refused after a change of this part."""
        return self.value[1] == "refused"


def parts(enchanted: Enchanted) -> list[Part]:
    """For each byte of the transaction, the part that it belongs to. Raises `SpellIncorrect`."""
    tx, row = enchanted.tx, version(enchanted.spell.version)
    segwit = any(spent.witness for spent in tx.inputs)
    labels = [Part.VERSION] * 4 + [Part.FRAME] * (2 * segwit)
    labels += _label_count(len(tx.inputs))
    for place, spent in enumerate(tx.inputs):
        unseen = not row.sees_all_inputs and place == len(tx.inputs) - 1
        labels += [Part.FUNDING if unseen else Part.INPUT] * 36
        labels += _label_sized(len(spent.script_sig), Part.SCRIPT_SIG) + [Part.SEQUENCE] * 4
    labels += _label_count(len(tx.outputs))
    seen = len(enchanted.spell.outs) if row.sees_outputs else 0
    for place, output in enumerate(tx.outputs):
        kind = Part.COIN if place < seen else Part.OUTPUT
        labels += [kind] * 8 + _label_output(enchanted, place, output, kind)
    if segwit:
        labels += _label_witnesses(enchanted, tx)
    return labels + [Part.LOCKTIME] * 4


def _label_count(number: int) -> list[Part]:
    return [Part.FRAME] * len(compact_size(number))


def _label_sized(size: int, part: Part) -> list[Part]:
    return _label_count(size) + [part] * size


def _label_output(enchanted: Enchanted, place: int, output: TxOut, kind: Part) -> list[Part]:
    location = enchanted.envelope
    if (location.place, location.index) != (Place.OP_RETURN, place):
        return _label_sized(len(output.script), kind)
    payload = _label_payload(enchanted)
    head = [Part.ENVELOPE] * (len(output.script) - len(payload))
    return _label_count(len(output.script)) + head + payload


def _label_payload(enchanted: Enchanted) -> list[Part]:
    payload = enchanted.envelope.payload
    proof = item.write(tuple(enchanted.proof))
    size = len(proof) if payload.endswith(proof) else 0
    return [Part.SPELL] * (len(payload) - size) + [Part.PROOF] * size


def _label_witnesses(enchanted: Enchanted, tx: Tx) -> Iterator[Part]:
    location = enchanted.envelope
    for place, spent in enumerate(tx.inputs):
        yield from _label_count(len(spent.witness))
        carries = (location.place, location.index) == (Place.WITNESS, place)
        for nth, element in enumerate(spent.witness):
            yield from _label_count(len(element))
            # The witness ends with the leaf's script, the control block and perhaps an annex.
            if carries and nth == _find_leaf_index(spent.witness):
                yield from _label_leaf(enchanted, element)
            else:
                yield from [Part.WITNESS] * len(element)


def _find_leaf_index(witness: tuple[bytes, ...]) -> int:
    return len(witness) - (3 if witness[-1][:1] == b"\x50" else 2)


def _label_leaf(enchanted: Enchanted, leaf: bytes) -> list[Part]:
    payload = iter(_label_payload(enchanted))
    labels: list[Part] = []
    in_envelope = True
    for place, step in enumerate(script.read(leaf)):
        size = len(step.data or b"")
        head = len(script.push(step.data)) - size if step.data is not None else 1
        if not in_envelope:
            labels += [Part.WITNESS] * (head + size)
        elif place < 3 or step.data is None:
            labels += [Part.ENVELOPE] * (head + size)
            in_envelope = place < 3 or step.data is not None
        else:
            labels += [Part.ENVELOPE] * head + [next(payload) for _ in range(size)]
    return labels
