"""Poseidon in a circuit: the same function as `grail.crypto.poseidon`.

The width t of a hash is its number of inputs plus one. A hash has 8 full rounds, and a number p of
partial rounds that depends on t. It computes 8 * t + p fifth powers. Each fifth power needs three
constraints, and linear steps need none. So the hash of 16 inputs needs 612 constraints, or fewer if
some inputs are constants.

In a partial round, only one element passes the S-box, which computes the fifth power. So each
element of the state is a combination of the t outputs of the last full round, and of one output for
each partial round since then. These are at most 17 + 68 terms. The combinations depend only on the
width. So the first hash of a width records them, and later hashes copy that circuit.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache

from grail import native
from grail.crypto import poseidon as reference
from grail.errors import InvalidInput
from grail.zk.circuit import Circuit, Field, as_field, circuit_of
from grail.zk.r1cs import MODULUS, ONE


def poseidon(inputs: Sequence[Field | int]) -> Field:
    """Return the hash of 1 to 16 field elements.

    This proves that the result is the Poseidon hash of exactly these elements, in this order. It
    proves nothing about their meaning. A caller that hashes several kinds of data must distinguish
    the kinds: by the number of elements, as `merkle` does, or by the first element (threat Z17 in
    docs/threats.md).

    Raises: InvalidInput when there are no inputs, or more than 16.
    """
    fields = [as_field(value) for value in inputs]
    if not 1 <= len(fields) <= reference.MAX_INPUTS:
        raise InvalidInput(f"poseidon: got {len(fields)} inputs, expected 1 to 16")
    circuit = circuit_of(*fields)
    if all(field.is_constant for field in fields):
        hashed = reference.poseidon([field.value for field in fields])
        return Field.constant(hashed) if circuit is None else Field({ONE: hashed})
    assert circuit is not None  # only constants have no circuit
    *_, mds = reference.constants(len(fields) + 1)
    with circuit.statement("is not the Poseidon hash of its inputs"):
        powers = _powers([Field.constant(0), *fields], 0)
        return circuit.include(_rest(len(powers)), _powers(_mixed(mds, powers), 1))


@cache
def _rest(t: int) -> Field:
    """Build a separate circuit for the rounds from 2 on, and return its result, the hash.

    The circuit's inputs are the fifth powers of round 1. If some inputs of a hash are constants,
    only rounds 0 and 1 get other constraints. All later rounds are the same for every hash of this
    width, so they are recorded once.
    """
    full, partial, _, mds = reference.constants(t)
    circuit, half, functions = Circuit(), full // 2, native.poseidon_functions(t)
    with circuit.statement(""):
        powers = [circuit.private(str(i)) for i in range(t)]
        for number in range(2, half):
            powers = _powers(_mixed(mds, powers), number)
        # the outputs of the last full round, then one for each partial round
        for *row, constant in functions[:partial]:
            powers.append(_fifth(_combined(row, powers) + constant))
        state = [_combined(row, powers) + constant for *row, constant in functions[partial:]]
        for number in range(half + partial, full + partial):
            powers = _powers(state, number)
            state = _mixed(mds, powers)
    return state[0]


def _powers(state: Sequence[Field], number: int) -> list[Field]:
    """Return the S-box outputs of a full round."""
    t = len(state)
    _, _, constants, _ = reference.constants(t)
    return [_fifth(x + c) for x, c in zip(state, constants[number * t :], strict=False)]


def _mixed(matrix: Sequence[Sequence[int]], powers: Sequence[Field]) -> list[Field]:
    return [_combined(row, powers) for row in matrix]


def _fifth(x: Field) -> Field:
    if x.is_constant:
        return Field.constant(pow(x.value, 5, MODULUS))
    square = x * x
    return square * square * x


def _combined(row: Sequence[int], fields: Sequence[Field]) -> Field:
    """Return the sum of coefficient times field. Each field is one wire or a constant."""
    terms: dict[int, int] = {}
    secret = False
    for coefficient, field in zip(row, fields, strict=True):
        secret = secret or field.secret
        for wire, factor in field.terms.items():
            terms[wire] = terms.get(wire, 0) + coefficient * factor
    reduced = {wire: left for wire, total in terms.items() if (left := total % MODULUS)}
    return Field(reduced, circuit_of(*fields), secret=secret)
