"""`NeutralChanges`: what has changed holdings during a market, and is neither gain nor loss.

Most such changes are *flows* of known units, as in a transfer or a mint. After `sim.set`, a
transfer of shares, or a pause between two runs, any claim may be worth something else. Such a
change is a *revaluation*: the difference between two inventories. It runs each claim's metric
twice, so it waits until somebody reads a wallet's result.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from grail.market.declared_claims import ClaimCache
from grail.market.holdings import Holder, HoldingsReading, Inventory
from grail.market.valuation import Holdings, add_holdings
from grail.simulation.engine.changes import BalanceChange, Effect
from grail.simulation.engine.world import SATS_NUMBER

MAX_WAITING = 50
"""So many revaluations may wait. Each keeps two copies of the simulation, and a sample only one."""


class NeutralTotals(NamedTuple):
    """The units that each holder has got, and the problem of each claim that had no value."""

    units: Mapping[Holder, Holdings]
    failed_claims: Mapping[tuple[Holder, bytes], str]


class Revaluation:
    """The difference between two inventories. `fees` has the sats by wallet that stay a loss."""

    def __init__(self, before: Inventory, after: Inventory, fees: Mapping[Holder, int]) -> None:
        self._state: tuple[Inventory, Inventory] | NeutralTotals = before, after
        self._fees = fees

    def compute_difference(self, claim_cache: ClaimCache) -> NeutralTotals:
        """Return the difference. The first call values both inventories, and releases them."""
        if not isinstance(self._state, NeutralTotals):
            first, second = self._state
            before = first.read_holdings(claim_cache)
            after = second.read_holdings(claim_cache)
            self._state = self._subtract(before, after)
        return self._state

    def _subtract(self, before: HoldingsReading, after: HoldingsReading) -> NeutralTotals:
        differences = {}
        for holder in {**before.holdings, **after.holdings}:
            old = before.holdings.get(holder, {})
            if holder in self._fees:
                old = add_holdings(old, {SATS_NUMBER: -self._fees[holder]})
            new = after.holdings.get(holder, {})
            if old != new:
                differences[holder] = add_holdings(new, old, -1)
        return NeutralTotals(differences, {**before.failed_claims, **after.failed_claims})


_Part = NeutralTotals | Revaluation


class NeutralChanges:
    """The changes in their order: sums of flows and revaluations in turns, then recent flows."""

    def __init__(self, earlier: Sequence[_Part] = ()) -> None:
        self._earlier = earlier
        self._flows = dict[Holder, Holdings]()

    def copy(self) -> NeutralChanges:
        """Return an object that later flows do not change."""
        clone = NeutralChanges(self._earlier)
        clone._flows = dict(self._flows)
        return clone

    def prepare_flows(self, flows: Iterable[BalanceChange]) -> Effect:
        """Return the effect that records these flows."""
        totals = dict[Holder, Holdings]()
        for owner, token, units in flows:
            total = totals.get(owner) or self._flows.get(owner, {})
            totals[owner] = add_holdings(total, {token: units})
        return self._flows.update, (totals,)

    def with_revaluation(self, revaluation: Revaluation) -> NeutralChanges:
        """Return these changes and one more. If too many wait, the oldest one is computed."""
        parts = [*self._list_parts(), revaluation]
        if len(parts) > 2 * MAX_WAITING:
            # These are the first sum, the oldest revaluation, and the flows after it.
            parts[:3] = [_sum_parts(parts[:3], ClaimCache())]
        return NeutralChanges(parts)

    def compute_totals(self, claim_cache: ClaimCache) -> NeutralTotals:
        """Return the sum of all changes. This runs the claims' metrics."""
        return _sum_parts(self._list_parts(), claim_cache)

    def _list_parts(self) -> list[_Part]:
        return [*self._earlier, NeutralTotals(dict(self._flows), {})]


def _sum_parts(parts: Iterable[_Part], claim_cache: ClaimCache) -> NeutralTotals:
    units = dict[Holder, Holdings]()
    failed_claims = dict[tuple[Holder, bytes], str]()
    for part in parts:
        totals = part.compute_difference(claim_cache) if isinstance(part, Revaluation) else part
        for holder, change in totals.units.items():
            units[holder] = add_holdings(units[holder], change) if holder in units else change
        failed_claims.update(totals.failed_claims)
    return NeutralTotals(units, failed_claims)
