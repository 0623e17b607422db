"""`&`, `|` and `^` on integers, with Python's meaning: a negative number has endless leading ones.

Each operand that is no constant takes a constraint for each bit of its bound, and one more. If
neither is a constant, their products take a constraint for each bit.
"""

from __future__ import annotations

from grail.zk.circuit import Field
from grail.zk.gadgets.bits import Bool, decompose, from_bits
from grail.zk.gadgets.integers import UInt, name_of
from grail.zk.gadgets.signed import SInt

_OVERLAP_FACTORS = {"|": 1, "^": 2}
"""How often a + b counts a bit of both operands too much."""


def apply_bitwise(symbol: str, a: UInt | SInt, b: UInt | SInt) -> UInt | SInt:
    """Return `a & b`, `a | b` or `a ^ b`. It is unsigned where the operands' types ensure that."""
    unsigned_bounds = [operand.bound for operand in (a, b) if isinstance(operand, UInt)]
    if len(unsigned_bounds) == 1:  # as in arithmetic, the other must fit a signed number too
        a, b = (SInt.of(operand) if isinstance(operand, UInt) else operand for operand in (a, b))
    a_bits, a_negative = _to_twos_complement(a)
    b_bits, b_negative = _to_twos_complement(b)
    width = max(len(a_bits), len(b_bits))
    a_bits += [a_negative] * (width - len(a_bits))
    b_bits += [b_negative] * (width - len(b_bits))
    result: Field = from_bits(tuple(x & y for x, y in zip(a_bits, b_bits, strict=True)))
    result -= (a_negative & b_negative).field * (1 << width)
    if symbol != "&":
        result = a.field + b.field - result * _OVERLAP_FACTORS[symbol]
    if not result.is_constant:
        result = result.named(name_of(a.field, symbol, b.field))
    if symbol == "&" and unsigned_bounds:
        return UInt(result, min(*unsigned_bounds, (1 << width) - 1))
    if len(unsigned_bounds) == 2:
        return UInt(result, (1 << width) - 1)
    return SInt(result, -(1 << width), (1 << width) - 1)


def _to_twos_complement(number: UInt | SInt) -> tuple[list[Bool], Bool]:
    """Return the low bits of a number, and the value of all higher ones."""
    if isinstance(number, UInt):
        return [*decompose(number.field, number.bits)], Bool.constant(False)
    width = max(number.high, ~number.low, 1).bit_length()
    *bits, is_nonnegative = decompose(number.field + (1 << width), width + 1)
    return bits, ~is_nonnegative
