"""The witness program, which computes the value of every wire from a circuit's inputs.

A wire is one variable of a circuit. Its value is a number modulo the prime r. `grail.zk.circuit`
writes the program. `grail.native` runs it to make proofs. `evaluate` runs it to test a circuit, and
to explain why inputs break a rule. The program has no branches.

The program's binary format is this project's own, and is called GWP1. All numbers are
little-endian:

- the letters "GWP1".
- number of inputs (u32), number of constants (u32), then the constants (32 bytes each).
- number of operations (u32), then the operations (a u8 code and three u32 operands each).
- number of wires (u32), then the register of each wire (u32).

A register holds one value. Registers are numbered in this order: the inputs, the constants, the
results of the operations.
"""

from __future__ import annotations

import math
import struct
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import IntEnum
from itertools import count, filterfalse
from typing import NamedTuple

from grail.errors import InvalidInput
from grail.zk.r1cs import MODULUS, ONE

MAGIC = b"GWP1"

OPERATION = struct.Struct("<BIII")


class Op(IntEnum):
    """What an operation computes.

    The operand `b` of BIT, SHR and LOWBITS is a plain number. All other operands are registers.
    """

    ADD = 0
    """a + b"""
    SUB = 1
    """a - b"""
    MUL = 2
    """a * b"""
    DIV = 3
    """a / b in the field; 0 when b = 0"""
    IDIV = 4
    """whole part of a / b as integers; 0 when b = 0"""
    IMOD = 5
    """remainder of a / b as integers; 0 when b = 0"""
    BIT = 6
    """bit number b of a"""
    LT = 7
    """1 when a < b as integers, else 0"""
    EQ = 8
    """1 when a = b, else 0"""
    SELECT = 9
    """b when a is not 0, else c"""
    ISQRT = 10
    """whole part of the square root of a"""
    SHR = 11
    """a shifted right by the number b"""
    LOWBITS = 12
    """a's lowest b bits"""


_UNUSED = -1
"""The register of the plain number 0. It stands for operands that an operation does not use."""

ORIGIN = 1 << 28
"""The register of the first result of a `Routine`. No program has this many operations."""

_ADD = Op.ADD.value
_SUB = Op.SUB.value
_MUL = Op.MUL.value
_MINUS_ONE = MODULUS - 1


class Routine:
    """A finished program that other programs call. It has no calls and no plain numbers.

    Its operations are one large number, with the bytes that they have in a file. So an addition
    moves all of them. Here, the result of operation i has the register `ORIGIN` + i.
    """

    def __init__(self, program: Program) -> None:
        self.length = program.length
        self.constants = [*program.constants]
        self._codes = program.codes
        operands = program.operands
        self._operands = [ORIGIN + r if r >= 0 else 0 for r in operands]
        external_indexes = dict(zip((*program.inputs, *program.constants.values()), count()))
        self._external_operands = [
            (position, external_indexes[r])
            for position, r in enumerate(operands)
            if r in external_indexes
        ]
        inputs = set(program.inputs)
        results = encode_operations(bytes(self.length), [r >= 0 or r in inputs for r in operands])
        self.ones = int.from_bytes(results, "little")
        """The number that adds 1 to each operand that is the result of an operation."""

    def placed(self, distances: Sequence[int], constants: Iterable[int]) -> int:
        """Return the packed operations, with the inputs' and constants' registers filled in."""
        external_registers = [*(ORIGIN - distance for distance in distances), *constants]
        operands = [*self._operands]
        for position, index in self._external_operands:
            operands[position] = external_registers[index]
        return int.from_bytes(encode_operations(self._codes, operands), "little")

    def written(self, number: int) -> bytes:
        """Return the bytes of operations that are packed into one integer."""
        return number.to_bytes(OPERATION.size * self.length, "little")


class RoutineCall(NamedTuple):
    """The operations of a routine, as they stand in a program from `start` on.

    `distances` tells for each input of the routine how far before `start` its value is computed.
    `after` counts the program's own operations before them.
    """

    routine: Routine
    distances: tuple[int, ...]
    start: int
    after: int


