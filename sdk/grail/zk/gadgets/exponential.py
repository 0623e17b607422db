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
from typing import NamedTuple, TypeAlias

from grail.zk.circuit import Field, as_field, circuit_of
from grail.zk.gadgets import wide
from grail.zk.gadgets.bits import Bits, decompose, is_zero
from grail.zk.location import centered

Value: TypeAlias = int | Field

ONE = 10**18
MOST = (1 << 128) - 1
"""The largest result of `exp` and `power`, and the largest argument of `ln` and base of `power`."""

POINT = 112
_UNIT = 1 << POINT
_INDEX = 6
"""The number of bits that one lookup reads."""
_PLACES = [POINT - _INDEX * step for step in (1, 2, 3)]
"""The lowest bit that each lookup reads."""
_SHORT = 40
"""The bits after the point of a reciprocal. Its error must be far below 2^-36."""
_DEGREE = 5

_TOO_LARGE = "fixed_pow: the result does not fit 128 bits"


class OutOfRange(Exception):
    """A number that is known already is outside a function's domain."""

    def __init__(self, message: str, values: dict[str, int]) -> None:
        self.message, self.values = message, values


def exp(x: Value, *, round_up: bool) -> Value:
    """Return e^x."""
    _require(x, -(10**20) * ONE, 47 * ONE, "fixed_exp: x must be from -10^38 to 47 * 10^18", x=x)
    log = _floor(x * _constants().log2_e, 250, 180 - POINT)
    return _exp2(log, 1 - _is_zero(x), round_up, x=x)


def ln(x: Value, *, round_up: bool) -> Value:
    """Return the natural logarithm. The margin is 2^-40 of the last decimal, the error 2^-47."""
    _require(x, 1, MOST, "fixed_ln: x must be from 1 to 2^128 - 1", x=x)
    point = POINT + 64
    log, margin = _log2(x) * _constants().ln_2, (1 - _is_zero(x - ONE)) * (1 << point - 40)
    return _floor(log + margin + ((1 << point) - 1) if round_up else log - margin, 244, point)


