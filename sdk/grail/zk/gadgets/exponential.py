"""The exponential, the logarithm and powers of numbers with 18 decimals.

Each function is written once, for an `int` and for a `Field`, so both give the same result. A
circuit has only sums, products, tests for zero, and splits into fewer than 253 bits. So the prover
has no choice.

The functions compute in base 2, with `POINT` bits after the point. Three table lookups reduce the
argument below 2^-18, and a Taylor series does the rest. The result is then moved by a margin that
exceeds the error, and rounded in the same direction. Errors below are in units of u = 2^-POINT.

Every constant here is part of the ids of the apps that use these functions.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from decimal import Context
from fractions import Fraction
from functools import cache
from math import factorial
from typing import NamedTuple

from grail.zk.circuit import Field, as_field, find_circuit
from grail.zk.gadgets import wide
from grail.zk.gadgets.bits import Bits, decompose, is_zero
from grail.zk.location import center_field_element

type Value = int | Field

ONE = 10**18
MAX_VALUE = (1 << 128) - 1
"""The largest result of `exp` and `power`, and the largest argument of `ln` and base of `power`."""

POINT = 112
_UNIT = 1 << POINT
_LOOKUP_BITS = 6
"""The number of bits that one lookup reads."""
_LOOKUP_OFFSETS = [POINT - _LOOKUP_BITS * step for step in (1, 2, 3)]
"""The lowest bit that each lookup reads."""
_RECIPROCAL_BITS = 40
"""The bits after the point of a reciprocal. Its error must be far below 2^-36."""
_DEGREE = 5

_TOO_LARGE = "fixed_pow: the result does not fit 128 bits"


class OutOfRange(Exception):
    """A constant argument is outside a function's domain."""

    def __init__(self, message: str, values: dict[str, int]) -> None:
        self.message = message
        self.values = values


def exp(x: Value, *, round_up: bool) -> Value:
    """Return e^x."""
    _require_in_range(
        x, -(10**20) * ONE, 47 * ONE, "fixed_exp: x must be from -10^38 to 47 * 10^18", x=x
    )
    log = _shift_right_signed(x * _compute_constants().log2_e, 250, 180 - POINT)
    return _exp2(log, 1 - _is_zero(x), round_up, x=x)


def ln(x: Value, *, round_up: bool) -> Value:
    """Return the natural logarithm. The margin is 2^-40 of the last decimal, the error 2^-47."""
    _require_in_range(x, 1, MAX_VALUE, "fixed_ln: x must be from 1 to 2^128 - 1", x=x)
    point = POINT + 64
    log = _log2(x) * _compute_constants().ln_2
    margin = (1 - _is_zero(x - ONE)) * (1 << point - 40)
    return _shift_right_signed(
        log + margin + ((1 << point) - 1) if round_up else log - margin, 244, point
    )


