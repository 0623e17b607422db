"""`&`, `|` and `^` on integers, with Python's meaning: a negative number has endless leading ones.

Each operand that is no constant takes a constraint for each bit of its bound, and one more. If
neither is a constant, their products take a constraint for each bit.
"""

from __future__ import annotations

from grail.zk.circuit import Field
from grail.zk.gadgets.bits import Bool, decompose, from_bits
from grail.zk.gadgets.integers import UInt, name_of
from grail.zk.gadgets.signed import SInt

_BOTH = {"|": 1, "^": 2}
"""How often a + b counts a bit of both operands too much."""


def combine(sign: str, a: UInt | SInt, b: UInt | SInt) -> UInt | SInt:
    """Return `a & b`, `a | b` or `a ^ b`. It is unsigned where the operands' types ensure that."""
    unsigned = [each.bound for each in (a, b) if isinstance(each, UInt)]
    if len(unsigned) == 1:  # as in arithmetic, the other must fit a signed number too
        a, b = (SInt.of(each) if isinstance(each, UInt) else each for each in (a, b))
    (a_bits, a_below), (b_bits, b_below) = _bits(a), _bits(b)
    width = max(len(a_bits), len(b_bits))
    a_bits += [a_below] * (width - len(a_bits))
    b_bits += [b_below] * (width - len(b_bits))
    result: Field = from_bits(tuple(x & y for x, y in zip(a_bits, b_bits, strict=True)))
    result -= (a_below & b_below).field * (1 << width)
    if sign != "&":
        result = a.field + b.field - result * _BOTH[sign]
    if not result.is_constant:
        result = result.named(name_of(a.field, sign, b.field))
    if sign == "&" and unsigned:
        return UInt(result, min(*unsigned, (1 << width) - 1))
    if len(unsigned) == 2:
        return UInt(result, (1 << width) - 1)
    return SInt(result, -(1 << width), (1 << width) - 1)


def _bits(number: UInt | SInt) -> tuple[list[Bool], Bool]:
    """Return the low bits of a number, and the value of all higher ones."""
    if isinstance(number, UInt):
        return [*decompose(number.field, number.bits)], Bool.constant(False)
    width = max(number.high, ~number.low, 1).bit_length()
    *bits, is_not_below = decompose(number.field + (1 << width), width + 1)
    return bits, ~is_not_below