def power(base: Value, exponent: Value, *, round_up: bool) -> Value:
    """Return base^exponent. The exponent multiplies the logarithm's error, to at most 2^35 u."""
    most, both = 10**9 * ONE, {"base": base, "exponent": exponent}
    _require(base, 0, MOST, "fixed_pow: the base must be from 0 to 2^128 - 1", **both)
    _require(exponent, -most, most, "fixed_pow: the exponent must be from -10^27 to 10^27", **both)
    no_base = _is_zero(base)
    of_zero = no_base * exponent
    _require(of_zero, 0, most, "fixed_pow: a base of 0 has no negative power", **both)
    base += no_base * ONE
    log = _floor(_log2(base) * ((1 << 184) // ONE), 245, 124)  # times 2^60 / ONE
    inexact = 1 - _is_zero((base - ONE) * exponent)
    return _exp2(_floor(log * exponent, 211, 60), inexact, round_up, **both) * _is_zero(of_zero)


def _exp2(log: Value, inexact: Value, round_up: bool, /, **operands: Value) -> Value:
    """Return 2^log with 18 decimals. The margin of 2^37 u covers an error of 2^35 u in `log`."""
    constants = _constants()
    bits = _split(log + (64 << POINT) + (1 << 184), 185)
    # Below 2^-64 the whole part counts as -64. The result is the same: 0, or rounded up 1.
    doublings = _part(bits, 184, 185) * _part(bits, POINT, 184)
    _require(doublings, 0, 132, _TOO_LARGE, **operands)
    with _one_statement(log, inexact):
        mantissa = _series(_part(bits, 0, _PLACES[-1]), constants.exp_series, 1)
        for at, powers in zip(_PLACES, constants.powers, strict=True):
            mantissa = _part(_split(mantissa * _lookup(powers, bits, at), 2 * POINT + 2), POINT)
        mantissa += inexact * (1 << 37 if round_up else -1 << 37)
        result, point = _part(_split(mantissa * ONE, POINT + 62), POINT - 40), 40 + 64
        bits = _split(doublings, 8)
        for at in range(8):
            result *= 1 + _part(bits, at, at + 1) * ((1 << (1 << at)) - 1)
        result = _part(_split(result + round_up * ((1 << point) - 1), point + 130), point)
    _require(result, 0, MOST, _TOO_LARGE, **operands)
    return result


def _log2(x: Value) -> Value:
    """Return the logarithm of a number with 18 decimals, to within 26 u. That of `ONE` is 0."""
    with _one_statement(x):
        return _whole_log2(x) - _log2_of_one()


@cache
def _log2_of_one() -> Value:
    return _whole_log2(ONE)


def _whole_log2(x: Value) -> Value:
    """Return the logarithm of a whole number from 1 to `MOST`, to within 13 u."""
    constants = _constants()
    zeros, factor = _leading_zeros(x)
    log, bits, cut = (127 - zeros) * _UNIT, _split(x * factor, 128), 127 - POINT
    for at, reciprocals, logs in zip(_PLACES, constants.reciprocals, constants.logs, strict=True):
        # The mantissa stays at least 1, and the bits that the lookup has read become 0.
        log += _lookup(logs, bits, cut + at)
        mantissa = _part(bits, cut) * _lookup(reciprocals, bits, cut + at)
        bits, cut = _split(mantissa, POINT + _SHORT + 1), _SHORT
    return log + _series(_part(bits, cut, cut + _PLACES[-1]), constants.log_series, -1)


def _series(z: Value, coefficients: Sequence[int], sign: int) -> Value:
    """Return c0 + z (c1 + sign z (c2 + sign z (..))) for z below 2^-18, by Horner's rule."""
    total: Value = coefficients[-1]
    for at in reversed(range(_DEGREE)):
        product = _part(_split(z * total, _PLACES[-1] + POINT + 1), POINT)
        total = coefficients[at] + product * (sign if at else 1)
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
def _constants() -> _Constants:
    """Compute the tables. `decimal` rounds correctly, so they are the same on every machine."""
    digits = Context(prec=60, rounding="ROUND_HALF_EVEN", Emin=-999, Emax=999, traps=[])
    ln_2 = Fraction(digits.ln(2))

    def power_of_two(fraction: int) -> int:
        x = digits.multiply(digits.ln(2), digits.divide(fraction, _UNIT))
        return round(Fraction(digits.exp(x)) * _UNIT)

    def log(reciprocal: int) -> int:
        return round(Fraction(digits.ln(digits.divide(1 << _SHORT, reciprocal))) / ln_2 * _UNIT)

    steps = [[index << at for index in range(1 << _INDEX)] for at in _PLACES]
    reciprocals = [[-(-(_UNIT << _SHORT) // (_UNIT + each)) for each in row] for row in steps]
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


def _require(value: Value, low: int, high: int, message: str, /, **operands: Value) -> None:
    """Assert that low <= value <= high. The value is at most 2^251 in size."""
    if isinstance(value, Field) and not value.is_constant:
        shown = {role: as_field(each) for role, each in operands.items()}
        width = (high - low).bit_length()
        wide.narrowed(value - low, width, message, **shown)
        if high - low + 1 < 1 << width:
            wide.narrowed(high - value, width, message, **shown)
    elif not low <= (centered(value.value) if isinstance(value, Field) else value) <= high:
        raise OutOfRange(message, {k: n for k, n in operands.items() if isinstance(n, int)})


def _one_statement(*values: Value) -> AbstractContextManager[None]:
    """Join steps that cannot fail. A description lists each statement with its operands."""
    circuit = circuit_of(*(each for each in values if isinstance(each, Field)))
    return nullcontext() if circuit is None else circuit.statement("is not the fixed-point result")


def _split(value: Value, width: int) -> int | Bits:
    """Return the bits of a value that is known to be below 2^width."""
    if isinstance(value, Field):
        return decompose(value, width)
    assert not value >> width
    return value


def _part(bits: int | Bits, start: int, stop: int = 253) -> Value:
    """Return the number that the bits from `start` up to `stop` spell."""
    return (bits & (1 << stop) - 1) >> start if isinstance(bits, int) else bits.number(start, stop)


def _floor(value: Value, width: int, shift: int) -> Value:
    """Return `value >> shift`, for a value of any sign that fits `width` bits with its sign."""
    return _part(_split(value + (1 << width - 1), width), shift) - (1 << width - 1 - shift)


def _is_zero(value: Value) -> Value:
    return is_zero(value).field if isinstance(value, Field) else int(value == 0)


def _lookup(table: Sequence[Value], bits: int | Bits, start: int) -> Value:
    """Return the entry whose index is in the bits from `start` on."""
    if isinstance(bits, int):
        return table[(bits >> start) % len(table)]
    for at in range(start, start + _INDEX):
        bit = bits[at].field
        table = [a + bit * (b - a) for a, b in zip(table[::2], table[1::2], strict=True)]
    return table[0]


def _leading_zeros(x: Value) -> tuple[Value, Value]:
    """Return the number n of leading zeros among the 128 bits of x, and 2^n. x is not 0."""
    if isinstance(x, int):
        return 128 - x.bit_length(), 1 << 128 - x.bit_length()
    bits = decompose(x, 128)
    zeros, factor, all_zero = Field.constant(0), Field.constant(1), Field.constant(1)
    for n in range(127):
        all_zero *= 1 - bits[127 - n].field
        zeros, factor = zeros + all_zero, factor + all_zero * (1 << n)
    return zeros, factor
