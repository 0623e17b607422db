"""Measures what a direct call of an exchange's action loses to its own price impact, on a chain."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from grail.apps.pool.price_impact import TradeLoss
from grail.client.exchanges.market import list_trading_pairs
from grail.client.exchanges.on_chain import build_current_market
from grail.client.exchanges.paths import Hop, quote_path
from grail.errors import InvalidInput

if TYPE_CHECKING:
    from grail.client.async_app import AsyncDeployedApp


def is_declared_trade(app: AsyncDeployedApp, action: str) -> bool:
    """Whether the app's `Trades` names this action."""
    if app.description.trades is None:
        return False
    pairs = list_trading_pairs(app.description, app.name)
    return any(sale.method.name == action for sales in pairs for sale in sales)


def find_declared_trade_loss(
    app: AsyncDeployedApp, gets: Mapping[str, int], sender: bytes
) -> TradeLoss | None:
    """Return the loss of the swap that pays as much as a call, if it is above the default bound.

    `gets` is what the call gives its sender, by the token's name. So `use` and `swap` agree.
    """
    with suppress(InvalidInput):  # the exchange has no price for this trade
        for market in build_current_market(app, sender).each_pair():
            changes = [gets.get(name, 0) for name in market.names]
            if min(changes) < 0 < max(changes):
                side = int(changes[0] > 0)
                return quote_path([Hop(market, side)], -changes[side]).find_high_loss()
    return None
