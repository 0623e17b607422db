"""Reads what apps say that they owe to each holder, in metrics with `claim=True`."""

from __future__ import annotations

import math
from collections import ChainMap
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from grail.client.metrics.moments import Moment
from grail.client.metrics.specs import MetricSpec, Subject
from grail.client.prices.declarations import Pair
from grail.contract.execution.plain.coins import Coin
from grail.display.amounts import PRICE_DECIMALS
from grail.market.valuation import Valuation
from grail.simulation.engine.world import AppState, World
from grail.simulation.reading.metrics import SimulatedSource


class DeclaredClaim(NamedTuple):
    """Units that an app owes to an owner, negative for a debt; or why they are unknown."""

    owner: int
    token: int
    units: float
    problem: str = ""


def list_claim_specs(state: AppState) -> Sequence[MetricSpec]:
    """Return an app's metrics that are claims."""
    return state.app.metric_program.read_claims(state.app.outline)


def takes_shares(spec: MetricSpec) -> bool:
    """Whether a claim says what an app's shares are worth."""
    return Subject.SHARES in spec.roles.values()


def iter_declared_claims(
    world: World, state: AppState, valuation: Valuation, shares: Mapping[int, int]
) -> Iterator[DeclaredClaim]:
    """Yield the claims on an app. They see the market's price, and not that of a late oracle.

    `shares` has each owner's units of the app's own token, as far as they count as claims.
    """
    if not (specs := list_claim_specs(state)):
        return
    source = SimulatedSource(world, state)
    moment = source.read_now()
    standing_prices: Any = moment.prices
    moment.prices = ChainMap(_convert_market_price(source, valuation), standing_prices)
    owners = dict.fromkeys((*world.balances, *(other.app.owner for other in world.apps.values())))
    del owners[state.app.owner]
    moment.shares = dict.fromkeys(owners, 0) | dict(shares)
    coins = source.list_coins()
    for spec in specs:
        for coin in [coin for coin in coins if coin.kind == spec.kind] if spec.kind else [None]:
            if coin is None:
                claimants = list(owners if Subject.OWNER in spec.roles.values() else shares)
            elif takes_shares(spec):
                claimants = list(shares)
            elif spec.takes_wallet:
                claimants = [number for number in dict.fromkeys(coin.fields) if number in owners]
            else:
                claimants = [source.evaluator.find_owner(coin) or 0]
            for owner in filter(None, claimants):
                yield from _compute_claims(source, spec, moment, coin, owner)


def _compute_claims(
    source: SimulatedSource, spec: MetricSpec, moment: Moment, coin: Coin | None, owner: int
) -> Iterator[DeclaredClaim]:
    for token, value in source.evaluator.iter_amounts(spec, moment, coin, owner):
        units = value.value
        if isinstance(units, bool | str | None) or not math.isfinite(units):
            problem = value.problem or f"{spec.name} returned {units!r}, expected an amount"
            yield DeclaredClaim(owner, token, 0, problem.partition("\n")[0])
        elif units:
            yield DeclaredClaim(owner, token, units)


def _convert_market_price(source: SimulatedSource, valuation: Valuation) -> dict[Pair, int]:
    """Return the market's price as it is stored, for each of an app's pairs of those tokens."""
    feed = source.reader.prices
    prices: Mapping[tuple[int, ...], float] = {
        valuation.tokens: valuation.price,
        valuation.tokens[::-1]: 1 / valuation.price,
    }
    return {
        pair: round(price * 10**PRICE_DECIMALS)
        for pair in feed.list_pairs()
        if (price := prices.get(tuple(feed.get_token(field).fe for field in pair)))
    }
