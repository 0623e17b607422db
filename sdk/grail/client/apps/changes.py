"""What one action does to its app's coins. Results and limits of every network read this."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from grail.client.app_coins import CoinView, CoinViews, Positions, serial_of
from grail.draft.app_call import Called, Planned
from grail.wallet.named_values import Gets


@dataclass(frozen=True)
class CoinChanges:
    """An app's guarded coins around an action, each list with the pool first.

    `before` is empty if the action deploys the app.
    """

    before: Sequence[CoinView]
    after: Sequence[CoinView]

    @classmethod
    def of(cls, call: Planned | Called, views: CoinViews) -> CoinChanges:
        """Return the changes of a call that is planned on a chain."""
        taken = () if call.app.pool is None else (call.app.pool, *call.asked.coins)
        return cls([*map(views.of, taken)], views.after(call.outcome))

    @property
    def gains(self) -> Gets:
        """How the pool's holdings change, by token."""
        has = self.after[0].holds
        more = difference(self.before[0].holds if self.before else {}, has)
        return Gets({t: n for t, n in sorted(more.items()) if n}, getattr(has, "_labels", None))

    @property
    def ended(self) -> Positions:
        """The guarded coins that the action closes."""
        staying = {*map(serial_of, self.after)}
        return Positions(coin for coin in self.before[1:] if serial_of(coin) not in staying)


def difference(had: Mapping[str, int], has: Mapping[str, int]) -> dict[str, int]:
    """Return by how much each token's amount has grown."""
    return {token: has.get(token, 0) - had.get(token, 0) for token in {**had, **has}}
