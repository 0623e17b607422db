"""`OracleFeed`: sets a market's price as the standing price of the apps that take it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from decimal import Decimal
from typing import Any, Protocol

from grail.display.amounts import Denomination
from grail.errors import InvalidInput
from grail.user_input.amount_parser import make_price_scale
from grail.wallet.names import Labels


class OracleWallet(Protocol):
    """A wallet of any network."""

    @property
    def name(self) -> str:
        """The wallet's name."""

    def set_price(self, app: Any, *prices: str) -> None:
        """Set standing prices of an app whose oracle is this wallet."""


class OracleFeed:
    """`pair` has the priced token and the quote token. Prices are in units per unit."""

    def __init__(
        self, wallet: OracleWallet, labels: Labels, pair: tuple[Denomination, Denomination]
    ) -> None:
        self._wallet = wallet
        self._scales = make_price_scale(labels, *pair), make_price_scale(labels, *pair[::-1])
        self._subscribers = list[tuple[object, bool]]()

    def connect(self, apps: Iterable[object], price: float) -> None:
        """Find the apps that take this pair's price, in either direction, and set it in them.

        Raises `InvalidInput` if there is none.
        """
        subscribers = []
        for app in apps:
            for is_inverse in (False, True):
                with suppress(InvalidInput):  # another oracle, or another pair
                    self._wallet.set_price(app, self._format_price(price, is_inverse=is_inverse))
                    subscribers.append((app, is_inverse))
        if not subscribers:
            raise InvalidInput(
                f"oracle: no app takes a price in {self._scales[0].symbol} "
                f"from {self._wallet.name}",
                hint="deploy an app with that wallet as its OracleKey, and declare its price with "
                "PriceOf; or omit oracle=",
            )
        self._subscribers = subscribers

    def publish(self, price: float) -> None:
        """Set the price in all connected apps."""
        for app, is_inverse in self._subscribers:
            self._wallet.set_price(app, self._format_price(price, is_inverse=is_inverse))

    def _format_price(self, price: float, *, is_inverse: bool) -> str:
        scale = self._scales[is_inverse]
        number = scale.convert(1 / price if is_inverse else price)
        return f"{Decimal(f'{number:.12g}'):f} {scale.symbol}"
