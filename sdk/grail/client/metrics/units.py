"""The units in which metrics are shown, and how fractions are rounded."""

from __future__ import annotations

import math
from collections.abc import Mapping
from fractions import Fraction
from functools import cached_property
from typing import NamedTuple

from grail.client.arguments.amount_tokens import AmountTokens
from grail.client.prices.declarations import Pair
from grail.display.amounts import BTC, SATS_DENOMINATION, Denomination, Denominations, PriceScale
from grail.wallet.amount_reader import make_price_scale


class MetricUnit(NamedTuple):
    """A label such as `USD`, and the factor that converts a method's result to it.

    An amount and a price have a `formatter`: the exact one that all other displays use.
    """

    label: str = ""
    factor: Fraction = Fraction(1)
    formatter: Denomination | PriceScale | None = None

    @classmethod
    def from_price_scale(cls, scale: PriceScale) -> MetricUnit:
        """Return the unit for stored prices."""
        return cls(scale.symbol, Fraction(scale.base.scale, scale.fine_quote.scale), scale)


NO_UNIT = MetricUnit()
PERCENT = MetricUnit("%", Fraction(100))

UNIT_DIGITS = 5
"""A fraction of a smallest unit is shown up to this many significant digits of its number."""


class TokenUnits:
    """Names an app's tokens by their stored numbers. Sats have the number 0."""

    def __init__(self, amounts: AmountTokens, own_token: int) -> None:
        self._amounts = amounts
        self._labels = amounts.labels
        self.own_token = own_token
        self._amount_units: dict[int, MetricUnit] = {}

    @cached_property
    def _names(self) -> dict[int, str]:
        return {
            token.fe: self._labels.format_token(token) for token in self._amounts.list_tokens(())
        }

    @cached_property
    def denominations(self) -> Denominations:
        """The decimals with which displays show the tokens of this app."""
        return self._labels.denominations.select_for_display(self._names.values())

    def get_denomination(self, number: int) -> Denomination:
        """Return a token's name and decimals. An unknown token counts in units."""
        if not number:
            return SATS_DENOMINATION
        if number not in self._names:
            tokens = (token for token in self._amounts.list_tokens([number]) if token.fe == number)
            self._names[number] = next(map(self._labels.format_token, tokens), "")
        token = self.denominations.get_denomination(self._names[number])
        is_unnamed_share = number == self.own_token and "/" in token.name
        return Denomination("shares", token.decimals) if is_unnamed_share else token

    def make_amount_unit(self, token: Denomination) -> MetricUnit:
        """Return the unit for amounts of a token."""
        is_btc = (
            token.name == "zkBTC" and token.decimals and not self._labels.get_known_app(BTC.name)
        )
        return MetricUnit(BTC.name if is_btc else token.symbol, Fraction(1, token.scale), token)

    def find_unit(self, declared: str | Pair, tokens: Mapping[str, int]) -> MetricUnit:
        """Return the unit of an `AmountOf` or a `PriceOf`, whose names are keys of `tokens`."""
        if isinstance(declared, str):
            if (number := tokens[declared]) not in self._amount_units:
                self._amount_units[number] = self.make_amount_unit(self.get_denomination(number))
            return self._amount_units[number]
        base, quote = (self.get_denomination(tokens[name]) for name in declared)
        return MetricUnit.from_price_scale(make_price_scale(self._labels, base, quote))


def format_number(
    value: float,
    unit: MetricUnit,
    minimum: float | None = None,
    *,
    maximum: float | None = None,
    is_personal: bool = False,
) -> str:
    """Format a result without its unit. Integers are exact, and rounding never crosses a limit.

    An amount that `is_personal` has no fraction of a unit, so that a call accepts it.
    """
    if value in (math.inf, -math.inf):
        return "∞" if value > 0 else "-∞"
    if unit.formatter is not None:
        return _format_units(value, unit.formatter, minimum, maximum, is_personal=is_personal)
    if unit == NO_UNIT and isinstance(value, int):
        return f"{value:,}"
    ratio = _scale_exactly(value, unit)
    decimals = max(2, _count_decimals(ratio, significant_digits=2))
    digits, decimals = _round_beside_limit(value, unit, decimals, minimum, maximum)
    return Denomination("", decimals).format_number(digits)


def _format_units(
    value: float,
    formatter: Denomination | PriceScale,
    minimum: float | None,
    maximum: float | None,
    *,
    is_personal: bool,
) -> str:
    """Format an amount or a stored price, which may have a fraction of a unit."""
    units = int(value)
    if units == value:
        return formatter.format_number(units)
    if isinstance(formatter, PriceScale):
        token, factor = formatter.fine_quote, formatter.base.scale
    else:
        token, factor = formatter, 1
    is_balance = is_personal and isinstance(formatter, Denomination)
    decimals = 0 if is_balance else _count_decimals(Fraction(value), UNIT_DIGITS)
    crosses_minimum = minimum is not None and (units < minimum) != (value < minimum)
    crosses_maximum = maximum is not None and (units > maximum) != (value > maximum)
    if decimals or crosses_minimum or crosses_maximum:
        units, decimals = _round_beside_limit(value, NO_UNIT, decimals, minimum, maximum)
    return Denomination("", token.decimals + decimals).format_number(units * factor)


def _scale_exactly(value: float, unit: MetricUnit) -> Fraction:
    return Fraction(str(value)) * unit.factor  # as text, the float 1.15 is not below 1.15


def _count_decimals(number: Fraction, significant_digits: int) -> int:
    decimals = 0
    while 0 < abs(number) * 10**decimals < 10 ** (significant_digits - 1):
        decimals += 1
    return decimals


def _round_beside_limit(
    value: float, unit: MetricUnit, decimals: int, minimum: float | None, maximum: float | None
) -> tuple[int, int]:
    """Return digits and their decimals, of which there are more if a limit needs them."""
    if maximum is not None:
        digits, decimals = _round_beside_limit(-value, unit, decimals, -maximum, None)
        return -digits, decimals
    number = _scale_exactly(value, unit)
    if minimum is None:
        return round(number * 10**decimals), decimals
    limit = _scale_exactly(minimum, unit)
    while math.floor(number * 10**decimals) < limit * 10**decimals <= number * 10**decimals:
        decimals += 1
    return math.floor(number * 10**decimals), decimals