def power(base: Value, exponent: Value, *, round_up: bool) -> Value:
    """Return base^exponent. The exponent multiplies the logarithm's error, to at most 2^35 u."""
    max_exponent = 10**9 * ONE
    operands = {"base": base, "exponent": exponent}
    _require_in_range(
        base, 0, MAX_VALUE, "fixed_pow: the base must be from 0 to 2^128 - 1", **operands
    )
    _require_in_range(
        exponent,
        -max_exponent,
        max_exponent,
        "fixed_pow: the exponent must be from -10^27 to 10^27",
        **operands,
    )
    is_zero_base = _is_zero(base)
    exponent_if_zero = is_zero_base * exponent
    _require_in_range(
        exponent_if_zero,
        0,
        max_exponent,
        "fixed_pow: a base of 0 has no negative power",
        **operands,
    )
    base += is_zero_base * ONE
    log = _shift_right_signed(_log2(base) * ((1 << 184) // ONE), 245, 124)  # times 2^60 / ONE
    inexact = 1 - _is_zero((base - ONE) * exponent)
    return _exp2(
        _shift_right_signed(log * exponent, 211, 60), inexact, round_up, **operands
    ) * _is_zero(exponent_if_zero)


def _exp2(log: Value, inexact: Value, round_up: bool, /, **operands: Value) -> Value:
    """Return 2^log with 18 decimals. The margin of 2^37 u covers an error of 2^35 u in `log`."""
    constants = _compute_constants()
    bits = _split_into_bits(log + (64 << POINT) + (1 << 184), 185)
    # Below 2^-64 the whole part counts as -64. The result is the same: 0, or rounded up 1.
    doublings = _extract_bits(bits, 184, 185) * _extract_bits(bits, POINT, 184)
    _require_in_range(doublings, 0, 132, _TOO_LARGE, **operands)
    with _group_as_statement(log, inexact):
        mantissa = _evaluate_series(
            _extract_bits(bits, 0, _LOOKUP_OFFSETS[-1]), constants.exp_series, 1
        )
        for offset, powers in zip(_LOOKUP_OFFSETS, constants.powers, strict=True):
            mantissa = _extract_bits(
                _split_into_bits(mantissa * _look_up_entry(powers, bits, offset), 2 * POINT + 2),
                POINT,
            )
        mantissa += inexact * (1 << 37 if round_up else -1 << 37)
        result, point = (
            _extract_bits(_split_into_bits(mantissa * ONE, POINT + 62), POINT - 40),
            40 + 64,
        )
        bits = _split_into_bits(doublings, 8)
        for offset in range(8):
            result *= 1 + _extract_bits(bits, offset, offset + 1) * ((1 << (1 << offset)) - 1)
        result = _extract_bits(
            _split_into_bits(result + round_up * ((1 << point) - 1), point + 130), point
        )
    _require_in_range(result, 0, MAX_VALUE, _TOO_LARGE, **operands)
    return result


def _log2(x: Value) -> Value:
    """Return the logarithm of a number with 18 decimals, to within 26 u. That of `ONE` is 0."""
    with _group_as_statement(x):
        return _log2_of_integer(x) - _log2_of_one()


@cache
def _log2_of_one() -> Value:
    return _log2_of_integer(ONE)


def _log2_of_integer(x: Value) -> Value:
    """Return the logarithm of an integer from 1 to `MAX_VALUE`, to within 13 u."""
    constants = _compute_constants()
    zeros, factor = _count_leading_zeros(x)
    log = (127 - zeros) * _UNIT
    bits = _split_into_bits(x * factor, 128)
    shift = 127 - POINT
    for offset, reciprocals, logs in zip(
        _LOOKUP_OFFSETS, constants.reciprocals, constants.logs, strict=True
    ):
        # The mantissa stays at least 1, and the bits that the lookup has read become 0.
        log += _look_up_entry(logs, bits, shift + offset)
        mantissa = _extract_bits(bits, shift) * _look_up_entry(reciprocals, bits, shift + offset)
        bits = _split_into_bits(mantissa, POINT + _RECIPROCAL_BITS + 1)
        shift = _RECIPROCAL_BITS
    return log + _evaluate_series(
        _extract_bits(bits, shift, shift + _LOOKUP_OFFSETS[-1]), constants.log_series, -1
    )


def _evaluate_series(z: Value, coefficients: Sequence[int], sign: int) -> Value:
    """Return c0 + z (c1 + sign z (c2 + sign z (..))) for z below 2^-18, by Horner's rule."""
    total: Value = coefficients[-1]
    for degree in reversed(range(_DEGREE)):
        product = _extract_bits(_split_into_bits(z * total, _LOOKUP_OFFSETS[-1] + POINT + 1), POINT)
        total = coefficients[degree] + product * (sign if degree else 1)
    return total


# ---------------------------------------------------------------------- constants


class _Constants(NamedTuple):
    log2_e: int
    ln_2: int
    exp_series: list[int]
    log_series: list[int]
    powers: list[list[int]]
    reciprocals: list[list[int]]
    logs: list[list[int]]


@cache
def _compute_constants() -> _Constants:
    """Compute the tables. `decimal` rounds correctly, so they are the same on every machine."""
    context = Context(prec=60, rounding="ROUND_HALF_EVEN", Emin=-999, Emax=999, traps=[])
    ln_2 = Fraction(context.ln(2))

    def power_of_two(fraction: int) -> int:
        x = context.multiply(context.ln(2), context.divide(fraction, _UNIT))
        return round(Fraction(context.exp(x)) * _UNIT)

    def log(reciprocal: int) -> int:
        return round(
            Fraction(context.ln(context.divide(1 << _RECIPROCAL_BITS, reciprocal))) / ln_2 * _UNIT
        )

    steps = [[index << offset for index in range(1 << _LOOKUP_BITS)] for offset in _LOOKUP_OFFSETS]
    reciprocals = [
        [-(-(_UNIT << _RECIPROCAL_BITS) // (_UNIT + step)) for step in row] for row in steps
    ]
    return _Constants(
        log2_e=round((1 << 180) / (ln_2 * ONE)),
        ln_2=round(ln_2 * (ONE << 64)),
        exp_series=[round(ln_2**n / factorial(n) * _UNIT) for n in range(_DEGREE + 1)],
        log_series=[0, *(round(_UNIT / (n * ln_2)) for n in range(1, _DEGREE + 1))],
        powers=[[*map(power_of_two, row)] for row in steps],
        reciprocals=reciprocals,
        logs=[[*map(log, row)] for row in reciprocals],
    )


# ---------------------------------------------------------------------- the steps for both types


def _require_in_range(
    value: Value, low: int, high: int, message: str, /, **operands: Value
) -> None:
    """Assert that low <= value <= high. The value is at most 2^251 in size."""
    if isinstance(value, Field) and not value.is_constant:
        operand_fields = {role: as_field(operand) for role, operand in operands.items()}
        width = (high - low).bit_length()
        wide.narrow_to_bits(value - low, width, message, **operand_fields)
        if high - low + 1 < 1 << width:
            wide.narrow_to_bits(high - value, width, message, **operand_fields)
    elif (
        not low
        <= (center_field_element(value.value) if isinstance(value, Field) else value)
        <= high
    ):
        raise OutOfRange(message, {k: n for k, n in operands.items() if isinstance(n, int)})


def _group_as_statement(*values: Value) -> AbstractContextManager[None]:
    """Join steps that cannot fail. A description lists each statement with its operands."""
    circuit = find_circuit(*(value for value in values if isinstance(value, Field)))
    return (
        nullcontext()
        if circuit is None
        else circuit.open_statement("is not the fixed-point result")
    )


def _split_into_bits(value: Value, width: int) -> int | Bits:
    """Return the bits of a value that is known to be below 2^width."""
    if isinstance(value, Field):
        return decompose(value, width)
    assert not value >> width
    return value


def _extract_bits(bits: int | Bits, start: int, stop: int = 253) -> Value:
    """Return the integer in the bits from `start` up to `stop`."""
    return (
        (bits & (1 << stop) - 1) >> start if isinstance(bits, int) else bits.to_number(start, stop)
    )


def _shift_right_signed(value: Value, width: int, shift: int) -> Value:
    """Return `value >> shift`, for a value of any sign that fits `width` bits with its sign."""
    return _extract_bits(_split_into_bits(value + (1 << width - 1), width), shift) - (
        1 << width - 1 - shift
    )


def _is_zero(value: Value) -> Value:
    return is_zero(value).field if isinstance(value, Field) else int(value == 0)


def _look_up_entry(table: Sequence[Value], bits: int | Bits, start: int) -> Value:
    """Return the entry whose index is in the bits from `start` on."""
    if isinstance(bits, int):
        return table[(bits >> start) % len(table)]
    for position in range(start, start + _LOOKUP_BITS):
        bit = bits[position].field
        table = [a + bit * (b - a) for a, b in zip(table[::2], table[1::2], strict=True)]
    return table[0]


def _count_leading_zeros(x: Value) -> tuple[Value, Value]:
    """Return the number n of leading zeros among the 128 bits of x, and 2^n. x is not 0."""
    if isinstance(x, int):
        return 128 - x.bit_length(), 1 << 128 - x.bit_length()
    bits = decompose(x, 128)
    zeros = Field.constant(0)
    factor = Field.constant(1)
    all_zero = Field.constant(1)
    for n in range(127):
        all_zero *= 1 - bits[127 - n].field
        zeros = zeros + all_zero
        factor = factor + all_zero * (1 << n)
    return zeros, factor
