"""What a further pool's fee counts for in the choice of a path."""

from __future__ import annotations

from collections.abc import Sequence

from grail.client.exchanges.budget import Budget
from grail.client.exchanges.market import Market
from grail.client.exchanges.paths import best_path, quote_path, worth
from grail.protocol.charms.app import App


def toll_of(
    markets: Sequence[Market],
    zkbtc: App,
    ends: tuple[App, App],
    size: tuple[int, bool],
    sats: int,
    *,
    budget: Budget | None = None,
) -> int:
    """The `toll` of `best_path` for a fee of `sats`: the units that they buy as zkBTC.

    A stranger's exchange can set this price, to make the short path through his other exchange win
    at any loss. So the toll is at most the fee's part of the swap's own zkBTC, or else a hundredth.
    """
    units, buying = size
    token = ends[not buying]
    toll = worth(markets, zkbtc, token, sats, budget)
    if token == zkbtc or not toll:
        return toll
    if (hops := best_path(markets, *ends, units, buying=buying, budget=budget)) is None:
        return 0
    best = quote_path(hops, units, buying=buying)
    whole = best.paid if buying else best.taken
    return min(toll, whole * sats // units if ends[buying] == zkbtc else whole // 100)
