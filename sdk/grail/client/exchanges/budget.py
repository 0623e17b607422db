"""Limits the work that strangers' exchanges cause. Anybody can deploy one with a huge circuit.

Work is counted as in `grail.contract.circuits.work`: a processor does about 10^9 in a second.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace

from grail.client.exchanges.market import Market, Run
from grail.contract.circuits.work import Allowance, OverBudget, paid_by
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract

EACH = 400_000_000
"""The work that one stranger's exchange gets, unless it has shown a better price."""

ALL = 8_000_000_000
"""The work that all of them get in one search; and again for measuring the chosen path."""


class Budget:
    """The work that is left for the `strangers` in one search. Other exchanges have no limit.

    `exhausted` has the exchanges that were stopped.
    """

    def __init__(self, strangers: Iterable[Contract] = ()) -> None:
        self._own = {each: Allowance(EACH) for each in strangers}
        self._all, self._measuring = Allowance(ALL), Allowance(ALL)
        self.exhausted = set[Contract]()

    def limits(self, market: Market) -> bool:
        """Whether an exchange is a stranger's."""
        return market.contract in self._own

    @contextmanager
    def trying(self, market: Market) -> Iterator[None]:
        """Charge the block's runs to an exchange. Raises `InvalidInput` if its work is used up."""
        own = self._own.get(market.contract)
        try:
            with paid_by(own, self._all) if own else nullcontext():
                yield
        except OverBudget:
            self.exhausted.add(market.contract)
            raise _too_costly(market) from None

    @contextmanager
    def measuring(self, path: Collection[Market]) -> Iterator[None]:
        """As `trying`, for the prices of a path that the search has chosen."""
        limited = [*filter(self.limits, path)]
        try:
            with paid_by(self._measuring) if limited else nullcontext():
                yield
        except OverBudget:
            self.exhausted.update(each.contract for each in limited)
            raise _too_costly(limited[0]) from None

    def extend(self, exchanges: Iterable[Contract], work: int | None = None) -> None:
        """Give these exchanges more work: by default, all that is left for the search."""
        for each in exchanges:
            self._own[each].left += work or ALL

    def limited(self, market: Market) -> Market:
        """Return a market that refuses every trade once its work is used up."""

        def run(side: int, units: int) -> Run:
            with self.trying(market):
                return market.run(side, units)

        return replace(market, run=run) if self.limits(market) else market


def _too_costly(market: Market) -> InvalidInput:
    return InvalidInput(
        f"{market.name} takes too long to run for an app without a name on this machine",
        hint="to use it anyway, give it a name, or list it in among=",
    )
