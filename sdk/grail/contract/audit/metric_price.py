"""A price without a signature: in a metric, and in the app's methods that a metric calls."""

from __future__ import annotations

from typing import NamedTuple

from grail.contract.execution.plain.brought import PlainPrice
from grail.contract.execution.price import UNIT


class MetricPrice(NamedTuple):
    """What a metric gets for a `Price`. A metric moves nothing, so it needs no signature."""

    value: int
    at: int

    def of(self, amount: int) -> int:
        """Return what an amount of the priced token is worth."""
        return amount * self.value // UNIT

    def buys(self, amount: int) -> int:
        """Return how much of the priced token an amount buys."""
        return amount * UNIT // self.value

    def require_signed(self, *_args: object, **_kwargs: object) -> None:
        """Do nothing, so that a metric can call a view method that checks its price."""


class UncheckedPrice(PlainPrice):
    """A `MetricPrice` for a method that runs as it was deployed, whatever was edited since."""

    def require_signed(self, *_args: object, **_kwargs: object) -> None:
        """Do nothing, as `MetricPrice` does."""
