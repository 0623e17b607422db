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
from collections.abc import Iterable, Sequence
from enum import IntEnum

from grail.errors import InvalidInput
from grail.zk.r1cs import MODULUS

MAGIC = b"GWP1"

_OPERATION = struct.Struct("<BIII")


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


class Program:
    """The operations of a program under construction.

    Until `serialize` numbers all registers anew, the result of operation i has register i. Inputs,
    constants and plain numbers have negative registers. BIT, SHR and LOWBITS take plain numbers.
    """

    __slots__ = ("_codes", "_constants", "_inputs", "_numbers", "_operands")

    def __init__(self) -> None:
        self._inputs: list[int] = []
        self._constants: dict[int, int] = {}
        self._numbers: dict[int, int] = {0: _UNUSED}
        self._codes = bytearray()
        self._operands: list[int] = []  # three for each operation

    def input(self) -> int:
        """Return the register of the next input."""
        self._inputs.append(self._next())
        return self._inputs[-1]

    def constant(self, value: int) -> int:
        """Return the register of a constant. Equal constants share a register."""
        return self._constants.setdefault(value % MODULUS, self._next())

    def number(self, value: int) -> int:
        """Return the register of a plain number."""
        return self._numbers.setdefault(value, self._next())

    def _next(self) -> int:
        return -1 - len(self._inputs) - len(self._constants) - len(self._numbers)

    def emit(self, op: Op, a: int, b: int = _UNUSED, c: int = _UNUSED) -> int:
        """Record an operation, and return the register of its result."""
        self._codes.append(op)
        self._operands += (a, b, c)
        return len(self._codes) - 1

    def include(self, part: Program, inputs: Sequence[int]) -> list[int]:
        """Copy the operations of another program, with these registers as its inputs.

        Returns a list that maps each register of the other program to its new register.
        """
        first = len(self._codes)
        results = range(first, first + len(part._codes))
        constants = map(self.constant, part._constants)
        numbers = map(self.number, part._numbers)
        places = part._listed(results, [*inputs, *constants, *numbers])
        self._codes += part._codes
        self._operands += map(places.__getitem__, part._operands)
        return places

    def _listed(self, results: Iterable[int], others: Iterable[int]) -> list[int]:
        """Return a list that registers can index. The items of negative ones are at its end."""
        below = (*self._inputs, *self._constants.values(), *self._numbers.values())
        listed = [*results, *below]
        for register, item in zip(below, others, strict=True):
            listed[register] = item
        return listed

    def serialize(self, wires: Sequence[int]) -> bytes:
        """Return the program's GWP1 bytes. The value of wire i is in the register `wires[i]`."""
        first, count = len(self._inputs) + len(self._constants), len(self._codes)
        places = self._listed(range(first, first + count), [*range(first), *self._numbers])
        place = places.__getitem__
        operands = struct.pack(f"<{3 * count}I", *map(place, self._operands))
        operations = bytearray(_OPERATION.size * count)
        operations[:: _OPERATION.size] = self._codes
        for i in range(12):  # interleave: each 1-byte code is followed by 12 bytes of operands
            operations[i + 1 :: _OPERATION.size] = operands[i::12]
        parts = [MAGIC, struct.pack("<II", len(self._inputs), len(self._constants))]
        parts += [value.to_bytes(32, "little") for value in self._constants]
        parts += [struct.pack("<I", count), bytes(operations)]
        parts.append(struct.pack(f"<I{len(wires)}I", len(wires), *map(place, wires)))
        return b"".join(parts)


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
    at = 12
    for _ in range(n_constants):
        registers.append(int.from_bytes(program[at : at + 32], "little"))
        at += 32
    (n_operations,) = struct.unpack_from("<I", program, at)
    at += 4
    end = at + n_operations * _OPERATION.size
    for op, a, b, c in _OPERATION.iter_unpack(program[at:end]):
        registers.append(_apply(op, registers, a, b, c))
    (n_wires,) = struct.unpack_from("<I", program, end)
    return [registers[r] for r in struct.unpack_from(f"<{n_wires}I", program, end + 4)]


def _apply(op: int, registers: list[int], a: int, b: int, c: int) -> int:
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
