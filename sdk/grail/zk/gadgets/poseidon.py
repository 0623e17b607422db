"""Poseidon in a circuit: the same function as `grail.crypto.poseidon`.

The width t of a hash is its number of inputs plus one. A hash has 8 full rounds, and a number p of
partial rounds that depends on t. It computes 8 * t + p fifth powers. Each fifth power needs three
constraints, and linear steps need none. So the hash of 16 inputs needs 612 constraints, or fewer if
some inputs are constants.

In a partial round, only one element passes the S-box, which computes the fifth power. So each
element of the state is a combination of the t outputs of the last full round, and of one output for
each partial round since then. These are at most 17 + 68 terms. The combinations depend only on the
width. So the first hash of a width records them, and each hash refers to that record
(`grail.zk.blocks`).
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, lru_cache

from grail import native
from grail.crypto import poseidon as reference
from grail.errors import InvalidInput
from grail.zk.circuit import Circuit, Field, Gadget, as_field, find_circuit, get_circuit
from grail.zk.r1cs import MODULUS, ONE


def poseidon(inputs: Sequence[Field | int]) -> Field:
    """Return the hash of 1 to 16 field elements.

    This proves that the result is the Poseidon hash of exactly these elements, in this order. It
    proves nothing about their meaning. A caller that hashes several kinds of data must distinguish
    the kinds: by the number of elements, as `merkle` does, or by the first element (threat Z17 in
    docs/internals/threats.md).

    Raises: InvalidInput when there are no inputs, or more than 16.
    """
    fields = [as_field(value) for value in inputs]
    if not 1 <= len(fields) <= reference.MAX_INPUTS:
        raise InvalidInput(f"poseidon: got {len(fields)} inputs, expected 1 to 16")
    circuit = find_circuit(*fields)
    if all(field.is_constant for field in fields):
        digest = reference.poseidon([field.value for field in fields])
        return Field.constant(digest) if circuit is None else Field({ONE: digest})
    assert circuit is not None  # only constants have no circuit
    _, _, constants, _ = reference.constants(len(fields) + 1)
    with circuit.open_statement("is not the Poseidon hash of its inputs"):
        constant_bases: list[int | None] = []
        wires = []
        for field, constant in zip([Field.constant(0), *fields], constants, strict=False):
            if field.is_constant:
                constant_bases.append((field.value + constant) % MODULUS)
            else:
                constant_bases.append(None)
                wires.append(circuit.fifth_power(field + Field({ONE: constant})))
        circuit.apply(
            _build_second_round(tuple(constant_bases), tuple([wire - wires[0] for wire in wires]))
        )
        shift = circuit.apply(later_rounds := _build_later_rounds(len(constant_bases)))
    secret = any(field.secret and not field.is_constant for field in fields)
    return Field(
        {wire + shift: c for wire, c in later_rounds.outputs[0].items()}, circuit, secret=secret
    )


def _create_gadget_circuit(offsets: Sequence[int]) -> tuple[Circuit, list[Field]]:
    """Return a gadget's circuit and its inputs, which are the wires at these offsets."""
    circuit = Circuit()
    inputs = []
    for offset in range(offsets[-1] + 1):
        if offset in offsets:
            inputs.append(circuit.private(str(offset)))
        else:
            circuit.allocate(circuit.operations.constant(1))
    return circuit, inputs


@lru_cache(maxsize=256)
def _build_second_round(constant_bases: tuple[int | None, ...], offsets: tuple[int, ...]) -> Gadget:
    """Record round 1, which reads the fifth powers of round 0.

    `constant_bases` has the bases of those powers that are constants. The others are wires at
    `offsets`.
    """
    circuit, inputs = _create_gadget_circuit(offsets)
    *_, mds = reference.constants(len(constant_bases))
    powers = [
        inputs.pop(0) if x is None else _raise_to_fifth(Field.constant(x)) for x in constant_bases
    ]
    with circuit.open_statement(""):
        outputs = _apply_sboxes(_apply_mds_matrix(mds, powers), 1)
    return Gadget(f"Poseidon, round 1: {constant_bases} {offsets}", outputs, offsets[-1] + 1)


@cache
def _build_later_rounds(t: int) -> Gadget:
    """Record the rounds from 2 on, which read the fifth powers of round 1 and give the hash.

    If some inputs of a hash are constants, only rounds 0 and 1 get other constraints. All later
    rounds are the same for every hash of this width.
    """
    full, partial, _, mds = reference.constants(t)
    half = full // 2
    functions = native.poseidon_functions(t)
    # each fifth power takes three wires
    circuit, powers = _create_gadget_circuit(range(0, 3 * t, 3))
    with circuit.open_statement(""):
        for round_index in range(2, half):
            powers = _apply_sboxes(_apply_mds_matrix(mds, powers), round_index)
        # the outputs of the last full round, then one for each partial round
        for *row, constant in functions[:partial]:
            powers.append(_raise_to_fifth(_compute_dot_product(row, powers) + constant))
        state = [
            _compute_dot_product(row, powers) + constant for *row, constant in functions[partial:]
        ]
        for round_index in range(half + partial, full + partial):
            powers = _apply_sboxes(state, round_index)
            state = _apply_mds_matrix(mds, powers)
    return Gadget(f"Poseidon, width {t}", state[:1], 3 * t - 2)


def _apply_sboxes(state: Sequence[Field], round_index: int) -> list[Field]:
    """Return the S-box outputs of a full round."""
    t = len(state)
    _, _, constants, _ = reference.constants(t)
    return [
        _raise_to_fifth(x + c) for x, c in zip(state, constants[round_index * t :], strict=False)
    ]


def _apply_mds_matrix(matrix: Sequence[Sequence[int]], powers: Sequence[Field]) -> list[Field]:
    return [_compute_dot_product(row, powers) for row in matrix]


def _raise_to_fifth(x: Field) -> Field:
    if x.is_constant:
        return Field.constant(pow(x.value, 5, MODULUS))
    circuit = get_circuit(x)
    return Field({circuit.fifth_power(x): 1}, circuit)


def _compute_dot_product(row: Sequence[int], fields: Sequence[Field]) -> Field:
    """Return the sum of coefficient times field. Each field is one wire or a constant."""
    terms: dict[int, int] = {}
    for coefficient, field in zip(row, fields, strict=True):
        for wire, factor in field.terms.items():
            terms[wire] = terms.get(wire, 0) + coefficient * factor
    reduced = {wire: residue for wire, total in terms.items() if (residue := total % MODULUS)}
    return Field(reduced, find_circuit(*fields))
