"""The receipt of a liquidity call."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import math
from collections.abc import Sequence
from typing import Any

from grail.client.app_results import AppReceipt
from grail.client.liquidity.prices import Range
from grail.client.liquidity.results import LiquidityQuote
from grail.display import Cell

QUOTE_MEMBERS = "prices", "price_unit", "price_impact", "liquidity_rows"


class LiquidityReceipt(AppReceipt):
    """An `AppReceipt` with three members of the call's `LiquidityQuote`.

    - `prices`, `price_unit`: the range after the pool's rounding. None and "" for shares.
    - `price_impact`: the part that a deposit has lost because it differs from the pool's mix.

    The receipt of a repeated call may lack them.
    """

    prices: Range | None = None
    price_unit = ""
    price_impact: float | None = None
    liquidity_rows: Sequence[tuple[str, str]] = ()
    """The labels and texts that show these members."""

    @classmethod
    def from_receipt(cls, receipt: AppReceipt, quote: LiquidityQuote | None) -> LiquidityReceipt:
        """Return a copy of a receipt, with the members of the quote that was sent."""
        clone = object.__new__(cls)
        vars(clone).update(vars(receipt), **({} if quote is None else get_quote_members(quote)))
        return clone

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON. An open end of `prices` is None."""
        values = super().as_dict()
        if self.prices is not None:
            values["prices"] = [end if 0 < end < math.inf else None for end in self.prices]
            values["price_unit"] = self.price_unit
        if self.price_impact is not None:
            values["price_impact"] = self.price_impact
        return values

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [*super()._rows(), *self.liquidity_rows]


def get_quote_members(quote: LiquidityQuote) -> dict[str, Any]:
    """Return the members that a `LiquidityReceipt` takes from its quote."""
    unit = quote.price_unit if quote.prices else ""
    values = quote.prices, unit, quote.price_impact, quote.format_receipt_rows()
    return dict(zip(QUOTE_MEMBERS, values, strict=True))
