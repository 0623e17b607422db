"""The card of a quote in a notebook."""

from __future__ import annotations

from collections.abc import Iterator
from fractions import Fraction

from grail.client.exchanges.paths import PathQuote
from grail.client.exchanges.trade_fees import TradeFee
from grail.client.together.routes import Route
from grail.display.amounts import Denomination
from grail.display.key_figures import abbreviate_id, format_decimal_figure
from grail.display.trade_figures import render_amount, render_price_impact, render_trade
from grail.markup import Html, card

MIN_CURVE_IMPACT = 0.05
"""Below this price impact, the curve's points before and after the trade would overlap."""


def render_quote(path: PathQuote, route: Route, fee: TradeFee, curve: Html) -> Iterator[Html]:
    """Yield the heading and the key figures of a trade on one exchange."""
    [hop] = path.hops
    token_in, token_out = path.denominations.select_for_display(path.names).get_pair(*path.names)
    note = card.prose("Nothing is sent until `wallet.swap(quote)`.")
    yield card.heading("Quote", card.badge(abbreviate_id(hop.market.name)), note=note)
    yield render_trade([(-route.amount_in, token_in), (route.amount_out, token_out)])
    scale = hop.market.price_scale
    base_name = abbreviate_id(scale.base.name)
    facts = []
    base_units, quote_units = reversed(route.amounts) if hop.side else route.amounts
    if base_units:
        rate = Fraction(quote_units * scale.base.scale, base_units * scale.quote.scale)
        unit = f"{_name_unit(scale.quote, 'sats')} per {_name_unit(scale.base, 'sat')}"
        facts.append(card.figure("Rate", format_decimal_figure(rate), unit))
    facts += [
        render_price_impact(route.price_impact),
        _render_fee(fee, token_in, token_out),
        card.figure("Minimum received", render_amount(route.min_out, token_out)),
    ]
    if (ratio := compute_price_ratio(path)) is not None:
        change = (ratio if hop.side else 1 / ratio) - 1
        facts.append(card.figure(f"{base_name} price after", f"{100 * change:+,.2f} %"))
    yield card.figures(*facts, kind="facts", chart=curve)


def compute_price_ratio(path: PathQuote) -> float | None:
    """Return the factor by which a trade moves the price of what it buys, if that is known."""
    [hop] = path.hops
    [fill] = path.fills
    next_market = fill.run.then()
    if hop.market.declared_price and next_market.declared_price:
        ratio = next_market.declared_price / hop.market.declared_price
        return ratio if hop.side else 1 / ratio
    before = hop.market.compute_rate(hop.side)
    after = next_market.compute_rate(hop.side)
    # `then` does not move the apps that this one calls
    uses_own_reserve = fill.run.reserves[1 - hop.side] < hop.market.reserves[1 - hop.side]
    return float(before / after) if before and after and uses_own_reserve else None


def _name_unit(token: Denomination, sats: str) -> str:
    """Name the unit of a rate. "4,000 per zkBTC" would look like the price of a bitcoin."""
    return sats if token.name == "zkBTC" and not token.decimals else abbreviate_id(token.name)


def _render_fee(fee: TradeFee, token_in: Denomination, token_out: Denomination) -> Html:
    units, token = (fee.output_units, token_out) if fee.output_units else (fee.units, token_in)
    number = ("\N{ALMOST EQUAL TO} " if fee.is_estimate else "") + token.format_number(units)
    return card.figure("Swap fee", number, token.symbol, exact=fee.describe(token_in, token_out))
