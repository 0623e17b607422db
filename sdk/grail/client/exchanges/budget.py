"""Limits the work that untrusted exchanges cause. Anybody can deploy one with a huge circuit.

Work is counted as in `grail.contract.circuits.work`: a processor does about 10^9 in a second.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace

from grail.client.exchanges.market import Quotes, Run
from grail.contract.circuits.work import Allowance, OverBudget, charge_runs_to
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract

WORK_PER_EXCHANGE = 400_000_000
"""The work that one stranger's exchange gets, unless it has shown a better price."""

WORK_PER_SEARCH = 8_000_000_000
"""The work that all of them get in one search; and again for measuring the chosen path."""


class SearchBudget:
    """The work that is left for the untrusted exchanges in one search. Others have no limit.

    `exhausted` has the exchanges that were stopped.
    """

    def __init__(self, untrusted: Iterable[Contract] = ()) -> None:
        self._allowances = {contract: Allowance(WORK_PER_EXCHANGE) for contract in untrusted}
        self._search_allowance = Allowance(WORK_PER_SEARCH)
        self._measuring_allowance = Allowance(WORK_PER_SEARCH)
        self.exhausted = set[Contract]()

    def is_limited(self, market: Quotes) -> bool:
        """Whether an exchange is untrusted, so that its work is limited."""
        return market.contract in self._allowances

    @contextmanager
    def charge_exchange(self, market: Quotes) -> Iterator[None]:
        """Charge the `with` block to an exchange. Raises `InvalidInput` if over budget."""
        allowance = self._allowances.get(market.contract)
        try:
            with charge_runs_to(allowance, self._search_allowance) if allowance else nullcontext():
                yield
        except OverBudget:
            self.exhausted.add(market.contract)
            raise _make_over_budget_error(market) from None

    @contextmanager
    def charge_measurement(self, path: Collection[Quotes]) -> Iterator[None]:
        """As `charge_exchange`, for the prices of a path that the search has chosen."""
        limited_markets = [*filter(self.is_limited, path)]
        try:
            with charge_runs_to(self._measuring_allowance) if limited_markets else nullcontext():
                yield
        except OverBudget:
            self.exhausted.update(market.contract for market in limited_markets)
            raise _make_over_budget_error(limited_markets[0]) from None

    def grant_work(self, exchanges: Iterable[Contract], work: int | None = None) -> None:
        """Give these exchanges more work: by default, all that is left for the search."""
        for contract in exchanges:
            self._allowances[contract].left += work or WORK_PER_SEARCH

    def limit_market(self, market: Quotes) -> Quotes:
        """Return a market that rejects every trade once its work is used up."""

        def run_within_budget(side: int, units: int) -> Run:
            with self.charge_exchange(market):
                return market.run(side, units)

        return replace(market, run=run_within_budget) if self.is_limited(market) else market


def _make_over_budget_error(market: Quotes) -> InvalidInput:
    return InvalidInput(
        f"{market.name} takes too long to run for an app without a name on this machine",
        hint="to use it anyway, give it a name, or list it in among=",
    )
