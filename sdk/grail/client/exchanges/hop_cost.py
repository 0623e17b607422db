"""Converts the transaction fee of one more pool into tokens, for the choice of a path."""

from __future__ import annotations

from collections.abc import Sequence

from grail.client.exchanges.budget import SearchBudget
from grail.client.exchanges.market import Quotes
from grail.client.exchanges.paths import find_best_path, quote_best_output, quote_path
from grail.protocol.charms.app import App


def estimate_hop_cost(
    markets: Sequence[Quotes],
    zkbtc: App,
    token_pair: tuple[App, App],
    size: tuple[int, bool],
    sats: int,
    *,
    budget: SearchBudget | None = None,
) -> int:
    """Return what a hop's fee of `sats` costs in tokens: the units that they buy as zkBTC.

    A stranger's exchange can set this price, to make the short path through his other exchange win
    at any loss. So the toll is at most the fee's part of the swap's own zkBTC, or else a hundredth.
    """
    units, buying = size
    token = token_pair[not buying]
    hop_cost = quote_best_output(markets, zkbtc, token, sats, budget)
    if token == zkbtc or not hop_cost:
        return hop_cost
    if (hops := find_best_path(markets, *token_pair, units, buying=buying, budget=budget)) is None:
        return 0
    quote = quote_path(hops, units, buying=buying)
    swap_amount = quote.paid if buying else quote.taken
    return min(
        hop_cost, swap_amount * sats // units if token_pair[buying] == zkbtc else swap_amount // 100
    )
