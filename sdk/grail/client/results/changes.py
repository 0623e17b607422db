"""What one action does to its app's coins. Results and limits of every network read this."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from grail.client.app_coins import (
    INTERNAL_FIELDS,
    CoinView,
    CoinViews,
    Positions,
    format_field_value,
    get_displayed_fields,
    get_kind_and_serial,
    iter_changed_items,
)
from grail.client.maps.views import FieldChanges
from grail.draft.app_call import Called, Planned
from grail.wallet.named_values import Gets


@dataclass(frozen=True)
class CoinChanges:
    """An app's guarded coins before and after an action, each list with the main UTXO first.

    `before` is empty if the action deploys the app.
    """

    before: Sequence[CoinView]
    after: Sequence[CoinView]

    @property
    def main_utxo_before(self) -> CoinView:
        """The main UTXO that the call spends. A deploy has none."""
        return self.before[0]

    @property
    def main_utxo_after(self) -> CoinView:
        """The main UTXO that the call leaves."""
        return self.after[0]

    @classmethod
    def from_call(cls, call: Planned | Called, views: CoinViews) -> CoinChanges:
        """Return the changes of a call that is planned on a chain."""
        spent = () if call.app.pool is None else (call.app.pool, *call.asked.coins)
        return cls([*map(views.decode_coin, spent)], views.after(call.outcome))

    @property
    def gains(self) -> Gets:
        """How the main UTXO's holdings change, by token."""
        holdings = self.main_utxo_after.holds
        changes = diff_holdings(self.main_utxo_before.holds if self.before else {}, holdings)
        return Gets(
            {t: n for t, n in sorted(changes.items()) if n}, getattr(holdings, "_labels", None)
        )

    def format_fields(self) -> FieldChanges:
        """Describe the changes to the app's own fields, and to the coins that existed before."""
        remaining = {get_kind_and_serial(coin): coin for coin in self.after}
        rows = []
        for before in self.before:
            kind, serial = get_kind_and_serial(before)
            after = remaining.get((kind, serial))
            if after is None:
                rows.append((f"{before.what} {serial}", "is closed"))
                continue
            prefix = f"{before.what} {serial}: " if kind else ""
            old_fields = get_displayed_fields(before)
            for name, value in get_displayed_fields(after).items():
                if not kind and name in INTERNAL_FIELDS:
                    continue
                for path, old, new in iter_changed_items(name, old_fields[name], value):
                    text = f"{_format_change(old)} -> {_format_change(new)}"
                    rows.append((prefix + path, text))
        return tuple(rows)

    @property
    def closed_coins(self) -> Positions:
        """The guarded coins that the action closes."""
        remaining_serials = {*map(get_kind_and_serial, self.after)}
        return Positions(
            coin for coin in self.before[1:] if get_kind_and_serial(coin) not in remaining_serials
        )


def _format_change(value: object) -> str:
    """Format an old or a new value. A string has quotes, so that an empty one can be seen."""
    return repr(value) if type(value) is str else format_field_value(value)


def diff_holdings(before: Mapping[str, int], after: Mapping[str, int]) -> dict[str, int]:
    """Return by how much each token's amount has grown."""
    return {token: after.get(token, 0) - before.get(token, 0) for token in {**before, **after}}
