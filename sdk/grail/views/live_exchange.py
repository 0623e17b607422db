"""The members that the handle of an exchange has: `quote`, `price_of` and `reserves`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from grail.calls.missing_arguments import explain_missing_arguments
from grail.views.pools import PoolView, Quote
from grail.wallet.named_values import Gets
from grail.wallet.names import Token


@dataclass(frozen=True)
class LiveExchange:
    """Takes a new snapshot for each read, so that even a kept method is never outdated."""

    take_snapshot: Callable[[], PoolView]

    @explain_missing_arguments
    def quote(
        self, give: Token, amount: int | str | None = None, *, buy: int | str | None = None
    ) -> Quote:
        """What `amount` of the token `give` would buy now, or how much of it `buy` would cost.

        Nothing is sent until `wallet.swap(quote)`. Raises `InvalidInput` if the app refuses.

        Example:
            pool.quote("TOK", 5_000)
        """
        return self.take_snapshot().quote(give, amount, buy=buy)

    def price_of(self, token: Token) -> float | None:
        """The current price of one whole `token` in whole tokens of the other; None if none trade.

        It leaves out the fee. zkBTC counts in BTC, and may be called "BTC".

        Example:
            pool.price_of("TOK")
        """
        return self.take_snapshot().price_of(token)

    @property
    def reserves(self) -> Gets:
        """The current reserves in the smallest units. The key is a token or its name."""
        snapshot = self.take_snapshot()
        units: dict[str, int] = {}
        for market in snapshot._market.list_pair_markets():  # noqa: SLF001 -- it may have further tokens
            units.update(zip(market.names, market.provider_reserves, strict=True))
        return Gets(units, snapshot.tokens)
