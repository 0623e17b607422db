"""Unsigned integers in a circuit, with proven ranges.

A field element wraps around at the field's prime r, but an integer must not (threat Z2 in
docs/internals/threats.md). So each `UInt` has a bound that is proven for its value:

- Inputs are checked against their type.
- The bound of a sum or a product is computed from the bounds of its parts. If the bound would reach
  2^252, building the circuit fails (threat L4).
- A difference is proven not to be negative.

So each `UInt` is exactly the integer that the Python expression gives, or else no proof can be
made.
"""

from __future__ import annotations

from math import isqrt

from grail.errors import InvalidInput
from grail.zk.circuit import Field, Provable, find_circuit, get_circuit
from grail.zk.gadgets.bits import Bool, as_bool, decompose
from grail.zk.location import WIDE_PRODUCT_HINT, find_app_line, format_location, raise_unsatisfied
from grail.zk.program import Op
from grail.zk.r1cs import MODULUS

MAX_BITS = 252
"""Maximum number of bits of a bound. With 252 bits, neither a + b nor a - b + 2^252 can reach r."""


class UInt(Provable):
    """An integer between 0 and `bound`, whose value is known only when a proof is made.

    `UInt.checked` proves the bound immediately. `UInt.from_unchecked_field` proves it when the
    bound is first needed. A test for equality does not need the bound.
    """

    __slots__ = ("_awaits", "_raw", "bound")

    def __init__(self, field: Field, bound: int, *, awaits: int = 0) -> None:
        self._raw = field
        self._awaits = awaits
        self.bound = bound

    @classmethod
    def constant(cls, value: int) -> UInt:
        """Return a constant. Raises: InvalidInput when it is not in 0 to 2^252 - 1."""
        if not 0 <= value < 1 << MAX_BITS:
            hint = WIDE_PRODUCT_HINT if value > 0 else ""
            raise InvalidInput(f"integer: got {value}, expected 0 to 2^{MAX_BITS} - 1", hint=hint)
        return cls(Field.constant(value), value)

    @classmethod
    def checked(cls, field: Field, bits: int) -> UInt:
        """Assert that the value is below 2^bits. This needs bits + 1 constraints."""
        if not 1 <= bits <= MAX_BITS:
            raise InvalidInput(f"integer: got {bits} bits, expected 1 to {MAX_BITS}")
        _assert_fits_bits(field, bits, f"the value does not fit {bits} bits", value=field)
        return cls(field, field.value if field.is_constant else (1 << bits) - 1)

    @classmethod
    def from_unchecked_field(cls, field: Field, bits: int) -> UInt:
        """Return an integer whose range is proven when a computation or comparison needs it."""
        return cls(field, (1 << bits) - 1, awaits=bits)

    @property
    def field(self) -> Field:
        """The value as a field element. The first read proves the value's range."""
        if self._awaits:
            bits = self._awaits
            self._awaits = 0
            circuit = find_circuit(self._raw)
            if circuit is None:
                _assert_fits_bits(
                    self._raw, bits, f"the value does not fit {bits} bits", value=self._raw
                )
            else:
                with circuit.mark_type_checks():
                    _assert_fits_bits(
                        self._raw, bits, f"the value does not fit {bits} bits", value=self._raw
                    )
        return self._raw

    @property
    def is_proven(self) -> bool:
        """Whether the value's range is already proven."""
        return not self._awaits

    @property
    def unchecked(self) -> Field:
        """The value as a field element, without a proof of its range."""
        return self._raw

    @property
    def bits(self) -> int:
        """Number of bits of the bound, at least 1."""
        return max(self.bound.bit_length(), 1)

    def named(self, name: str) -> UInt:
        """Return the same integer with a name for error messages."""
        return UInt(self.field.named(name), self.bound)

    def __repr__(self) -> str:
        return f"UInt({self._raw.name}, {self.bits} bits)"

    # ------------------------------------------------------------------ arithmetic

    def __add__(self, other: UInt | int) -> UInt:
        right = as_uint(other)
        bound = self.bound + right.bound
        return UInt(self.field + right.field, _check_bound(bound, "sum"))

    def __radd__(self, other: int) -> UInt:
        return as_uint(other) + self

    def __mul__(self, other: UInt | int) -> UInt:
        right = as_uint(other)
        bound = self.bound * right.bound
        return UInt(self.field * right.field, _check_bound(bound, "product"))

    def __rmul__(self, other: int) -> UInt:
        return as_uint(other) * self

    def __sub__(self, other: UInt | int) -> UInt:
        right = as_uint(other)
        difference = self.field - right.field
        # both are below 2^252, so a negative difference wraps to just below r, and fails this check
        _assert_fits_bits(
            difference,
            self.bits,
            "the difference is below zero",
            left=self.field,
            right=right.field,
        )
        return UInt(difference, self.bound)

    def __rsub__(self, other: int) -> UInt:
        return as_uint(other) - self

    def __floordiv__(self, other: UInt | int) -> UInt:
        return divide(self, other)[0]

    def __rfloordiv__(self, other: int) -> UInt:
        return divide(other, self)[0]

    def __mod__(self, other: UInt | int) -> UInt:
        return divide(self, other)[1]

    def __rmod__(self, other: int) -> UInt:
        return divide(other, self)[1]

    def __divmod__(self, other: UInt | int) -> tuple[UInt, UInt]:
        return divide(self, other)

    def __truediv__(self, other: object) -> UInt:
        raise self._make_misuse_error("`/`", "use //, % or divide() for integers")

    __rtruediv__ = __truediv__

    # ------------------------------------------------------------------ comparison

    def __lt__(self, other: UInt | int) -> Bool:
        return less(self, other)

    def __gt__(self, other: UInt | int) -> Bool:
        return less(other, self)

    def __le__(self, other: UInt | int) -> Bool:
        return ~less(other, self)

    def __ge__(self, other: UInt | int) -> Bool:
        return ~less(self, other)

    def assert_equal(self, other: UInt | int, message: str = "the two sides differ") -> None:
        """Assert that both integers are the same number. This needs one constraint.

        If only one integer has a proven range, equality also proves the range of the other integer.
        There is one exception: if the unproven integer has the smaller bound, its range gets a
        proof of its own.
        """
        right = as_uint(other)
        if self.is_proven != right.is_proven:
            unproven, proven = (right, self) if self.is_proven else (self, right)
            if proven.bound <= unproven.bound:
                unproven._awaits = 0  # noqa: SLF001, the same class
            else:
                _ = unproven.field  # proves the range
        self._raw.assert_equal(right.unchecked, message)

    def assert_at_most(self, other: UInt | int, message: str = "the first is greater") -> None:
        """Assert that self <= other.

        The number of constraints is the number of bits in the bound of `other`, plus one. If self
        <= other, the difference other - self is at most this bound. If self > other, the difference
        wraps around to just below r, because both bounds are below 2^252.
        """
        right = as_uint(other)
        difference = right.field - self.field
        _assert_fits_bits(difference, right.bits, message, left=self.field, right=right.field)

    def assert_at_least(self, other: UInt | int, message: str = "the first is smaller") -> None:
        """Assert that self >= other."""
        as_uint(other).assert_at_most(self, message)

    def assert_less(self, other: UInt | int, message: str = "the first is not smaller") -> None:
        """Assert that self < other."""
        right = as_uint(other)
        difference = right.field - self.field - 1
        _assert_fits_bits(difference, right.bits, message, left=self.field, right=right.field)

    def assert_nonzero(self, message: str = "the value is zero") -> None:
        """Assert that the value is not 0."""
        self.field.assert_nonzero(message)


