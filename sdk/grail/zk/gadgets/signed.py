"""Integers in a circuit that may be negative, with Python's meaning of `//` and `%`.

A negative number n is the field element r + n. Each `SInt` has proven bounds between -2^251 and
2^251 - 1, so no two numbers share a field element. A result outside this range has no proof.
"""

from __future__ import annotations

from grail.zk.circuit import Field, Provable
from grail.zk.gadgets import wide
from grail.zk.gadgets.bits import Bool, is_zero, select
from grail.zk.gadgets.integers import MAX_BITS, UInt, less
from grail.zk.location import center_field_element, raise_unsatisfied

LIMIT = 1 << MAX_BITS - 1


class SInt(Provable):
    """An integer between `low` and `high`, whose value is known only when a proof is made."""

    __slots__ = ("_awaits", "_parts", "high", "low", "unchecked")

    def __init__(self, field: Field, low: int, high: int, awaits: UInt | None = None) -> None:
        """The bounds are proven already, or they follow from the range of `awaits`."""
        self.unchecked = field
        self.low = low
        self.high = high
        self._awaits = awaits
        self._parts: tuple[Bool, UInt] | None = None

    @classmethod
    def constant(cls, value: int) -> SInt:
        """Return a constant. Raises `Unsatisfied` if it is out of range."""
        if not -LIMIT <= value < LIMIT:
            raise_unsatisfied(wide.TOO_LARGE, {})
        return cls(Field.constant(value), value, value)

    @classmethod
    def of(cls, number: UInt) -> SInt:
        """Return an unsigned number as a signed one."""
        return _make_checked_sint(number.field, 0, number.bound)

    @classmethod
    def from_biased(cls, field: Field, bits: int) -> SInt:
        """Return the number `field` - 2^(bits - 1). Its range is proven when it is first needed."""
        half = 1 << bits - 1
        if field.is_constant:
            return cls.constant(UInt.checked(field, bits).bound - half)
        return cls(
            (field - half).named(field.name),
            -half,
            half - 1,
            UInt.from_unchecked_field(field, bits),
        )

    @property
    def field(self) -> Field:
        """The value as a field element. The first read proves the value's range."""
        if self._awaits is not None:
            _ = self._awaits.field
        return self.unchecked

    def narrowed(self, bits: int, message: str) -> SInt:
        """Assert that the value is between -2^(bits - 1) and 2^(bits - 1) - 1."""
        half = 1 << bits - 1
        if -half <= self.low and self.high < half:
            return self
        wide.narrow_to_bits(self.field + half, bits, message, value=self.field)
        return SInt(self.field, max(self.low, -half), min(self.high, half - 1))

    def to_unsigned(self, message: str) -> UInt:
        """Assert that the value is not negative."""
        if self.low >= 0:
            return UInt(self.field, self.high)
        bits = max(self.high, 1).bit_length()
        return wide.narrow_to_bits(self.field, bits, message, value=self.field)

    def parts(self) -> tuple[Bool, UInt]:
        """Return whether the value is negative, and its absolute value."""
        if self._parts is None:
            negative = self.is_less_than(SInt.constant(0))
            magnitude = select(negative, -self.field, self.field)
            parts = negative, UInt(magnitude, max(-self.low, self.high))
            if (circuit := self.unchecked.circuit) is not None and circuit.guard is not None:
                return parts  # they are right only under this guard
            self._parts = parts
        return self._parts

    def is_less_than(self, other: SInt) -> Bool:
        """Return whether self < other. Both are moved up by the same amount, to be unsigned."""
        if self.high < other.low or self.low >= other.high:
            _ = self.field, other.field  # the answer relies on both ranges
            return Bool.constant(self.high < other.low)
        low = min(self.low, other.low)
        return less(*(UInt(operand.field - low, operand.high - low) for operand in (self, other)))

    def __neg__(self) -> SInt:
        name = self.field.name and f"(0 - {self.field.name})"
        return _make_checked_sint((-self.field).named(name), -self.high, -self.low)

    def __add__(self, other: SInt) -> SInt:
        return _make_checked_sint(
            self.field + other.field, self.low + other.low, self.high + other.high
        )

    def __sub__(self, other: SInt) -> SInt:
        return _make_checked_sint(
            self.field - other.field, self.low - other.high, self.high - other.low
        )

    def __mul__(self, other: SInt) -> SInt:
        corners = [a * b for a in (self.low, self.high) for b in (other.low, other.high)]
        if max(map(abs, corners)) > wide.MAX_UINT:  # prove that the product does not wrap around
            wide.multiply(self.parts()[1], other.parts()[1])
        return _make_checked_sint(self.field * other.field, min(corners), max(corners))


def select_sint(condition: Bool, if_true: SInt, if_false: SInt) -> SInt:
    """As `bits.select`, but for signed integers."""
    selection = select(condition, if_true.field, if_false.field)
    return SInt(selection, min(if_true.low, if_false.low), max(if_true.high, if_false.high))


def mul_div(a: SInt, b: SInt, c: SInt) -> tuple[SInt, SInt]:
    """Return Python's `divmod(a * b, c)`: rounded down, with a remainder of the divisor's sign."""
    a_negative, x = a.parts()
    b_negative, y = b.parts()
    c_negative, divisor = c.parts()
    magnitude, abs_remainder = wide.mul_div(x, y, divisor)
    is_negative = a_negative ^ b_negative ^ c_negative
    if is_negative.field.is_constant and not is_negative.field.value:
        q = _make_checked_sint(magnitude.field, 0, magnitude.bound)
    else:
        ceiling = magnitude.field + (~is_zero(abs_remainder.field)).field
        q = _make_checked_sint(
            select(is_negative, -ceiling, magnitude.field), -magnitude.bound - 1, magnitude.bound
        )
    # the true remainder is within these bounds, so it does not matter that the products wrap around
    remainder = a.field * b.field - q.field * c.field
    return q, SInt(remainder, min(0, c.low + 1), max(0, c.high - 1))


def _make_checked_sint(field: Field, low: int, high: int) -> SInt:
    """Return a result, which must be at most 2^252 in size. Asserts that it is in range."""
    if field.is_constant:
        return SInt.constant(center_field_element(field.value))
    return SInt(field, low, high).narrowed(MAX_BITS, wide.TOO_LARGE)
