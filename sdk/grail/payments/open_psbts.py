"""Remembers which apps' coins a PSBT is waiting to spend, so that a market's agents can wait."""

from __future__ import annotations

import time
from collections.abc import Callable

from grail.draft.assembled import Assembled
from grail.runtime.lru import Bounded
from grail.types import OutPoint

HOLD_SECONDS = 120
"""The time that a signer gets. It starts with the first PSBT for a coin, so repeats add none."""

MAX_COINS = 1_000


class OpenPsbts:
    """The PSBTs of one process. They reserve nothing: any other call can still spend the coin."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self.clock = clock
        self._opened_at: Bounded[OutPoint, float] = Bounded(MAX_COINS)

    def record(self, draft: Assembled) -> None:
        """Note that a transaction is about to be proved for an outside signer."""
        for spend in draft.spends:
            if spend.guarded is not None:
                self._opened_at.setdefault(spend.coin.outpoint, self.clock())

    def is_waiting_for(self, outpoint: OutPoint) -> bool:
        """Whether a recent PSBT would spend an app's unspent coin."""
        opened_at = self._opened_at.get(outpoint)
        return opened_at is not None and self.clock() - opened_at < HOLD_SECONDS