class Program:
    """The operations of a program under construction.

    Until `ProgramFile` numbers all registers anew, the result of operation i has register i.
    Inputs, constants and plain numbers have negative registers. BIT, SHR and LOWBITS take plain
    numbers. `codes` and `operands` lack the operations of `calls`.
    """

    __slots__ = (
        "_bit_numbers",
        "_called",
        "_lowest",
        "calls",
        "codes",
        "constants",
        "inputs",
        "length",
        "numbers",
        "operands",
    )

    def __init__(self) -> None:
        self.inputs: list[int] = []
        self.constants: dict[int, int] = {}
        self.numbers: dict[int, int] = {0: _UNUSED}
        self.codes = bytearray()
        self.operands: list[int] = []  # three for each operation
        self.calls: list[RoutineCall] = []
        self.length = 0
        self._called: set[Routine] = set()
        self._bit_numbers: list[int] = []
        self._lowest = count(_UNUSED - 1, -1)

    def input(self) -> int:
        """Return the register of the next input."""
        self.inputs.append(next(self._lowest))
        return self.inputs[-1]

    def constant(self, value: int) -> int:
        """Return the register of a constant. Equal constants share a register."""
        value %= MODULUS
        return self.constants.get(value) or self.constants.setdefault(value, next(self._lowest))

    def number(self, value: int) -> int:
        """Return the register of a plain number."""
        return self.numbers.get(value) or self.numbers.setdefault(value, next(self._lowest))

    def emit(self, op: Op, a: int, b: int = _UNUSED, c: int = _UNUSED) -> int:
        """Record an operation, and return the register of its result."""
        self.codes.append(op)
        self.operands += (a, b, c)
        self.length += 1
        return self.length - 1

    def combine(self, terms: Mapping[int, int], registers: Sequence[int | None]) -> int:
        """Record a sum whose wire w is in `registers[w]`, and return its register."""
        append_code = self.codes.append
        find_constant = self.constants.get
        operands = self.operands
        next_register = self.length
        total = None
        for wire, coefficient in terms.items():  # `emit` would take twice the time
            register = registers[wire]
            op = _ADD
            assert register is not None  # `bind` must set a reserved wire before it is read
            if wire == ONE:
                register = self.constant(coefficient)
            elif coefficient == _MINUS_ONE and total is not None:
                op = _SUB
            elif coefficient != 1:
                append_code(_MUL)
                factor = find_constant(coefficient) or self.constant(coefficient)
                operands += (register, factor, _UNUSED)
                register = next_register
                next_register = next_register + 1
            if total is not None:
                append_code(op)
                operands += (total, register, _UNUSED)
                register = next_register
                next_register = next_register + 1
            total = register
        self.length = next_register
        return self.constant(0) if total is None else total

    def bits(self, register: int, n: int) -> range:
        """Record the operations for the lowest n bits of a register. Returns their registers."""
        operands = [register, _UNUSED, _UNUSED] * n
        self._bit_numbers += map(self.number, range(len(self._bit_numbers), n))
        operands[1::3] = self._bit_numbers[:n]
        self.codes += bytes([Op.BIT]) * n
        self.operands += operands
        self.length += n
        return range(self.length - n, self.length)

    def call(self, routine: Routine, inputs: Sequence[int]) -> int:
        """Add a routine's operations, without copying them. Returns where they start.

        `inputs` are results of operations.
        """
        if routine not in self._called:
            self._called.add(routine)
            new_constants = filterfalse(self.constants.__contains__, routine.constants)
            self.constants.update(zip(new_constants, self._lowest, strict=False))
        start = self.length
        self.calls.append(
            RoutineCall(routine, tuple([start - r for r in inputs]), start, len(self.codes))
        )
        self.length += routine.length
        return start

    def include(self, part: Program, inputs: Sequence[int]) -> dict[int, int]:
        """Copy the operations of another program, with these registers as its inputs.

        Returns the new register of each register of the other program.
        """
        start = self.length
        register_map = dict(enumerate(range(start, start + part.length)))
        register_map.update(zip(part.inputs, inputs, strict=True))
        register_map |= {
            register: self.constant(value) for value, register in part.constants.items()
        }
        register_map |= {register: self.number(value) for value, register in part.numbers.items()}
        for span, call in part.runs():
            self.codes += part.codes[span]
            self.operands += map(
                register_map.__getitem__, part.operands[3 * span.start : 3 * span.stop]
            )
            self.length += span.stop - span.start
            if call is not None:
                self.call(
                    call.routine,
                    [register_map[call.start - distance] for distance in call.distances],
                )
        return register_map

    def serialize(self, wires: Sequence[int]) -> bytes:
        """Return the program's GWP1 bytes. The value of wire i is in the register `wires[i]`."""
        return b"".join(ProgramFile(self, wires))

    def runs(self) -> Iterator[tuple[slice, RoutineCall | None]]:
        """Yield each call with the part of `codes` before it, and at last the rest with None."""
        start = 0
        for call in self.calls:
            yield slice(start, call.after), call
            start = call.after
        yield slice(start, len(self.codes)), None


