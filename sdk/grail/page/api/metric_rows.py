"""Formats how an action changes metrics, for the narrow column of previews and receipts."""

from __future__ import annotations

from itertools import groupby

from grail.client.metrics.changes import list_metric_changes


def format_metric_changes(result: object) -> list[tuple[str, str]]:
    """Return rows such as ("health factor", "1.68 → 1.47"), each coin's below its name."""
    rows = []
    for coin, changes in groupby(list_metric_changes(result), lambda change: change.after.coin):
        if coin:
            rows.append(("changes to", coin))
        rows += [(change.after.label, change.text) for change in changes]
    return rows
