"""Finds wires that the constraints do not determine (threat Z1 in docs/internals/threats.md).

A wire is one variable of a circuit, and a witness has a value for each wire. An undetermined wire
is a security hole, because a prover can choose its value.

`free_signals` looks at one witness. From the derivatives of the constraints, it computes which
wires could change a little. It is fast enough for whole apps.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from grail.zk.r1cs import MODULUS, Constraint, R1cs, evaluate_combination, invert_field_element

JacobianRow = dict[int, int]


def free_signals(
    r1cs: R1cs, witness: Sequence[int], given: Collection[int], auxiliary: Collection[int]
) -> tuple[int, ...]:
    """Return the wires that could change a little at this witness while the given wires stay fixed.

    `given` are the wires of the inputs. `auxiliary` are wires that may be free because nothing
    depends on them, such as the inverse that `is_zero` lets the prover choose. An empty result
    means that no other witness is close to this witness. There may still be distant witnesses.
    """
    rows = [row for c in r1cs.constraints if (row := _differentiate_constraint(c, witness, given))]
    undetermined = _remove_determined_wires(rows, set(range(1, r1cs.n_wires)).difference(given))
    return tuple(sorted(_find_undetermined_wires(rows, undetermined).difference(auxiliary)))


def _differentiate_constraint(
    constraint: Constraint, witness: Sequence[int], input_wires: Collection[int]
) -> JacobianRow:
    """Return the coefficients of the derivative of a * b - c, without the input wires."""
    a, b, c = constraint
    a_value = evaluate_combination(a, witness)
    b_value = evaluate_combination(b, witness)
    row: JacobianRow = {}
    for terms, factor in ((a, b_value), (b, a_value), (c, MODULUS - 1)):
        for wire, coefficient in terms.items():
            if wire and wire not in input_wires:
                row[wire] = (row.get(wire, 0) + coefficient * factor) % MODULUS
    return {wire: coefficient for wire, coefficient in row.items() if coefficient}


def _remove_determined_wires(rows: list[JacobianRow], unknown: set[int]) -> set[int]:
    """Repeatedly remove the wires that a single row determines. Returns the remaining wires."""
    rows_by_wire: dict[int, list[JacobianRow]] = {}
    for row in rows:
        for wire in row:
            rows_by_wire.setdefault(wire, []).append(row)
    pending_wires = [next(iter(row)) for row in rows if len(row) == 1]
    while pending_wires:
        wire = pending_wires.pop()
        if wire not in unknown:
            continue
        unknown.discard(wire)
        for row in rows_by_wire.get(wire, ()):
            row.pop(wire, None)
            if len(row) == 1:
                pending_wires.append(next(iter(row)))
    return unknown


def _find_undetermined_wires(rows: list[JacobianRow], unknown: set[int]) -> set[int]:
    """Return the wires that the remaining rows do not determine, by Gauss-Jordan elimination."""
    pivots: dict[int, JacobianRow] = {}
    for original in rows:
        row = dict(original)
        for wire in [w for w in row if w in pivots]:
            _subtract_scaled_row(row, pivots[wire], row[wire])
        if not row:
            continue
        pivot = min(row)
        scale = invert_field_element(row[pivot])
        row = {wire: coefficient * scale % MODULUS for wire, coefficient in row.items()}
        for other in pivots.values():
            if pivot in other:
                _subtract_scaled_row(other, row, other[pivot])
        pivots[pivot] = row
    determined_wires = {wire for wire, row in pivots.items() if len(row) == 1}
    return unknown - determined_wires


def _subtract_scaled_row(row: JacobianRow, other: Mapping[int, int], factor: int) -> None:
    for wire, coefficient in other.items():
        value = (row.get(wire, 0) - factor * coefficient) % MODULUS
        if value:
            row[wire] = value
        else:
            row.pop(wire, None)
