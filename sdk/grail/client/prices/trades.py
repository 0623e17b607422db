"""The signed prices that an exchange's trades take."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from grail.client.prices.declarations import EXAMPLE
from grail.client.prices.feed import PriceFeed
from grail.contract.compiled.description_checks.sales import Sale
from grail.errors import GrailError, InvalidInput

SignedPrices = Mapping[str, Mapping[str, int]]
"""The parts of each signed price, by the name of its parameter."""


@dataclass(frozen=True)
class TradePrices:
    """An exchange's standing prices at one moment, signed for each action that trades.

    A quote and its swap use the same object, so a later `set_price` cannot come between them.
    `problems` has the message and the hint for each action whose prices are not available.
    """

    signed: Mapping[str, SignedPrices] = field(default_factory=dict)
    problems: Mapping[str, tuple[str, str]] = field(default_factory=dict)

    @classmethod
    def from_feed(cls, feed: PriceFeed, pairs: Iterable[tuple[Sale, Sale]]) -> TradePrices:
        """Sign the prices that stand in a feed."""
        signed = {}
        problems = {}
        sales = {sale.method.name: sale for pair in pairs for sale in pair if sale.prices}
        for action, sale in sales.items():
            try:
                signed[action] = _sign_prices(feed, sale)
            except GrailError as error:
                problems[action] = str(error.args[0]), error.hint
        return cls(signed, problems)

    def get(self, sale: Sale) -> SignedPrices:
        """Return the prices of a trade. Raises `InvalidInput` if one is not available."""
        if problem := self.problems.get(sale.method.name):
            raise InvalidInput(problem[0], hint=problem[1])
        return self.signed.get(sale.method.name, {})

    def describe_problem(self) -> str:
        """Return why a trade has no price, with the hint; or "" if all have theirs."""
        return "; ".join(filter(None, next(iter(self.problems.values()), ())))

    @property
    def key(self) -> tuple[int, ...]:
        """A value for caches, which differs whenever a price does."""
        prices = (price for by_name in self.signed.values() for price in by_name.values())
        return tuple(number for price in prices for number in price.values())


NO_TRADE_PRICES = TradePrices()


def takes_prices(pairs: Iterable[tuple[Sale, Sale]]) -> bool:
    """Whether any of an exchange's trades takes a signed price."""
    return any(sale.prices for pair in pairs for sale in pair)


def _sign_prices(feed: PriceFeed, sale: Sale) -> SignedPrices:
    action = sale.method.name
    for name in sale.prices:
        if feed.find_pair(f"{action}.{name}") is None:
            raise InvalidInput(
                f"{action}: {name} is not declared with PriceOf, so it has no standing price",
                hint=f"write {EXAMPLE}, which keeps the app's id, and open the app with that "
                "class; or call the action with wallet.use, and pass a signed price",
            )
    prices = feed.sign_again(sale.method, sale.prices)
    return {name: dict(price) for name, price in prices.items()}
