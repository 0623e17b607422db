"""Shows a pool's prices in whole tokens, in one of the two directions."""

from __future__ import annotations

import math
from dataclasses import dataclass, replace

from grail.display.amounts import Denomination, PriceScale
from grail.display.key_figures import disambiguate_figure

CURRENCIES = "USD", "EUR", "GBP", "CHF", "JPY", "DAI"
"""People quote other tokens in a token whose name contains one of these."""

SMALL_PRICE = 0.1
"""Between other tokens, a price below this is shown in the other direction."""

Range = tuple[float, float]
"""The lower and the upper price. An open end is 0 or infinity."""

FULL_RANGE = 0.0, math.inf


@dataclass(frozen=True)
class PriceDirection:
    """The second token per the first of `scale`; or if `is_flipped`, the first per the second."""

    scale: PriceScale
    is_flipped: bool = False

    @classmethod
    def from_custom(cls, scale: PriceScale, rate: float | None) -> PriceDirection:
        """Return the direction in which people would quote a pair with this price."""
        if _is_currency(scale.base) or _is_currency(scale.quote):
            return cls(scale, not _is_currency(scale.quote))
        return cls(scale, rate is not None and scale.convert(rate) < SMALL_PRICE)

    def flip(self) -> PriceDirection:
        """Return the other direction."""
        return replace(self, is_flipped=not self.is_flipped)

    @property
    def unit(self) -> str:
        """The unit of the converted prices, such as `USD per BTC`."""
        scale = self.scale
        return (PriceScale(scale.quote, scale.base) if self.is_flipped else scale).symbol

    def convert(self, rate: float) -> float:
        """Convert a price in units of the second token per unit of the first."""
        price = float(self.scale.convert(rate))
        if not self.is_flipped:
            return price
        return 1 / price if price else math.inf

    def convert_range(self, rates: Range) -> Range:
        """Convert both ends of a range."""
        low, high = sorted(map(self.convert, rates))
        return low, high

    def format_price(self, rate: float, *, is_typable: bool = False) -> str:
        """Convert a price, and format it with its unit."""
        format_number = format_typable if is_typable else format_significant
        return f"{format_number(self.convert(rate))} {self.unit}"

    def format_range(self, rates: Range, *, is_typable: bool = False) -> str:
        """Convert a range, and format it with its unit."""
        return format_price_range(self.convert_range(rates), self.unit, is_typable=is_typable)


def format_price_range(prices: Range, unit: str, *, is_typable: bool = False) -> str:
    """Format a range of prices with their unit."""
    low, high = prices
    format_number = format_typable if is_typable else format_significant
    if high == math.inf:
        return f"above {format_number(low)} {unit}" if low else "full range"
    start = f"{format_number(low)} to" if low else "below"
    return f"{start} {format_number(high)} {unit}"


def invert_range(prices: Range) -> Range:
    """Return a range of prices in the other direction."""
    low, high = prices
    return 1 / high, 1 / low if low else math.inf


def format_significant(number: float, digits: int = 7) -> str:
    """Format a positive number with so many significant digits, and without an exponent."""
    decimals = max(digits - 1 - math.floor(math.log10(number)), 0)
    text = f"{number:,.{decimals}f}"
    return text.rstrip("0").rstrip(".") if decimals else text


def format_typable(number: float) -> str:
    """As `format_significant`, but never with a comma that a field would take for ambiguous."""
    return disambiguate_figure(format_significant(number), number)


def _is_currency(token: Denomination) -> bool:
    return any(currency in token.name.upper() for currency in CURRENCIES)
