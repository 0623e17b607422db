"""Slices of circuits: the operations of a witness program that a few wires depend on.

Most operations of an action hash Merkle paths, or split numbers into bits for range checks. Its
amounts, keys and branches depend on neither, so a slice computes them in a fraction of the time.
"""

from __future__ import annotations

import struct
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import cast

from grail import native
from grail.zk.program import MAGIC, OPERATION, Op
from grail.zk.r1cs import MODULUS, ONE, TERM_BYTES, Constraint, Terms, evaluate_combination

MAX_OPERATIONS = 100_000
"""Maximum number of operations in a slice. Beyond it, the whole circuit runs instead."""

_REGISTER_OPERAND_COUNTS = {Op.BIT: 1, Op.ISQRT: 1, Op.SHR: 1, Op.LOWBITS: 1, Op.SELECT: 3}
"""The number of operands that are registers, where it is not 2."""

_COUNT = struct.Struct("<I")


class CircuitSlice:
    """Computes some wires of a circuit, and checks some of its constraints.

    `r1cs` and `program` are well-formed, but `r1cs` may break off after the chosen constraints.
    `load_circuit` returns their circuit. Wires and constraints that it does not have are ignored.
    """

    def __init__(
        self,
        load_circuit: Callable[[], native.Circuit],
        r1cs: bytes,
        program: bytes | ProgramReader,
        wires: Iterable[int],
        constraints: Collection[int],
    ) -> None:
        self._constraints = _read_constraints(r1cs, constraints)
        checked_wires = (
            wire for sums in self._constraints.values() for terms in sums for wire in terms
        )
        reader = ProgramReader(program) if isinstance(program, bytes) else program
        self._wires = sorted(wire for wire in {ONE, *wires, *checked_wires} if wire < reader.wires)
        outputs = [*map(reader.read_wire_register, self._wires)]
        dependencies = reader.find_dependencies(outputs)
        self._load_circuit = load_circuit
        self._inputs = [register for register in dependencies or () if register < reader.inputs]
        self._program = (
            None if dependencies is None else reader.extract_subprogram(dependencies, outputs)
        )

    def run(self, inputs: Sequence[int]) -> tuple[Sequence[int], int | None]:
        """As `native.Circuit.run`, for the chosen constraints. Other wires read as 0."""
        if self._program is None:
            wire_values: Sequence[int] = [
                *map(self._load_circuit().run(inputs)[0].__getitem__, self._wires)
            ]
        else:
            witness = native.program_run(
                self._program, [inputs[register] for register in self._inputs]
            )
            wire_values = native.wtns_wires(witness)[:]
        values = zip(self._wires, wire_values, strict=True)
        wires = cast("Sequence[int]", defaultdict(int, values))
        for index, (a, b, c) in self._constraints.items():
            if (
                evaluate_combination(a, wires) * evaluate_combination(b, wires)
                - evaluate_combination(c, wires)
            ) % MODULUS:
                return wires, index
        return wires, None


class ProgramReader:
    """Reads single operations of a well-formed program."""

    def __init__(self, raw: bytes) -> None:
        self._raw = raw
        self.inputs, constants = struct.unpack_from("<II", raw, 4)
        self._first = self.inputs + constants
        self._start = 16 + 32 * constants
        self._end = self._start + OPERATION.size * _COUNT.unpack_from(raw, self._start - 4)[0]
        [self.wires] = _COUNT.unpack_from(raw, self._end)

    def read_wire_register(self, wire: int) -> int:
        """Return the register that holds a wire."""
        return int(_COUNT.unpack_from(self._raw, self._end + 4 + 4 * wire)[0])

    def _read_operation(self, register: int) -> tuple[int, list[int], list[int]]:
        """Return an operation's code, its operands that are registers, and its other operands."""
        offset = self._start + OPERATION.size * (register - self._first)
        code, *operands = OPERATION.unpack_from(self._raw, offset)
        count = _REGISTER_OPERAND_COUNTS.get(code, 2)
        return code, operands[:count], operands[count:]

    def find_dependencies(self, outputs: Iterable[int]) -> list[int] | None:
        """Return the registers that these depend on, in order. None if they are too many."""
        visited = set[int]()
        stack = [*outputs]
        while stack:
            if (register := stack.pop()) in visited:
                continue
            visited.add(register)
            if register >= self._first:
                stack += self._read_operation(register)[1]
            if len(visited) > MAX_OPERATIONS:
                return None
        return sorted(visited)

    def trace_inputs(self, wires: Iterable[int]) -> set[int]:
        """Return the inputs whose values flow into these wires, other than through a condition."""
        seen = set[int]()
        stack = [self.read_wire_register(wire) for wire in wires if wire < self.wires]
        while stack and len(seen) <= MAX_OPERATIONS:
            if (register := stack.pop()) in seen:
                continue
            seen.add(register)
            if register >= self._first:
                code, operands, _ = self._read_operation(register)
                if code not in (Op.LT, Op.EQ):
                    stack += operands[1:] if code == Op.SELECT else operands
        return {register for register in seen if register < self.inputs}

    def extract_subprogram(self, dependencies: Sequence[int], outputs: Sequence[int]) -> bytes:
        """Return the program with only the registers `dependencies`, and `outputs` as wires."""
        register_map = {register: index for index, register in enumerate(dependencies)}
        constants = list[bytes]()
        operations = list[bytes]()
        for register in dependencies:
            if register >= self._first:
                code, registers, plain = self._read_operation(register)
                operations.append(OPERATION.pack(code, *map(register_map.get, registers), *plain))
            elif register >= self.inputs:
                offset = 12 + 32 * (register - self.inputs)
                constants.append(self._raw[offset : offset + 32])
        input_count = len(dependencies) - len(constants) - len(operations)
        sections = (
            constants,
            operations,
            [_COUNT.pack(register_map[register]) for register in outputs],
        )
        encoded_sections = (_COUNT.pack(len(section)) + b"".join(section) for section in sections)
        return b"".join([MAGIC, _COUNT.pack(input_count), *encoded_sections])


def _read_constraints(r1cs: bytes, indexes: Collection[int]) -> dict[int, Constraint]:
    """Read the constraints with these indexes from a well-formed `.r1cs` file, in order."""
    offset = 12
    while (section := struct.unpack_from("<IQ", r1cs, offset))[0] != 2:  # 2 has the constraints
        offset += 12 + section[1]
    offset += 12
    end = offset + section[1]
    constraints = dict[int, Constraint]()
    for index in range(max(indexes, default=-1) + 1):
        if offset >= end:
            break
        a = offset
        b = a + 4 + TERM_BYTES * _COUNT.unpack_from(r1cs, a)[0]
        c = b + 4 + TERM_BYTES * _COUNT.unpack_from(r1cs, b)[0]
        offset = c + 4 + TERM_BYTES * _COUNT.unpack_from(r1cs, c)[0]
        if index in indexes:
            constraints[index] = (
                _decode_terms(r1cs[a:b]),
                _decode_terms(r1cs[b:c]),
                _decode_terms(r1cs[c:offset]),
            )
    return constraints


def _decode_terms(raw: bytes) -> Terms:
    pairs = struct.iter_unpack("<I32s", raw[4:])
    return {wire: int.from_bytes(factor, "little") for wire, factor in pairs}
