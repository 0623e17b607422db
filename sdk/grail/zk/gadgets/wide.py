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

from grail.zk.circuit import Circuit, Field, assert_product, find_circuit
from grail.zk.gadgets.bits import decompose
from grail.zk.gadgets.integers import MAX_BITS, UInt, name_of
from grail.zk.location import raise_unsatisfied
from grail.zk.program import Op
from grail.zk.r1cs import invert_field_element

MAX_UINT = (1 << MAX_BITS) - 1

LIMB_BITS = MAX_BITS // 3
"""Number of bits in each of a number's three limbs. A product of two limbs cannot wrap around."""

TOO_LARGE = f"the result does not fit {MAX_BITS} bits"
DIVISION_BY_ZERO = "a division by zero"

_ONE = UInt.constant(1)


def open_statement(message: str, **operands: Field) -> AbstractContextManager[None]:
    """As `Circuit.open_statement`, but the operands may all be constants."""
    circuit = find_circuit(*operands.values())
    return nullcontext() if circuit is None else circuit.open_statement(message, **operands)


def narrow_to_bits(value: Field, bits: int, message: str, /, **operands: Field) -> UInt:
    """Assert that a value is below 2^bits. The error has this message and these operands."""
    if not value.is_constant:
        with open_statement(message, **operands):
            return UInt.checked(value, bits)
    if value.value >> bits:
        raise_unsatisfied(
            message,
            {role: operand.value for role, operand in operands.items() if operand.is_constant},
        )
    return UInt(value, value.value)


def add(a: UInt, b: UInt) -> UInt:
    """Return a + b. The sum of two numbers below 2^252 is below r, so it cannot wrap around."""
    if a.bound + b.bound <= MAX_UINT:
        return a + b
    return narrow_to_bits(a.field + b.field, MAX_BITS, TOO_LARGE, left=a.field, right=b.field)


def multiply(a: UInt, b: UInt) -> UInt:
    """Return a * b."""
    if a.bound * b.bound <= MAX_UINT:
        return a * b
    if a.field.is_constant and b.field.is_constant:
        return _make_checked_constant(a.field.value * b.field.value)
    with open_statement(TOO_LARGE, left=a.field, right=b.field):
        product = a.field * b.field
        _assert_same_low_bits(
            _split_into_limbs(a),
            _split_into_limbs(b),
            [],
            [],
            _split_into_limbs(UInt(product, MAX_UINT)),
        )
    return UInt(product, MAX_UINT)


def divide(a: UInt, c: UInt) -> tuple[UInt, UInt]:
    """Return quotient and remainder, whatever the bounds are. Rejects a divisor of 0."""
    return mul_div(a, _ONE, c)


def mul_div(a: UInt, b: UInt, c: UInt) -> tuple[UInt, UInt]:
    """Return `divmod(a * b, c)`. The product may have up to 504 bits. Refuses a divisor of 0."""
    x = a.field
    y = b.field
    divisor = c.field
    divisor.assert_nonzero(DIVISION_BY_ZERO)
    if all(operand.is_constant for operand in (x, y, divisor)):
        quotient, remainder_value = divmod(x.value * y.value, divisor.value)
        return _make_checked_constant(quotient), _make_checked_constant(remainder_value)
    if divisor.is_constant:
        c = UInt.constant(divisor.value)
    max_quotient = min(MAX_UINT, a.bound * b.bound // (c.bound if divisor.is_constant else 1))
    circuit = find_circuit(x, y, divisor)
    assert circuit is not None
    with circuit.open_statement(TOO_LARGE, left=x, right=y, divisor=divisor):
        product = x * y
        fits = a.bound * b.bound <= MAX_UINT
        remainder_wire = (
            circuit.hint(Op.IMOD, product, divisor) if fits else _hint_remainder(circuit, a, b, c)
        )
        name = name_of(x if b is _ONE else product, "//", divisor)
        q = UInt(circuit.hint(Op.DIV, product - remainder_wire, divisor, name=name), max_quotient)
        remainder = UInt(remainder_wire, c.bound)
        # this proves their ranges
        q_limbs, remainder_limbs = (
            _split_into_limbs(q),
            _split_into_limbs(remainder),
        )
        remainder.assert_less(c)
        assert_product(q.field, divisor, product - remainder_wire, TOO_LARGE)
        if not fits or c.bound << q.bits > MAX_UINT:  # one side of the equation could wrap around
            _assert_same_low_bits(
                _split_into_limbs(a),
                _split_into_limbs(b),
                q_limbs,
                _split_into_limbs(c),
                remainder_limbs,
            )
    return q, remainder


def _make_checked_constant(value: int) -> UInt:
    if value > MAX_UINT:
        raise_unsatisfied(TOO_LARGE, {})
    return UInt.constant(value)


def _split_into_limbs(number: UInt) -> list[Field]:
    """Return a number's limbs, lowest first. This proves that it has at most `number.bits` bits."""
    bits = decompose(number.field, number.bits)
    return [
        bits.to_number(offset, offset + LIMB_BITS) for offset in range(0, number.bits, LIMB_BITS)
    ]


def _assert_same_low_bits(
    a: list[Field], b: list[Field], q: list[Field], c: list[Field], rest: list[Field]
) -> None:
    """Assert that a * b = q * c + rest modulo 2^252, by long multiplication of the limbs.

    Each column of the difference, with the carry from the column before, is below 2^171 in size. So
    it is a multiple of 2^84 exactly if its quotient in the field is below 2^87 in size.
    """
    carry = Field.constant(0)
    for index in range(3):
        column = (
            carry
            + _sum_column_products(a, b, index)
            - _sum_column_products(q, c, index)
            - _sum_column_products(rest, [_ONE.field], index)
        )
        carry = column * invert_field_element(1 << LIMB_BITS)
        decompose(carry + (1 << LIMB_BITS + 3), LIMB_BITS + 4)


def _sum_column_products(a: list[Field], b: list[Field], column: int) -> Field:
    products = (x * y for i, x in enumerate(a) for j, y in enumerate(b) if i + j == column)
    return sum(products, Field.constant(0))


def _hint_remainder(circuit: Circuit, a: UInt, b: UInt, c: UInt) -> Field:
    """Return a wire without constraints, for which an honest prover computes a * b % c.

    The witness program has only field elements, so it goes through b bit by bit. No value exceeds
    3 * c, which is below r.
    """
    program = circuit.operations
    a, b = sorted((a, b), key=lambda operand: -operand.bits)
    reduced_a = circuit.compute(Op.IMOD, a.field, c.field)
    emit = program.emit
    divisor = circuit.register(c.field)
    factor = circuit.register(b.field)
    remainder = program.constant(0)
    for position in reversed(range(b.bits)):
        addend = emit(Op.MUL, reduced_a, emit(Op.BIT, factor, program.number(position)))
        remainder = emit(Op.IMOD, emit(Op.ADD, emit(Op.ADD, remainder, remainder), addend), divisor)
    secret = any(operand.field.secret for operand in (a, b, c))
    return circuit.hinted(remainder, secret=secret)
