"""Sums all ranges of a pool, for its chart of liquidity by price."""

from __future__ import annotations

from typing import Any

from grail.client.liquidity.arguments import read_range
from grail.client.liquidity.provider import Provider
from grail.client.liquidity.results import LiquidityPosition
from grail.client.liquidity.steps import Steps
from grail.display.liquidity_chart import LiquidityChart, sum_ranges
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input


def build_liquidity_chart(
    provider: Provider, prices: Any = None, position: Any = None
) -> Steps[LiquidityChart]:
    """Return the chart. It marks `prices`, or anybody's `position`. Raises `InvalidInput`."""
    name = provider.market.name
    if not provider.has_ranges:
        raise InvalidInput(
            f"{name} has shares, whose liquidity is the same at all prices",
            hint="display the pool, whose card has its curve",
        )
    if prices is not None and position is not None:
        raise InvalidInput("got position= and prices=, expected one of them", hint="omit one")
    direction = provider.direction
    chosen_bounds = None
    if prices is not None:
        chosen_bounds, direction = read_range(provider, prices)
    if isinstance(position, LiquidityPosition):
        if position.pool != provider.market.contract:
            raise InvalidInput(f"this position is in another pool, not in {name}", hint="omit it")
        position = position.id
    ranges = []
    for stake in provider.list_stakes(of_all=True):
        yield
        ranges.append((direction.convert_range(provider.to_rates(stake.bounds)), stake.size))
        if stake.id == position:
            chosen_bounds = stake.bounds
    if position is not None and chosen_bounds is None:
        raise InvalidInput(
            f"{name} has no open position {format_input(position)}",
            hint="pass one of wallet.liquidity(pool), or its id",
        )
    assert provider.price is not None
    return LiquidityChart(
        pool=name,
        unit=direction.unit,
        flipped_unit=direction.flip().unit,
        price=direction.convert(provider.price),
        bands=sum_ranges(ranges),
        chosen=direction.convert_range(provider.to_rates(chosen_bounds)) if chosen_bounds else None,
    )
