"""Reads a pool's fee or a slippage: an integer in basis points, or a percentage such as "0.3%"."""

from __future__ import annotations

from fractions import Fraction
from numbers import Number

from grail.errors import InvalidInput
from grail.user_input.number_formats import read_typed_number
from grail.user_input.pasted_text import clean_pasted_text
from grail.user_input.quantities import read_integer

PER_PERCENT = 100
PER_WHOLE = 10_000

_MAX_LIKELY = 1_000
"""A hint prefers readings up to 10 %, so that it does not offer 50 % for a slippage of 0.5."""


def read_basis_points(value: object, name: str) -> int:
    """Read the option `name`. Raises `InvalidInput`; the caller checks the range.

    A float is rejected, because 0.01 may mean 1 % or 0.01 %.
    """
    if is_percentage(value) and (readings := _list_readings(value)):
        return readings[0]
    try:
        return read_integer(value, "hundredths of a percent")
    except InvalidInput as exc:
        exc.hint = suggest_basis_points(value, name)
        raise


def suggest_basis_points(value: object, name: str) -> str:
    """Return the hint for a rejected value: each rate that it may mean, and what to write."""
    readings = _list_readings(value)
    if not readings:
        return f"{name} is a whole number of basis points: steps of 0.01 %, from 0 to 100 %"
    likely = [points for points in readings if points <= _MAX_LIKELY] or [min(readings)]
    offers = (f"for {points / PER_PERCENT:g} %, write {points}" for points in likely)
    return f"{name} is in basis points: {'; '.join(offers)}"


def is_percentage(value: object) -> bool:
    """Whether a value is a text that ends with a percent sign."""
    return isinstance(value, str) and clean_pasted_text(value).endswith("%")


def _list_readings(value: object) -> list[int]:
    """Return the basis points that a value means as a fraction, a percentage or basis points."""
    if not isinstance(value, str | Number):
        return []  # the text of another object, such as a wallet, may need its network
    if isinstance(value, Fraction) and abs(value) <= PER_WHOLE:
        value = float(value)
    # Seven digits hide the rounding error of a computed float, such as 1 - 0.997.
    text = f"{value:.7g}" if isinstance(value, float) else clean_pasted_text(str(value))
    number = read_typed_number(text.removesuffix("%").strip())
    if number is None:
        return []
    rate = Fraction(number.digits)
    if is_percentage(value):
        scales = [PER_PERCENT]
    else:
        scales = [PER_WHOLE, PER_PERCENT] if rate < Fraction(1, 10) else [PER_PERCENT, 1, PER_WHOLE]
    readings = dict.fromkeys(rate * scale for scale in scales)
    return [int(points) for points in readings if points % 1 == 0 and 0 <= points <= PER_WHOLE]
