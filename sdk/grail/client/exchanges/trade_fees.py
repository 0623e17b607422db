"""The fee that quotes, receipts and the web UI report: as the class states it, or an estimate."""

from __future__ import annotations

from contextlib import suppress
from fractions import Fraction
from math import ceil
from typing import NamedTuple

from grail.apps.pool.quotes import fee_text
from grail.client.exchanges.declarations import find_stated_fee
from grail.client.exchanges.market import Quotes
from grail.display import format_amount
from grail.display.amounts import Denomination


class TradeFee(NamedTuple):
    """The fee of one trade.

    - `units`: the fee in the token that is paid, rounded up. A fee on the output counts as the same
      share of the payment.
    - `share`: its share of the trade; None if it is an estimate.
    - `output_units`: the fee in the token that is bought, if it is taken from that.
    - `is_variable`: whether another trade in the same state may pay another share.
    """

    units: int
    share: Fraction | None = None
    output_units: int = 0
    is_variable: bool = False

    @property
    def is_estimate(self) -> bool:
        """Whether the real fee may differ."""
        return self.share is None

    def describe(self, token_in: Denomination, token_out: Denomination) -> str:
        """Format the fee, given the tokens that are paid and bought."""
        if self.share is None:
            return f"about {format_amount(self.units, token_in)} (estimate)"
        percent = _format_share(self.share)
        if self.output_units:
            return f"{format_amount(self.output_units, token_out)} ({percent} of the output)"
        return f"{fee_text(self.units, token_in)} ({percent})"


def report_trade_fee(
    market: Quotes, side: int, paid: int, taken: int, *, is_repeat: bool = False
) -> TradeFee:
    """Return the fee of a trade. With `is_repeat`, it was made in an earlier, unknown state."""
    if market.fixed_fee is not None:
        return TradeFee(ceil(paid * market.fixed_fee), market.fixed_fee)
    # The author's method may fail in any way, and a swap that is paid must still get its receipt.
    # `grail.compare` reports such a failure.
    with suppress(Exception):
        if (fee := _read_stated_fee(market, side, paid, taken)) is not None:
            return TradeFee(fee.units) if is_repeat else fee
    return TradeFee(market.fee_in(side, paid, taken))


def _read_stated_fee(market: Quotes, side: int, paid: int, taken: int) -> TradeFee | None:
    source = market.source
    if source is None or (stated := find_stated_fee(source.app, market.name)) is None:
        return None
    state = source.read_state()
    if stated.is_method:
        pair = [token.fe for token in market.pair]
        fee_in, fee_out = map(Fraction, stated.compute_fee(state, pair, side, paid, taken))
        share = fee_out / (taken + fee_out) if stated.on_output else fee_in / paid
    else:
        share = stated.read_share(state)
        fee_out = taken * share / (1 - share) if stated.on_output else Fraction(0)
    return TradeFee(ceil(paid * share), share, round(fee_out), stated.is_method)


def describe_fee_rate(market: Quotes) -> str:
    """Describe an exchange's fee in its current state. Returns "" if nothing shows it."""
    if market.fixed_fee is not None:
        return _format_share(market.fixed_fee)
    shares = list[Fraction]()
    for side, reserve in enumerate(market.provider_reserves if market.source else ()):
        for divisor in (1_000, 100, 10):
            if (fill := market.try_sell(side, reserve // divisor)) is None:
                continue
            fee = report_trade_fee(market, side, fill.paid, fill.taken)
            if fee.share is None:
                break
            if not fee.is_variable:
                return _format_share(fee.share)
            shares.append(fee.share)
    if shares:
        bounds = dict.fromkeys(map(_format_share, (min(shares), max(shares))))
        return f"{' to '.join(bounds)} for swaps of 0.1 % to 10 % of a reserve"
    if market.fee is None:
        return ""
    return f"about {_format_share(market.fee)} for a small swap (estimate)"


def _format_share(share: Fraction | float) -> str:
    """Format a percentage with two decimals, or three if it needs them."""
    return f"{100 * float(share):z.3f}".removesuffix("0") + " %"
