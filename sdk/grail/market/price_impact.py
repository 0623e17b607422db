"""`PriceImpact`: how the liquidator's sales move the outside market.

The arbitrageur buys what the liquidator has sold on an exchange, and sells it outside. A token's
*depth* is the value of a sale that lowers its outside price by 2 %. The fall is permanent: it
applies to all later steps, so it reaches the oracle and can make further loans unsafe.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, NamedTuple

from grail.comparison.options import validate_number_option
from grail.comparison.plots import DEPTH_RANGE
from grail.errors import InvalidInput
from grail.market.valuation import Holdings, Prices, Valuation
from grail.simulation.engine.world import World

MAX_LOG_RETURN = math.log(1_000)
"""Sales change a price at most a thousandfold, so that an oracle can still sign it."""

MIN_DEPTH = 1e-9
MAX_DEPTH = 10**18


class PriceImpact(NamedTuple):
    """What all sales so far add to the logarithm of each token's price, in a valuation's order."""

    log_returns: tuple[float, ...]

    def move_prices(self, prices: Prices) -> Prices:
        """Return the prices of a path after the sales."""
        if not any(self.log_returns):
            return prices
        moves = zip(prices, self.log_returns, strict=True)
        return tuple(price * math.exp(log_return) for price, log_return in moves)

    def add_sale(
        self, sold: Holdings, depths: Mapping[int, float], valuation: Valuation
    ) -> PriceImpact:
        """Return the impact after one more sale. A purchase has negative units."""
        log_returns = list(self.log_returns)
        for token, depth in depths.items():
            index = valuation.tokens.index(token)
            value = valuation.value_holdings({token: sold.get(token, 0)})
            total = log_returns[index] + math.log1p(-DEPTH_RANGE) * value / depth
            log_returns[index] = min(max(total, -MAX_LOG_RETURN), MAX_LOG_RETURN)
        return PriceImpact(tuple(log_returns))


def read_depths(
    world: World, valuation: Valuation, depth: float | Mapping[Any, float] | None
) -> dict[int, float]:
    """Return the depth of each token whose price sales move. Raises `InvalidInput`."""
    path_tokens = valuation.tokens[:-1]
    if depth is None:
        return {}
    if not isinstance(depth, Mapping):
        return dict.fromkeys(path_tokens, _validate_depth(depth))

    depths = {world.token(token): _validate_depth(number) for token, number in depth.items()}
    for token in depths:
        if token not in path_tokens:
            raise InvalidInput(
                f"depth: got {world.format_token(token)}, expected only tokens with a path",
                hint=f"choose from: {', '.join(map(world.format_token, path_tokens))}",
            )
    return depths


def _validate_depth(depth: object) -> float:
    return validate_number_option("depth", depth, MIN_DEPTH, MAX_DEPTH)
