"""Reads what an app's view shows of its metrics."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.metrics.chain_source import ChainSource
from grail.client.metrics.changes import MetricChange
from grail.client.metrics.source import PositionRow
from grail.client.metrics.values import MetricValue
from grail.client.results.app_history import ActionKey
from grail.errors import GrailError
from grail.wallet.payee import list_wallet_names

History = Sequence[tuple[int | None, Mapping[str, MetricValue]]]
"""Heights with their values, the oldest first. An unconfirmed action has no height."""


@dataclass
class ViewMetrics:
    """An app's metrics for one wallet. Each one runs when it is rendered.

    - `has_declared`: whether the app has a `@metric` that can run here.
    - `changes`: the first metric that each action has changed.
    - `notes`: why metrics are missing.
    """

    has_declared: bool = False
    values: Sequence[MetricValue] = ()
    positions: Sequence[PositionRow] = ()
    history: History = ()
    changes: Mapping[ActionKey, MetricChange] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)

    @property
    def personal(self) -> list[MetricValue]:
        """The wallet's position."""
        return [value for value in self.values if value.is_personal]

    @property
    def shared(self) -> list[MetricValue]:
        """The values of the app and of its tokens, without prices."""
        return [v for v in self.values if not (v.is_personal or v.coin or v.is_price)]


def read_view_metrics(
    app: AsyncDeployedApp, wallet: str, actions: Collection[ActionKey], max_steps: int
) -> ViewMetrics:
    """Read an app at the last refresh. An error becomes a note, so that its forms still work."""
    metrics = ViewMetrics()
    try:
        source = ChainSource(app, cached=True)
        if source.missing:
            metrics.notes.append(_explain_missing(app.description.name, source.missing))
        owner = app.reader.owner(wallet) if wallet in list_wallet_names(app.session.store) else 0
        metrics.values = source.list_values(owner)
        metrics.has_declared = any(not spec.is_view for spec in source.evaluator.specs.values())
        if metrics.has_declared:
            metrics.positions = source.list_positions()
            metrics.changes = _find_first_changes(source, actions)
        if metrics.has_declared or source.evaluator.pairs:
            # As in the activity's rows, an action counts in the block that confirmed it.
            confirmed_at = app.session.ledger.get_confirmation_height
            metrics.history = [
                (confirmed_at(step.moment.txid) if step.moment.txid else step.moment.block, step)
                for step in source.list_history(owner, max_steps).steps
            ]
    except GrailError as error:
        metrics.notes.append(f"Some metrics are unknown: {error}")
    return metrics


def _explain_missing(class_name: str, names: Sequence[str]) -> str:
    labels = ", ".join(names).replace("_", " ")
    return (
        f"These metrics need your own copy of the app's class: {labels}. Start the web UI with "
        f"`--class FILE:{class_name}`, or open the app with its class before `net.page()`."
    )


def _find_first_changes(
    source: ChainSource, actions: Collection[ActionKey]
) -> dict[ActionKey, MetricChange]:
    first_changes = {}
    remaining = set(actions)
    for moment, changes in source.iter_past_changes():
        if not remaining:
            break
        if moment.txid is not None and (key := (moment.txid, moment.stage)) in remaining:
            remaining.remove(key)
            if change := next((each for each in changes if not each.after.problem), None):
                first_changes[key] = change
    return first_changes
