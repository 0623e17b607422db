"""Lets a series of transactions choose coins without listing the whole wallet for each of them."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Iterable

from grail.types import OutPoint
from grail.wallet.coins import Coin, list_plain_coins
from grail.wallet.ledger import Ledger


class Shortlist:
    """The confirmed coins without charms that a wallet had when it was last listed.

    The list is only a hint. Its coins may have been spent or reserved since, and newer coins are
    missing. So a transaction that cannot pay with `largest()` lists the wallet again.
    """

    def __init__(self) -> None:
        self._left: list[OutPoint] = []  # the largest coin is the last

    def fill(self, coins: Iterable[Coin]) -> None:
        """Replace the list by the confirmed coins without charms among `coins`."""
        self._left = [
            coin.outpoint for coin in reversed(list_plain_coins(coins)) if coin.height is not None
        ]

    def largest(self, ledger: Ledger) -> list[OutPoint]:
        """The largest listed coin that is still unspent; an empty list if there is none."""
        while self._left and ledger.get_coin(self._left[-1]) is None:
            self._left.pop()
        return self._left[-1:]
