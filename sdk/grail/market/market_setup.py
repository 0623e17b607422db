"""`MarketSetup`: the checked arguments of a market, and what they say about its pairs."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any

from grail.client.exchanges.market import Quotes
from grail.comparison.market import Traders
from grail.comparison.price_series import PriceSeries
from grail.errors import InvalidInput
from grail.market import inputs
from grail.market.valuation import TokenPair, Valuation


@dataclass(frozen=True, kw_only=True)
class MarketSetup:
    """What `Market(...)` has read.

    - `quotes`: each exchange's first quotes, by its name. `read_quotes` returns the current ones.
    - `names`: the name of each token of `valuation`, in its order.
    - `series`: the relative prices of each token but the unit of account.
    - `has_written_prices`: whether the user has passed `start=`.
    """

    apps: Mapping[str, Any]
    quotes: Mapping[str, Quotes]
    read_quotes: Callable[[], Mapping[str, Quotes]]
    names: Mapping[int, str]
    valuation: Valuation
    series: Sequence[PriceSeries]
    has_written_prices: bool
    traders: Traders | None
    is_recorded: bool
    fee_rate: int
    oracle: object
    lag: int

    @property
    def times(self) -> Sequence[datetime] | None:
        """The time of each step, which all paths share."""
        return self.series[0].times

    @cached_property
    def pairs(self) -> Mapping[str, TokenPair]:
        """The pair of each exchange."""
        pairs = {}
        for name, quotes in self.quotes.items():
            numbers = (token.fe for token in quotes.pair)
            base, quote = sorted(numbers, key=self.valuation.tokens.index)
            pairs[name] = base, quote
        return pairs

    @cached_property
    def traded_pairs(self) -> Sequence[TokenPair]:
        """The pairs that have an exchange, in the exchanges' order."""
        return list(dict.fromkeys(self.pairs.values()))

    def get_names(self, pair: TokenPair) -> tuple[str, str]:
        """Return the names of a pair's tokens."""
        return self.names[pair[0]], self.names[pair[1]]

    def get_base_side(self, exchange: str) -> int:
        """Return the side on which an exchange has the base token of its pair."""
        base, _ = self.pairs[exchange]
        return self.quotes[exchange].names.index(self.names[base])

    def check_start_prices(self, quotes: Mapping[str, Quotes]) -> None:
        """Raise `InvalidInput` unless the exchanges agree on the prices."""
        # Arbitrage leaves each exchange within its fee of the market, as after an earlier market.
        # A pair's price may follow from one exchange for each path.
        highest_fee = max((each.fee or 0 for each in quotes.values()), default=0)
        tolerance = 2 * max(highest_fee, 0) * len(self.series)

        for pair in self.traded_pairs:
            prices = {}
            if self.has_written_prices or len(self.traded_pairs) > 1:
                prices["the market"] = self.valuation.get_price(pair)
            competitors = {name: quotes[name] for name in quotes if self.pairs[name] == pair}
            prices |= inputs.read_start_prices(competitors, self.get_names(pair))
            inputs.check_start_prices(prices, self.valuation.get_scale(pair), tolerance)

    def find_start_value(self, pair: TokenPair) -> float:
        """Return the value of a pair's first exchange that is not empty, in its quote token.

        Raises `InvalidInput`.
        """
        for name, quotes in self.quotes.items():
            if self.pairs[name] != pair:
                continue
            side = self.get_base_side(name)
            base = quotes.provider_reserves[side]
            quote = quotes.provider_reserves[1 - side]
            if base or quote:
                return base * self.valuation.get_price(pair) + quote
        if self.traders is not None:
            raise InvalidInput(
                f"all exchanges of {' and '.join(self.get_names(pair))} are empty, "
                "but the traders' size is a share of one's value",
                hint="add liquidity to an exchange first",
            )
        return 0.0