class ProgramFile:
    """The GWP1 bytes of a finished program, piece by piece. They may have many megabytes.

    - `first`: the register of the first operation's result.
    - `head`: the bytes before the operations.
    - `operands`: those of the operations that are in no call.
    - `wires`: the register of each wire.
    """

    def __init__(self, program: Program, wires: Sequence[int]) -> None:
        """The value of wire i is in the register `wires[i]` of `program`."""
        self.program = program
        self.first = first = len(program.inputs) + len(program.constants)
        self._negative_registers = dict(
            zip((*program.inputs, *program.constants.values()), count())
        )
        self._negative_registers |= {register: value for value, register in program.numbers.items()}
        constants = [value.to_bytes(32, "little") for value in program.constants]
        counts = struct.pack("<II", len(program.inputs), len(constants))
        self.head = b"".join([MAGIC, counts, *constants, struct.pack("<I", program.length)])
        self.operands = _renumber_registers(program.operands, first, self._negative_registers)
        self.wires = _renumber_registers(wires, first, self._negative_registers)
        self._linked_calls: dict[tuple[Routine, tuple[int, ...]], int] = {}

    def placed(self, call: RoutineCall) -> int:
        """Return `Routine.placed` for a call, cached: most calls share a result."""
        if (key := (call.routine, call.distances)) not in self._linked_calls:
            registers = map(self.program.constants.__getitem__, call.routine.constants)
            self._linked_calls[key] = call.routine.placed(
                key[1], map(self._negative_registers.__getitem__, registers)
            )
        return self._linked_calls[key]

    def __iter__(self) -> Iterator[bytes]:
        inline_operations = encode_operations(self.program.codes, self.operands)
        yield self.head
        for span, call in self.program.runs():
            yield inline_operations[OPERATION.size * span.start : OPERATION.size * span.stop]
            if call is not None:
                shift = ORIGIN - self.first - call.start
                yield call.routine.written(self.placed(call) - shift * call.routine.ones)
        yield struct.pack(f"<I{len(self.wires)}I", len(self.wires), *self.wires)


def _renumber_registers(
    registers: Sequence[int], first_result: int, negative_registers: Mapping[int, int]
) -> list[int]:
    return [
        first_result + register if register >= 0 else negative_registers[register]
        for register in registers
    ]


def encode_operations(codes: bytes | bytearray, operands: Sequence[int]) -> bytes:
    """Return the bytes of operations. Each has a code and three operands."""
    packed = struct.pack(f"<{len(operands)}I", *operands)
    buffer = bytearray(13 * len(codes))
    buffer[:: OPERATION.size] = codes
    for i in range(12):  # interleave: each 1-byte code is followed by 12 bytes of operands
        buffer[i + 1 :: OPERATION.size] = packed[i::12]
    return bytes(buffer)


def evaluate(program: bytes, inputs: Sequence[int]) -> list[int]:
    """Return every wire's value, for a program that this module wrote.

    Raises: InvalidInput when the number of inputs is wrong, or when an input is not in [0, r).
    """
    assert program[:4] == MAGIC
    n_inputs, n_constants = struct.unpack_from("<II", program, 4)
    if len(inputs) != n_inputs:
        raise InvalidInput(f"witness program: got {len(inputs)} inputs, expected {n_inputs}")
    if not all(0 <= value < MODULUS for value in inputs):
        raise InvalidInput("witness program: an input is not in [0, r)")
    registers = list(inputs)
    offset = 12
    for _ in range(n_constants):
        registers.append(int.from_bytes(program[offset : offset + 32], "little"))
        offset += 32
    (n_operations,) = struct.unpack_from("<I", program, offset)
    offset += 4
    end = offset + n_operations * OPERATION.size
    for op, a, b, c in OPERATION.iter_unpack(program[offset:end]):
        registers.append(_evaluate_operation(op, registers, a, b, c))
    (n_wires,) = struct.unpack_from("<I", program, end)
    return [registers[r] for r in struct.unpack_from(f"<{n_wires}I", program, end + 4)]


def _evaluate_operation(op: int, registers: list[int], a: int, b: int, c: int) -> int:
    x = registers[a]
    if op == Op.MUL:
        return x * registers[b] % MODULUS
    if op == Op.ADD:
        return (x + registers[b]) % MODULUS
    if op == Op.BIT:
        return x >> b & 1
    if op == Op.SUB:
        return (x - registers[b]) % MODULUS
    if op == Op.DIV:
        return x * pow(registers[b], -1, MODULUS) % MODULUS if registers[b] else 0
    if op == Op.IDIV:
        return x // registers[b] if registers[b] else 0
    if op == Op.IMOD:
        return x % registers[b] if registers[b] else 0
    if op == Op.LT:
        return int(x < registers[b])
    if op == Op.EQ:
        return int(x == registers[b])
    if op == Op.SELECT:
        return registers[b] if x else registers[c]
    if op == Op.ISQRT:
        return math.isqrt(x)
    if op == Op.SHR:
        return x >> b
    assert op == Op.LOWBITS
    return x & ((1 << b) - 1)
