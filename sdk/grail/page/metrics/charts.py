"""Charts of an app's metrics and prices."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from fractions import Fraction
from functools import partial

from grail.client.metrics.tables import group_by_coin
from grail.client.metrics.values import MetricValue
from grail.display import Html
from grail.display.chart import ChartPoint, render_history_chart
from grail.display.key_figures import abbreviate_id, format_label
from grail.page.metrics.cards import MAX_OWN_COINS, group_worst_first
from grail.page.metrics.reading import History

MAX_CHARTS = 5


def prepare_metric_charts(history: History) -> dict[str, tuple[str, Callable[[], Html]]]:
    """Return the charts of values that have changed, for `render_chart_section`."""
    if not history:
        return {}
    candidates = _rank_candidates(list(history[-1][1].values()))
    has_several_coins = sum(bool(value.coin) for value in candidates) > 1
    charts: dict[str, tuple[str, Callable[[], Html]]] = {}
    for value in candidates:
        points = _collect_points(history, value.key)
        if len({number for _, number in points}) < 2:
            continue
        coin = value.coin if has_several_coins or not value.is_personal else ""
        prefix = f"{coin} {abbreviate_id(value.token)}".strip()
        label = f"{prefix} {value.name.replace('_', ' ')}" if prefix else format_label(value.name)
        limits = {
            name: Fraction(str(limit)) * value.scale.factor
            for name, limit in (("Minimum", value.minimum), ("Maximum", value.maximum))
            if limit is not None
        }
        *past, (_, now) = points
        chart = partial(render_history_chart, label, abbreviate_id(value.unit), past, now, limits)
        charts[f"metric {value.key}"] = label, chart
        if len(charts) == MAX_CHARTS:
            break
    return charts


def _rank_candidates(values: Sequence[MetricValue]) -> list[MetricValue]:
    """Return each own coin's first metric, the prices, the app's rates, and then the others."""
    own_groups = group_worst_first([value for value in values if value.is_personal])
    public_groups = group_by_coin(value for value in values if not value.is_personal)
    shared = public_groups.pop("", [])
    tokens = [value.token for value in shared]
    shared.sort(key=lambda v: (not v.is_price, v.unit != "%", tokens.index(v.token)))
    newest_groups = [*reversed(public_groups.values())][:MAX_CHARTS]
    return [
        *(group[0] for group in own_groups[:MAX_OWN_COINS]),
        *shared,
        *(group[0] for group in newest_groups),
    ]


def _collect_points(steps: History, key: str) -> list[ChartPoint]:
    """Return the points since the last gap. A line across a gap would show invented values."""
    points = list[ChartPoint]()
    for height, values in reversed(steps):
        value = values.get(key)
        if value is None or not value.is_chartable:
            break
        # Rounded as its key figure is, so that 0.999999 does not reach a minimum of 1.
        points.append((height, Fraction(value.digits.replace(",", ""))))
    return points[::-1]
