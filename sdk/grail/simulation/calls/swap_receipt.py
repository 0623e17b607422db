"""The receipt of a simulated swap. Pickles name this module."""

from __future__ import annotations

from functools import cached_property
from typing import Any

from grail.client.exchanges.market import (
    Quotes,
)
from grail.client.exchanges.trade_fees import TradeFee, report_trade_fee
from grail.client.together.receipts import SwapReceipt
from grail.simulation.calls.together import SimulatedSum


class SimulatedSwap(SimulatedSum, SwapReceipt):
    """The receipt of a simulated swap. `market` is its only exchange, as the swap found it."""

    market: Quotes | None = None

    @property
    def pool_fee(self) -> int:
        """The part of the payment that is the exchange's fee; 0 for several exchanges."""
        if self.market is None:
            return int(vars(self).get("pool_fee", 0))  # as `dataclasses.replace` has given it
        return self._get_trade_fee().units

    @cached_property
    def _trade_fee(self) -> TradeFee | None:
        if self.market is None:
            return None
        side = self.market.names.index(self.names[0])
        return report_trade_fee(self.market, side, self.amount_in, self.amount_out)

    def _get_trade_fee(self) -> TradeFee:
        return self._trade_fee or TradeFee(self.pool_fee)

    def __getstate__(self) -> dict[str, Any]:
        """Keep the fee, because a pickled market lacks the class."""
        return {**super().__getstate__(), "_trade_fee": self._trade_fee}
