"""The constraints of an unsigned division whose numbers are too small to wrap around the field."""

from __future__ import annotations

from grail.contract.language import signs
from grail.zk import location
from grail.zk.circuit import find_circuit
from grail.zk.gadgets import wide
from grail.zk.gadgets.integers import MAX_BITS, UInt, name_of
from grail.zk.program import Op

DIVISION = "a division by zero, or by too small a number"
"""The message of a division's constraints. It is part of apps' ids; users see `division_fault`."""


def constrain_division(a: UInt, b: UInt, bound: int, bits: int) -> tuple[UInt, UInt]:
    """Return quotient and remainder. The quotient is at most `bound`, and must fit `bits` bits.

    The bounds keep quotient * divisor + remainder below 2^252. So exactly one pair satisfies the
    constraints. If the divisor is 0, no pair satisfies them.
    """
    bits = max(1, min(bits, bound.bit_length(), MAX_BITS - 1 - b.bits))
    circuit = find_circuit(a.field, b.field)
    if circuit is None:
        return _divide_constants(a.field.value, b.field.value, bits)
    with circuit.open_statement(DIVISION, dividend=a.field, divisor=b.field):
        quotient = circuit.hint(Op.IDIV, a.field, b.field, name=name_of(a.field, "//", b.field))
        remainder = circuit.hint(Op.IMOD, a.field, b.field)
        UInt.checked(quotient, bits)
        UInt.checked(remainder, b.bits).assert_less(b)
        circuit.enforce(quotient, b.field, a.field - remainder)
    signs.record_quotient(quotient, a.field, b.field)
    return UInt(quotient, min(bound, (1 << bits) - 1)), UInt(remainder, b.bound)


def _divide_constants(dividend: int, divisor: int, bits: int) -> tuple[UInt, UInt]:
    quotient, remainder = divmod(dividend, divisor)
    if quotient >> bits:
        operands = {"dividend": dividend, "divisor": divisor}
        location.raise_unsatisfied(division_fault(dividend, divisor), operands)
    return UInt.constant(quotient), UInt.constant(remainder)


def division_fault(dividend: int, divisor: int) -> str:
    """Return the error message for a division whose constraints reject these numbers."""
    if not divisor:
        return wide.DIVISION_BY_ZERO
    exceeds_64_bits = dividend // divisor >= 1 << 64
    return "the quotient does not fit 64 bits" if exceeds_64_bits else DIVISION
