"""Provers who cheat: every witness of a small circuit, and witnesses with hints of one's own.

`outcomes` lists what a circuit's outputs can be at given inputs, whatever the prover does: one value
where the circuit is sound, none where it must refuse. `forged` follows the witness program, except
that chosen wires get other numbers and all that depends on them follows.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from adversaries.witnesses import solutions
from grail.zk.circuit import Circuit, Field
from grail.zk.program import OPERATION, _evaluate_operation, evaluate
from grail.zk.r1cs import MODULUS, R1cs, evaluate_combination

FREE = "free"
"""Stands for an output, or a wire, that no constraint fixes."""


@dataclass(frozen=True)
class Gadget:
    """A gadget on small numbers: how it is built, and what plain Python says.

    `plain` returns the outputs, or None where no witness must exist.
    """

    build: Callable[..., Sequence[Field]]
    plain: Callable[..., tuple[int, ...] | None]
    domain: Sequence[tuple[int, ...]]

    def circuit(self) -> tuple[Circuit, list[Field], Sequence[Field]]:
        circuit = Circuit()
        inputs = [circuit.private(f"x{i}") for i in range(len(self.domain[0]))]
        return circuit, inputs, self.build(*inputs)


def outcomes(
    r1cs: R1cs, given: Mapping[int, int], outputs: Sequence[Field], auxiliary: Iterable[int]
) -> set[tuple[int | str, ...]]:
    """What the outputs can be; a solution with a free wire anywhere else counts as one of its own."""
    found: set[tuple[int | str, ...]] = set()
    needed = set(range(r1cs.n_wires)).difference(auxiliary)
    for solution in solutions(r1cs, given):
        values: list[int | str] = [
            FREE if set(field.terms) - set(solution) else _value(field, solution)
            for field in outputs
        ]
        if needed - set(solution):
            values.append(FREE)
        found.add(tuple(values))
    return found


def _value(field: Field, solution: Mapping[int, int]) -> int:
    witness = [solution.get(wire, 0) for wire in range(max(field.terms, default=0) + 1)]
    return evaluate_combination(field.terms, witness)


def deviations(gadget: Gadget, without: int | None = None) -> list[tuple[int, ...]]:
    """The inputs at which the circuit, less one constraint, allows anything but the plain answer."""
    circuit, inputs, outputs = gadget.circuit()
    r1cs = circuit.r1cs()
    if without is not None:
        left = [c for i, c in enumerate(r1cs.constraints) if i != without]
        r1cs = replace(r1cs, constraints=tuple(left))
    wires = [next(iter(field.terms)) for field in inputs]
    wrong = []
    for values in gadget.domain:
        plain = gadget.plain(*values)
        expected = set() if plain is None else {plain}
        given = dict(zip(wires, values, strict=True))
        if outcomes(r1cs, given, outputs, circuit.auxiliary) != expected:
            wrong.append(values)
            if without is not None:
                break
    return wrong


def forged(circuit: Circuit, inputs: Sequence[int], changed: Mapping[int, int]) -> list[int]:
    """The witness of a prover who writes `changed` and computes everything else from it."""
    program = circuit.program()
    (n_constants,) = struct.unpack_from("<I", program, 8)
    at = 12 + 32 * n_constants
    (n_operations,) = struct.unpack_from("<I", program, at)
    end = at + 4 + n_operations * OPERATION.size
    (n_wires,) = struct.unpack_from("<I", program, end)
    registers_of = struct.unpack_from(f"<{n_wires}I", program, end + 4)
    forced = {registers_of[wire]: value for wire, value in changed.items()}
    constants = range(12, at, 32)
    registers = [*inputs, *(int.from_bytes(program[i : i + 32], "little") for i in constants)]
    for op, a, b, c in OPERATION.iter_unpack(program[at + 4 : end]):
        honest = _evaluate_operation(op, registers, a, b, c)
        registers.append(forced.get(len(registers), honest))
    return [forced.get(register, registers[register]) for register in registers_of]


def first_failure(circuit: Circuit, witness: Sequence[int]) -> int | None:
    return circuit.r1cs().first_failure(witness)


def every_edit_is_refused(circuit: Circuit, inputs: Sequence[int], by: int = 1) -> list[int]:
    """The wires that can be changed in a good witness without a constraint failing."""
    witness = evaluate(circuit.program(), inputs)
    r1cs = circuit.r1cs()
    assert r1cs.first_failure(witness) is None
    open_wires = []
    for wire in range(1, len(witness)):
        edited = [*witness]
        edited[wire] += by
        if r1cs.first_failure(edited) is None:
            open_wires.append(wire)
    return open_wires


def choices(constraints, given):
    """Return the wires in which a prover may have a choice, at any inputs.

    A wire has one value if it is a product of such wires, a bit of one in at most 253 bits, or
    the answer y of a test for zero: x * v = 1 - y and x * y = 0. Nothing else may read v.
    """
    fixed, booleans, helpers = {0, *given}, set(), set()
    for (a, b, c), following in zip(constraints, [*constraints[1:], None], strict=True):
        in_a, in_b, in_c = ([wire for wire in part if wire not in fixed] for part in (a, b, c))
        if len(in_a) == 1 and (a, b, c) == ({in_a[0]: 1}, {in_a[0]: 1, 0: MODULUS - 1}, {}):
            booleans.update(in_a)
        elif not in_a and not in_b and len(in_c) == 1:
            fixed.update(in_c)
        elif b == {0: 1} and not in_c and booleans.issuperset(in_a) and len(in_a) <= 253:
            if [a[wire] for wire in in_a] == [1 << at for at in range(len(in_a))]:
                fixed.update(in_a)
        elif not in_a and len(in_b) == len(in_c) == 1:
            [answer] = in_c
            if c == {0: 1, answer: MODULUS - 1} and following == (a, {answer: 1}, {}):
                fixed.add(answer)
                helpers.update(in_b)
    return {wire for each in constraints for part in each for wire in part} - fixed - helpers
