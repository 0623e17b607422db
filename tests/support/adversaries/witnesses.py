"""Lists every witness of a circuit for given inputs. It is exact, but only works for a few bits."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache

from grail.zk.r1cs import MODULUS, Constraint, R1cs, invert_field_element

PartialWitness = dict[int, int]


def solutions(r1cs: R1cs, given: Mapping[int, int]) -> Iterator[PartialWitness]:
    """Yield every witness that has these values on the given wires.

    A wire that a solution leaves out can have any value. The time doubles with each bit that the
    given wires do not determine.
    """
    assignment = {0: 1, **given}
    remaining = [_reduce_constraint(constraint, assignment) for constraint in r1cs.constraints]
    yield from _search_witnesses([c for c in remaining if c is not None], assignment)


def _search_witnesses(
    constraints: list[Constraint], assignment: PartialWitness
) -> Iterator[PartialWitness]:
    """Assign the wires one by one, beginning with wires that have only one possible value."""
    while True:
        forced_value: tuple[int, int] | None = None
        choice: tuple[int, tuple[int, ...]] | None = None
        for constraint in constraints:
            unknown = {wire for part in constraint for wire in part if wire}
            if len(unknown) > 1:
                continue
            if not unknown:
                a, b, c = (part.get(0, 0) for part in constraint)
                if (a * b - c) % MODULUS:
                    return
                continue
            (wire,) = unknown
            roots = _solve_for_wire(constraint, wire)
            if roots is None:
                continue  # the constraint holds for every value
            if not roots:
                return
            if len(roots) == 1:
                forced_value = (wire, roots[0])
                break
            choice = choice or (wire, roots)
        if forced_value is None:
            break
        assignment = {**assignment, forced_value[0]: forced_value[1]}
        constraints = _substitute_wire(constraints, *forced_value)
    if choice is None:
        yield assignment
        return
    wire, roots = choice
    for root in roots:
        yield from _search_witnesses(
            _substitute_wire(constraints, wire, root), {**assignment, wire: root}
        )


def _substitute_wire(constraints: list[Constraint], wire: int, value: int) -> list[Constraint]:
    """Replace a wire by its value in all constraints. Constraints that now hold are left out."""
    remaining = []
    for constraint in constraints:
        if any(wire in part for part in constraint):
            reduced = _reduce_constraint(constraint, {0: 1, wire: value})
            if reduced is not None:
                remaining.append(reduced)
        else:
            remaining.append(constraint)
    return remaining


def _reduce_constraint(constraint: Constraint, assignment: PartialWitness) -> Constraint | None:
    """Return a constraint with its known wires replaced by their values, or None if it holds."""
    parts = []
    for part in constraint:
        terms: dict[int, int] = {}
        constant = 0
        for wire, coefficient in part.items():
            if wire in assignment:
                constant += coefficient * assignment[wire]
            else:
                terms[wire] = coefficient
        if constant % MODULUS:
            terms[0] = constant % MODULUS
        parts.append(terms)
    a, b, c = parts
    if not a or not b:  # a zero factor makes the product zero
        return ({}, {}, c) if c else None
    return (a, b, c)


def _solve_for_wire(constraint: Constraint, wire: int) -> tuple[int, ...] | None:
    """Solve a constraint for its only unknown wire. Returns None if every value satisfies it."""
    (a0, a1), (b0, b1), (c0, c1) = ((part.get(0, 0), part.get(wire, 0)) for part in constraint)
    square = a1 * b1 % MODULUS
    linear = (a0 * b1 + a1 * b0 - c1) % MODULUS
    constant = (a0 * b0 - c0) % MODULUS
    if square:
        return _solve_quadratic(square, linear, constant)
    if linear:
        return (-constant * invert_field_element(linear) % MODULUS,)
    return () if constant else None


@lru_cache(maxsize=4096)
def _solve_quadratic(square: int, linear: int, constant: int) -> tuple[int, ...]:
    """Return the roots of square w^2 + linear w + constant. For a boolean, they are 0 and 1."""
    half = linear * invert_field_element(2 * square) % MODULUS
    root = _compute_modular_sqrt((half * half - constant * invert_field_element(square)) % MODULUS)
    if root is None:
        return ()
    return tuple(sorted({(root - half) % MODULUS, (-root - half) % MODULUS}))


_TWO_ADICITY = 28
"""`MODULUS` - 1 is 2^28 times an odd number."""

_NON_RESIDUE = 5
"""5 has no square root in the field, so a power of it generates the 2^28-th roots of unity."""


def _compute_modular_sqrt(value: int) -> int | None:
    """Return a square root by the Tonelli-Shanks algorithm, or None if there is none."""
    if value == 0:
        return 0
    if pow(value, (MODULUS - 1) // 2, MODULUS) != 1:
        return None
    odd = (MODULUS - 1) >> _TWO_ADICITY
    order = _TWO_ADICITY
    unity = pow(_NON_RESIDUE, odd, MODULUS)
    power = pow(value, odd, MODULUS)
    root = pow(value, (odd + 1) // 2, MODULUS)
    while power != 1:
        squarings = 0
        square = power
        while square != 1:
            square = square * square % MODULUS
            squarings += 1
        step = pow(unity, 1 << (order - squarings - 1), MODULUS)
        order = squarings
        unity = step * step % MODULUS
        power = power * unity % MODULUS
        root = root * step % MODULUS
    return root
