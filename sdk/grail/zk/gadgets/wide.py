"""Sums, products and quotients of integers whose bounds are too wide for one field element.

The operators of `UInt` refuse to build a circuit if a result *may* reach 2^252. These functions
refuse a proof only if the result *does* reach 2^252. Where the bounds are narrow, they add the same
constraints as those operators.

All of them rest on one check, that a * b = q * c + rest holds for integers below 2^252. The check
proves the equation modulo the field's prime r, and modulo 2^252. By the Chinese remainder theorem,
the equation then holds modulo r * 2^252. Both sides are smaller than that, so they are equal.
"""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext

from grail.zk.circuit import Circuit, Field, assert_product, circuit_of
from grail.zk.gadgets.bits import decompose
from grail.zk.gadgets.integers import MAX_BITS, UInt, name_of
from grail.zk.location import refuse
from grail.zk.program import Op
from grail.zk.r1cs import inverse

MOST = (1 << MAX_BITS) - 1

LIMB = MAX_BITS // 3
"""Number of bits in each of a number's three limbs. A product of two limbs cannot wrap around."""

TOO_LARGE = f"the result does not fit {MAX_BITS} bits"
BY_ZERO = "a division by zero"

_ONE = UInt.constant(1)


def stating(message: str, **operands: Field) -> AbstractContextManager[None]:
    """As `Circuit.statement`, but the operands may all be constants."""
    circuit = circuit_of(*operands.values())
    return nullcontext() if circuit is None else circuit.statement(message, **operands)


def narrowed(value: Field, bits: int, message: str, /, **operands: Field) -> UInt:
    """Assert that a value is below 2^bits. The error has this message and these operands."""
    if not value.is_constant:
        with stating(message, **operands):
            return UInt.checked(value, bits)
    if value.value >> bits:
        refuse(message, {role: each.value for role, each in operands.items() if each.is_constant})
    return UInt(value, value.value)


def add(a: UInt, b: UInt) -> UInt:
    """Return a + b. The sum of two numbers below 2^252 is below r, so it cannot wrap around."""
    if a.bound + b.bound <= MOST:
        return a + b
    return narrowed(a.field + b.field, MAX_BITS, TOO_LARGE, left=a.field, right=b.field)


def multiply(a: UInt, b: UInt) -> UInt:
    """Return a * b."""
    if a.bound * b.bound <= MOST:
        return a * b
    if a.field.is_constant and b.field.is_constant:
        return _constant(a.field.value * b.field.value)
    with stating(TOO_LARGE, left=a.field, right=b.field):
        product = a.field * b.field
        _assert_same_low_bits(_limbs(a), _limbs(b), [], [], _limbs(UInt(product, MOST)))
    return UInt(product, MOST)


def divide(a: UInt, c: UInt) -> tuple[UInt, UInt]:
    """Return quotient and remainder, whatever the bounds are. Refuses a divisor of 0."""
    return mul_div(a, _ONE, c)


def mul_div(a: UInt, b: UInt, c: UInt) -> tuple[UInt, UInt]:
    """Return `divmod(a * b, c)`. The product may have up to 504 bits. Refuses a divisor of 0."""
    x, y, divisor = a.field, b.field, c.field
    divisor.assert_nonzero(BY_ZERO)
    if all(each.is_constant for each in (x, y, divisor)):
        whole, left = divmod(x.value * y.value, divisor.value)
        return _constant(whole), _constant(left)
    if divisor.is_constant:
        c = UInt.constant(divisor.value)
    most = min(MOST, a.bound * b.bound // (c.bound if divisor.is_constant else 1))
    circuit = circuit_of(x, y, divisor)
    assert circuit is not None
    with circuit.statement(TOO_LARGE, left=x, right=y, divisor=divisor):
        product = x * y
        fits = a.bound * b.bound <= MOST
        left_over = circuit.hint(Op.IMOD, product, divisor) if fits else _rest(circuit, a, b, c)
        name = name_of(x if b is _ONE else product, "//", divisor)
        q = UInt(circuit.hint(Op.DIV, product - left_over, divisor, name=name), most)
        rest = UInt(left_over, c.bound)
        q_limbs, rest_limbs = _limbs(q), _limbs(rest)  # this proves their ranges
        rest.assert_less(c)
        assert_product(q.field, divisor, product - left_over, TOO_LARGE)
        if not fits or c.bound << q.bits > MOST:  # one side of the equation could wrap around
            _assert_same_low_bits(_limbs(a), _limbs(b), q_limbs, _limbs(c), rest_limbs)
    return q, rest


def _constant(value: int) -> UInt:
    if value > MOST:
        refuse(TOO_LARGE, {})
    return UInt.constant(value)


def _limbs(number: UInt) -> list[Field]:
    """Return a number's limbs, lowest first. This proves that it has at most `number.bits` bits."""
    bits = decompose(number.field, number.bits)
    return [bits.number(at, at + LIMB) for at in range(0, number.bits, LIMB)]


def _assert_same_low_bits(
    a: list[Field], b: list[Field], q: list[Field], c: list[Field], rest: list[Field]
) -> None:
    """Assert that a * b = q * c + rest modulo 2^252, by long multiplication of the limbs.

    Each column of the difference, with the carry from the column before, is below 2^171 in size. So
    it is a multiple of 2^84 exactly if its quotient in the field is below 2^87 in size.
    """
    carry = Field.constant(0)
    for at in range(3):
        column = carry + _column(a, b, at) - _column(q, c, at) - _column(rest, [_ONE.field], at)
        carry = column * inverse(1 << LIMB)
        decompose(carry + (1 << LIMB + 3), LIMB + 4)


def _column(a: list[Field], b: list[Field], at: int) -> Field:
    products = (x * y for i, x in enumerate(a) for j, y in enumerate(b) if i + j == at)
    return sum(products, Field.constant(0))


def _rest(circuit: Circuit, a: UInt, b: UInt, c: UInt) -> Field:
    """Return a wire without constraints, for which an honest prover computes a * b % c.

    The witness program has only field elements, so it goes through b bit by bit. No value exceeds
    3 * c, which is below r.
    """
    program, (a, b) = circuit.operations, sorted((a, b), key=lambda each: -each.bits)
    small = circuit.compute(Op.IMOD, a.field, c.field)
    emit, divisor, factor = program.emit, circuit.register(c.field), circuit.register(b.field)
    rest = program.constant(0)
    for at in reversed(range(b.bits)):
        more = emit(Op.MUL, small, emit(Op.BIT, factor, program.number(at)))
        rest = emit(Op.IMOD, emit(Op.ADD, emit(Op.ADD, rest, rest), more), divisor)
    secret = any(each.field.secret for each in (a, b, c))
    return circuit.hinted(rest, secret=secret)
