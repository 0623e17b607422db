"""The small chart beside the first metric of a notebook's card."""

from __future__ import annotations

import math
from collections.abc import Sequence
from fractions import Fraction

from grail.client.metrics.moments import Moment
from grail.client.metrics.values import MetricValue
from grail.display.small_chart import render_small_history
from grail.markup import Html

MAX_CHART_STEPS = 40

Steps = Sequence[tuple[Moment, Sequence[MetricValue]]]
"""The result of `MetricSource.list_history`."""


def render_chart(steps: Steps, metric: MetricValue) -> Html:
    """Chart a metric since its last gap. The result is empty if it has not changed since then."""
    numbers: list[Fraction] = []
    since = 0
    for moment, values in reversed(steps):
        value = next((value for value in values if value.key == metric.key), None)
        if value is None or value.number is None or not math.isfinite(value.number):
            break
        # As it is shown, so that a change in the ninth digit does not fill the chart.
        numbers.append(Fraction(value.digits.replace(",", "")))
        since = moment.height
    start = f"{metric.label} since block {since:,}"
    return render_small_history(metric.label, numbers[::-1], start, "now")
