"""The small chart beside the first metric of a notebook's card."""

from __future__ import annotations

from collections.abc import Sequence
from fractions import Fraction

from grail.client.metrics.steps import Step
from grail.client.metrics.values import MetricValue
from grail.display.small_chart import render_small_history
from grail.markup import Html

MAX_CHART_STEPS = 40

Steps = Sequence[Step]
"""A history's steps, the oldest first."""


def render_chart(steps: Steps, metric: MetricValue) -> Html:
    """Chart a metric since its last gap. The result is empty if it has not changed since then."""
    numbers: list[Fraction] = []
    since = 0
    for step in reversed(steps):
        value = step.get(metric.key)
        if value is None or not value.is_chartable:
            break
        # As it is shown, so that a change in the ninth digit does not fill the chart.
        numbers.append(Fraction(value.digits.replace(",", "")))
        since = step.moment.block
    start = f"{metric.label} since block {since:,}"
    return render_small_history(metric.label, numbers[::-1], start, "now")
