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
from grail.zk.r1cs import MODULUS, ONE, TERM, Constraint, Terms, value_of

MAX_OPERATIONS = 100_000
"""Maximum number of operations in a slice. Beyond it, the whole circuit runs instead."""

_REGISTERS = {Op.BIT: 1, Op.ISQRT: 1, Op.SHR: 1, Op.LOWBITS: 1, Op.SELECT: 3}
"""The number of operands that are registers, where it is not 2."""

_COUNT = struct.Struct("<I")


class Slice:
    """Computes some wires of a circuit, and checks some of its constraints.

    `r1cs` and `program` are well-formed, but `r1cs` may break off after the chosen constraints.
    `whole` returns their circuit. Wires and constraints that it does not have are ignored.
    """

    def __init__(
        self,
        whole: Callable[[], native.Circuit],
        r1cs: bytes,
        program: bytes | Source,
        wires: Iterable[int],
        constraints: Collection[int],
    ) -> None:
        self._constraints = _constraints(r1cs, constraints)
        checked = (wire for sums in self._constraints.values() for each in sums for wire in each)
        source = Source(program) if isinstance(program, bytes) else program
        self._wires = sorted(wire for wire in {ONE, *wires, *checked} if wire < source.wires)
        outputs = [*map(source.register, self._wires)]
        needed = source.needed(outputs)
        self._whole = whole
        self._inputs = [register for register in needed or () if register < source.inputs]
        self._program = None if needed is None else source.only(needed, outputs)

    def run(self, inputs: Sequence[int]) -> tuple[Sequence[int], int | None]:
        """As `native.Circuit.run`, for the chosen constraints. Other wires read as 0."""
        if self._program is None:
            computed: Sequence[int] = [*map(self._whole().run(inputs)[0].__getitem__, self._wires)]
        else:
            witness = native.program_run(self._program, [inputs[at] for at in self._inputs])
            computed = native.wtns_wires(witness)[:]
        values = zip(self._wires, computed, strict=True)
        wires = cast("Sequence[int]", defaultdict(int, values))
        for index, (a, b, c) in self._constraints.items():
            if (value_of(a, wires) * value_of(b, wires) - value_of(c, wires)) % MODULUS:
                return wires, index
        return wires, None


class Source:
    """Reads single operations of a well-formed program."""

    def __init__(self, raw: bytes) -> None:
        self._raw = raw
        self.inputs, constants = struct.unpack_from("<II", raw, 4)
        self._first, self._start = self.inputs + constants, 16 + 32 * constants
        self._end = self._start + OPERATION.size * _COUNT.unpack_from(raw, self._start - 4)[0]
        [self.wires] = _COUNT.unpack_from(raw, self._end)

    def register(self, wire: int) -> int:
        """Return the register that holds a wire."""
        return int(_COUNT.unpack_from(self._raw, self._end + 4 + 4 * wire)[0])

    def _operation(self, register: int) -> tuple[int, list[int], list[int]]:
        """Return an operation's code, its operands that are registers, and its other operands."""
        at = self._start + OPERATION.size * (register - self._first)
        code, *operands = OPERATION.unpack_from(self._raw, at)
        count = _REGISTERS.get(code, 2)
        return code, operands[:count], operands[count:]

    def needed(self, outputs: Iterable[int]) -> list[int] | None:
        """Return the registers that these depend on, in order. None if they are too many."""
        found, stack = set[int](), [*outputs]
        while stack:
            if (register := stack.pop()) in found:
                continue
            found.add(register)
            if register >= self._first:
                stack += self._operation(register)[1]
            if len(found) > MAX_OPERATIONS:
                return None
        return sorted(found)

    def trace_inputs(self, wires: Iterable[int]) -> set[int]:
        """Return the inputs whose values flow into these wires, other than through a condition."""
        seen = set[int]()
        stack = [self.register(wire) for wire in wires if wire < self.wires]
        while stack and len(seen) <= MAX_OPERATIONS:
            if (register := stack.pop()) in seen:
                continue
            seen.add(register)
            if register >= self._first:
                code, operands, _ = self._operation(register)
                if code not in (Op.LT, Op.EQ):
                    stack += operands[1:] if code == Op.SELECT else operands
        return {register for register in seen if register < self.inputs}

    def only(self, needed: Sequence[int], outputs: Sequence[int]) -> bytes:
        """Return the program that has only the registers `needed`, and `outputs` as its wires."""
        moved = {register: at for at, register in enumerate(needed)}
        constants, operations = list[bytes](), list[bytes]()
        for register in needed:
            if register >= self._first:
                code, registers, plain = self._operation(register)
                operations.append(OPERATION.pack(code, *map(moved.get, registers), *plain))
            elif register >= self.inputs:
                at = 12 + 32 * (register - self.inputs)
                constants.append(self._raw[at : at + 32])
        inputs = len(needed) - len(constants) - len(operations)
        lists = constants, operations, [_COUNT.pack(moved[register]) for register in outputs]
        counted = (_COUNT.pack(len(each)) + b"".join(each) for each in lists)
        return b"".join([MAGIC, _COUNT.pack(inputs), *counted])


def _constraints(r1cs: bytes, wanted: Collection[int]) -> dict[int, Constraint]:
    """Read the constraints with these indexes from a well-formed `.r1cs` file, in order."""
    at = 12
    while (section := struct.unpack_from("<IQ", r1cs, at))[0] != 2:  # 2 has the constraints
        at += 12 + section[1]
    at += 12
    end, found = at + section[1], dict[int, Constraint]()
    for index in range(max(wanted, default=-1) + 1):
        if at >= end:
            break
        a = at
        b = a + 4 + TERM * _COUNT.unpack_from(r1cs, a)[0]
        c = b + 4 + TERM * _COUNT.unpack_from(r1cs, b)[0]
        at = c + 4 + TERM * _COUNT.unpack_from(r1cs, c)[0]
        if index in wanted:
            found[index] = _terms(r1cs[a:b]), _terms(r1cs[b:c]), _terms(r1cs[c:at])
    return found


def _terms(raw: bytes) -> Terms:
    pairs = struct.iter_unpack("<I32s", raw[4:])
    return {wire: int.from_bytes(factor, "little") for wire, factor in pairs}