def as_uint(value: object) -> UInt:
    """Return a `UInt` for a `UInt` or an int. Raises: InvalidInput for any other type."""
    if isinstance(value, UInt):
        return value
    if isinstance(value, int) and not isinstance(value, bool):
        return UInt.constant(value)
    raise InvalidInput(
        f"integers compute with UInt and int, got {type(value).__name__}",
        hint="convert a field element with UInt.checked(field, bits)",
    )


def less(left: UInt | int, right: UInt | int) -> Bool:
    """Return whether left < right. The constraints allow only the right answer.

    Let n be the number of bits of the wider number. Then left - right + 2^n is between 1 and
    2^(n+1) - 1. Its bit n is 1 exactly if left >= right.
    """
    a = as_uint(left)
    b = as_uint(right)
    difference = a.field - b.field
    # The difference is constant if both sides are constants, or if their variables cancel out.
    # A negative difference wraps around to just below r.
    if difference.is_constant:
        return Bool.constant(difference.value > MODULUS // 2)
    bits = max(a.bits, b.bits)
    shifted = difference + (1 << bits)
    circuit = get_circuit(a.field, b.field)
    with circuit.open_statement("a comparison has one answer", left=a.field, right=b.field):
        answer = ~decompose(shifted, bits + 1)[bits]
        circuit.compared(answer.field)
    if a.field.name and b.field.name:
        answer.field.name = f"({a.field.name} < {b.field.name})"
    return answer


def select_uint(condition: Bool, if_true: UInt | int, if_false: UInt | int) -> UInt:
    """As `bits.select`, but for integers. The result gets the larger of the two bounds."""
    a = as_uint(if_true)
    b = as_uint(if_false)
    selection = b.field + as_bool(condition).field * (a.field - b.field)
    return UInt(selection, max(a.bound, b.bound))


def divide(left: UInt | int, right: UInt | int) -> tuple[UInt, UInt]:
    """Return quotient and remainder, both proven.

    The constraints are left = quotient * right + remainder, and remainder < right. A division by
    zero cannot be proven, because no remainder is below 0. The quotient is unique, because the
    bounds keep quotient * right + remainder below r (threat Z18).

    Raises: InvalidInput when the bounds are too wide for one field element; Unsatisfied when both
    values are constants and the divisor is 0.
    """
    a = as_uint(left)
    b = as_uint(right)
    message = "the divisor is zero, or the quotient is not the whole one"
    if b.field.is_constant and not b.field.value:
        raise_unsatisfied("the divisor is zero", {"divisor": 0})
    if a.field.is_constant and b.field.is_constant:
        quotient, remainder = divmod(a.field.value, b.field.value)
        return UInt.constant(quotient), UInt.constant(remainder)
    _check_bound((1 << a.bits) * (1 << b.bits), "quotient times divisor")
    circuit = get_circuit(a.field, b.field)
    with circuit.open_statement(message, dividend=a.field, divisor=b.field):
        q = circuit.hint(Op.IDIV, a.field, b.field, name=name_of(a.field, "//", b.field))
        r = circuit.hint(Op.IMOD, a.field, b.field, name=name_of(a.field, "%", b.field))
        quotient_, remainder_ = UInt.checked(q, a.bits), UInt.checked(r, b.bits)
        circuit.enforce(q, b.field, a.field - r)
        remainder_.assert_less(b)
    return UInt(quotient_.field, a.bound), UInt(remainder_.field, b.bound)


def square_root(value: UInt | int) -> UInt:
    """Return the integer part of the square root: root^2 <= value < (root + 1)^2."""
    number = as_uint(value)
    if number.field.is_constant:
        return UInt.constant(isqrt(number.field.value))
    circuit = get_circuit(number.field)
    bits = (number.bits + 1) // 2
    with circuit.open_statement("is not the whole part of the square root", value=number.field):
        root = UInt.checked(circuit.hint(Op.ISQRT, number.field), bits)
        square = root * root
        square.assert_at_most(number)
        number.assert_at_most(square + 2 * root)
    return root


def _assert_fits_bits(value: Field, bits: int, message: str, /, **operands: Field) -> None:
    if value.is_constant:
        if value.value >> bits:
            raise_unsatisfied(
                message, {role: f.value for role, f in operands.items() if f.is_constant}
            )
        return
    with get_circuit(value).open_statement(message, **operands):
        decompose(value, bits)


def _check_bound(bound: int, operation: str) -> int:
    if bound >= 1 << MAX_BITS:
        raise InvalidInput(
            f"{format_location(*find_app_line())}: "
            f"the {operation} may need {bound.bit_length()} bits, "
            f"more than the {MAX_BITS} that fit",
            hint="divide or range-check an intermediate result first",
        )
    return bound


def name_of(left: Field, sign: str, right: Field) -> str:
    """Return the name of an operation's result, or an empty string for a long name."""
    a = left.name
    b = right.name
    return f"({a} {sign} {b})" if a and b and len(a + b) < 50 else ""
