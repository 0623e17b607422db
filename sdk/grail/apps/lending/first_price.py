"""Explains the first price of a bank to its deployer, before the deployment is paid.

No oracle has signed this price, and the deployer cannot correct it later. If he leaves out a digit,
the bank rejects the oracles' prices for hours, because they are too far from the first price.
"""

from __future__ import annotations

import warnings
from collections.abc import Iterable
from typing import Any, Protocol

from grail.display import format_amount, notebook
from grail.display.amounts import format_short_amount
from grail.protocol.charms.app import App
from grail.user_input.quantities import read_integer
from grail.wallet.names import Labels

UNIT = 10**8
"""A price says what this many units of collateral cost."""

FAR = 2
"""The user is warned if the first price and a pool's price differ by more than this factor."""


class PricedExchange(Protocol):
    """An exchange, with the price of its first token in its second."""

    @property
    def name(self) -> str:
        """Its name on this machine."""

    @property
    def pair(self) -> tuple[App, App]:
        """Its two tokens."""

    @property
    def price(self) -> float | None:
        """None if it trades nothing."""


def tell_first_price(
    labels: Labels,
    price: Any,
    collateral: Any,
    asset: Any,
    *,
    exchanges: Iterable[PricedExchange] = (),
    only_warn: bool = False,
) -> None:
    """Display a bank's first price in words, and compare it with exchanges of the same tokens.

    `price`, `collateral` and `asset` are unchecked user input. Raises `InvalidInput` if one of them
    is invalid.
    """
    price = read_integer(price, "units")
    tokens = [labels.resolve_token(t) for t in (collateral, asset)]
    one, other = map(labels.get_denomination, tokens)
    said = f"the bank begins at {format_amount(price, other)} for {format_amount(UNIT, one)}"
    for each in exchanges:
        if {*each.pair} != {*tokens} or not each.price:
            continue
        pool, market = each.name, round(UNIT * each.price)
        if each.pair[0] != tokens[0]:
            market = round(UNIT / each.price)
        if not market <= price * FAR <= market * FAR * FAR:
            warnings.warn(
                f"{said}, and the pool {pool} gives {format_short_amount(market, other)}: "
                "is the price mistyped? It cannot "
                "be changed later, and the bank rejects prices that are far from it",
                stacklevel=2,
            )
            return
    if not only_warn:
        notebook.show_note(
            f"{said}. If this initial price is wrong, redeploy before anyone supplies"
        )
