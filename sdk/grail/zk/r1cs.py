"""Rank-1 constraint systems, and the check of a witness.

A wire is one variable of a circuit, modulo the prime r. A constraint has three linear combinations
of wires, A, B and C. A witness w satisfies the constraint if <A, w> * <B, w> = <C, w>. Wire 0 has
the value 1. The public wires follow, and then the private wires.

This module writes the file formats of iden3, the makers of circom and snarkjs: `.r1cs` version 1
and `.wtns` version 2. So snarkjs can prove the same circuit from the same bytes.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import chain

from grail.errors import InvalidInput
from grail.native import R

MODULUS = R
"""r, the order of BN254's groups."""

ONE = 0
"""The wire that is always 1. Its coefficient is the constant part of a combination."""

Terms = Mapping[int, int]
"""Maps wires to coefficients. Wire 0 has the value 1."""

Constraint = tuple[Terms, Terms, Terms]

TERM_BYTES = 36
"""Bytes of a term in an `.r1cs` file: a wire, then a coefficient."""

_PRIME = MODULUS.to_bytes(32, "little")


@dataclass(frozen=True, slots=True)
class R1cs:
    """A constraint system. Wires 1 to n_public are public."""

    n_wires: int
    n_public: int
    constraints: tuple[Constraint, ...]

    def first_failure(self, witness: Sequence[int]) -> int | None:
        """Return the index of the first constraint that the witness breaks, or None.

        Raises: InvalidInput when the witness has the wrong number of wires, or wire 0 is not 1.
        """
        if len(witness) != self.n_wires:
            raise InvalidInput(f"witness: got {len(witness)} wires, expected {self.n_wires}")
        if witness[0] != 1:
            raise InvalidInput("witness: wire 0 is not 1")
        for index, (a, b, c) in enumerate(self.constraints):
            product = evaluate_combination(a, witness) * evaluate_combination(b, witness)
            if (product - evaluate_combination(c, witness)) % MODULUS:
                return index
        return None

    def serialize(self) -> bytes:
        """Return the `.r1cs` file. The label of each wire in the file is the wire's number."""
        body = encode_constraint_sums(self.constraints)
        counts = self.n_wires, self.n_public, len(self.constraints)
        return b"".join(
            [encode_r1cs_head(*counts, sum(map(len, body))), *body, encode_r1cs_tail(self.n_wires)]
        )


def invert_field_element(value: int) -> int:
    """Return 1 / value in the field. Raises: InvalidInput for zero."""
    if value % MODULUS == 0:
        raise InvalidInput("zero has no inverse")
    return pow(value, -1, MODULUS)


def evaluate_combination(terms: Terms, witness: Sequence[int]) -> int:
    """Return the value of a combination, in [0, r)."""
    return sum(coefficient * witness[wire] for wire, coefficient in terms.items()) % MODULUS


def witness_file(witness: Sequence[int]) -> bytes:
    """Return a witness as a `.wtns` file. Raises: InvalidInput when a value is not in [0, r)."""
    if not all(0 <= value < MODULUS for value in witness):
        raise InvalidInput("witness: a value is not in [0, r)")
    header = struct.pack("<I", 32) + _PRIME + struct.pack("<I", len(witness))
    body = [value.to_bytes(32, "little") for value in witness]
    start = b"wtns" + struct.pack("<II", 2, 2) + _encode_section_header(1, len(header)) + header
    return b"".join([start, _encode_section_header(2, 32 * len(body)), *body])


def encode_sum(terms: Terms) -> bytes:
    """Encode a linear combination as in an `.r1cs` file."""
    if len(terms) == 1:  # as most are
        [(wire, factor)] = terms.items()
        return (factor << 64 | wire << 32 | 1).to_bytes(4 + TERM_BYTES, "little")
    entries = [(terms[wire] << 32 | wire).to_bytes(TERM_BYTES, "little") for wire in sorted(terms)]
    return len(terms).to_bytes(4, "little") + b"".join(entries)


def encode_constraint_sums(constraints: Sequence[Constraint]) -> list[bytes]:
    """Return the bytes of each combination, three for a constraint."""
    sums = [*chain.from_iterable(constraints)]
    # serialize each combination only once: a squared combination appears several times
    distinct = dict(zip(map(id, sums), sums, strict=True))
    encodings = dict(zip(distinct, map(encode_sum, distinct.values()), strict=True))
    return [*map(encodings.__getitem__, map(id, sums))]


def encode_r1cs_head(n_wires: int, n_public: int, count: int, size: int) -> bytes:
    """Return an `.r1cs` file's bytes before its `count` constraints of `size` bytes."""
    outputs = 0  # all our public wires are inputs
    numbers = n_wires, outputs, n_public, n_wires - 1 - n_public, n_wires, count
    header = struct.pack("<I", 32) + _PRIME + struct.pack("<IIIIQI", *numbers)
    head = b"r1cs" + struct.pack("<II", 1, 3) + _encode_section_header(1, len(header)) + header
    return head + _encode_section_header(2, size)


def encode_r1cs_tail(n_wires: int) -> bytes:
    """Return an `.r1cs` file's bytes after its constraints: each wire's number as its label."""
    return _encode_section_header(3, 8 * n_wires) + struct.pack(f"<{n_wires}Q", *range(n_wires))


def _encode_section_header(kind: int, size: int) -> bytes:
    """Return the start of a section in iden3's formats."""
    return struct.pack("<IQ", kind, size)
