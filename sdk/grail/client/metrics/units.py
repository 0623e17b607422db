"""The units in which metrics are shown, and how their numbers are rounded."""

from __future__ import annotations

import math
from collections.abc import Mapping
from fractions import Fraction
from functools import cached_property
from typing import NamedTuple

from grail.apps.lending.first_price import UNIT
from grail.client.amount_tokens import AmountTokens
from grail.client.prices.declarations import Pair
from grail.display.amounts import BTC, SATS_DENOMINATION, Denomination, Denominations

SIGNIFICANT_DIGITS = 5

WHOLE_FROM = 100_000
"""From this size on, an amount is shown without its fraction."""


class MetricUnit(NamedTuple):
    """A label such as `USD`, and the factor that converts a method's result to it."""

    label: str = ""
    factor: Fraction = Fraction(1)


NO_UNIT = MetricUnit()
PERCENT = MetricUnit("%", Fraction(100))


class TokenUnits:
    """Names an app's tokens by their stored numbers. Sats have the number 0."""

    def __init__(self, amounts: AmountTokens, own_token: int) -> None:
        self._amounts = amounts
        self._labels = amounts.labels
        self.own_token = own_token
        self._amount_units: dict[int, MetricUnit] = {}

    @cached_property
    def _names(self) -> dict[int, str]:
        return {token.fe: self._labels.show(token) for token in self._amounts.list_tokens(())}

    @cached_property
    def denominations(self) -> Denominations:
        """The decimals with which displays show the tokens of this app."""
        return self._labels.denominations.for_display(self._names.values())

    def get_denomination(self, number: int) -> Denomination:
        """Return a token's name and decimals. An unknown token counts in units."""
        if not number:
            return SATS_DENOMINATION
        if number not in self._names:
            tokens = (token for token in self._amounts.list_tokens([number]) if token.fe == number)
            self._names[number] = next(map(self._labels.show, tokens), "")
        token = self.denominations.of(self._names[number])
        is_unnamed_share = number == self.own_token and "/" in token.name
        return Denomination("shares", token.decimals) if is_unnamed_share else token

    def make_amount_unit(self, token: Denomination) -> MetricUnit:
        """Return the unit for amounts of a token."""
        is_btc = token.name == "zkBTC" and token.decimals and not self._labels.known(BTC.name)
        return MetricUnit(BTC.name if is_btc else token.symbol, Fraction(1, token.scale))

    def find_unit(self, declared: str | Pair, tokens: Mapping[str, int]) -> MetricUnit:
        """Return the unit of an `AmountOf` or a `PriceOf`, whose names are keys of `tokens`."""
        if isinstance(declared, str):
            if (number := tokens[declared]) not in self._amount_units:
                self._amount_units[number] = self.make_amount_unit(self.get_denomination(number))
            return self._amount_units[number]
        base = self._find_price_unit(declared.base, tokens)
        quote = self._find_price_unit(declared.quote, tokens)
        return MetricUnit(f"{quote.label} per {base.label}", quote.factor / base.factor / UNIT)

    def _find_price_unit(self, field: str, tokens: Mapping[str, int]) -> MetricUnit:
        """Count bitcoin in BTC, as the web UI's field for a new price does."""
        number = tokens[field]
        if number and self.get_denomination(number).name != "zkBTC":
            return self.find_unit(field, tokens)
        label = BTC.name
        if self._labels.known(BTC.name):  # an issued token has that name
            label = "zkBTC" if number else "bitcoin"
        return MetricUnit(label, Fraction(1, BTC.scale))


def format_number(value: float, unit: MetricUnit, minimum: float | None = None) -> str:
    """Round a result for people. It never reads as 0, or as on the other side of its minimum."""
    if value in (math.inf, -math.inf):
        return "∞" if value > 0 else "-∞"
    number = Fraction(str(value)) * unit.factor  # as text, the float 1.15 is not below 1.15
    is_ratio = unit == PERCENT or (unit == NO_UNIT and isinstance(value, float))
    if is_ratio:
        decimals = _count_decimals(number, 2)
    elif number.denominator == 1 or abs(number) >= WHOLE_FROM:
        decimals = 0
    else:
        decimals = _count_decimals(number, SIGNIFICANT_DIGITS)
    if minimum is None:
        return Denomination("", decimals).format_number(round(number * 10**decimals))
    threshold = Fraction(str(minimum)) * unit.factor
    while math.floor(number * 10**decimals) < threshold * 10**decimals <= number * 10**decimals:
        decimals += 1
    return Denomination("", decimals).format_number(math.floor(number * 10**decimals))


def _count_decimals(number: Fraction, significant_digits: int) -> int:
    decimals = 2
    while 0 < abs(number) * 10**decimals < 10 ** (significant_digits - 1):
        decimals += 1
    return decimals
