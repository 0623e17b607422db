"""The lowest and the highest value of a metric, as far as its history knows them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from grail.client.metrics.values import DASH, MetricValue

UNKNOWN = "unknown"


class Extremes(NamedTuple):
    """Two texts that hold from the step `start` on. `problems` says why they are not exact."""

    lowest: str
    highest: str
    start: int = 0
    problems: Sequence[str] = ()


def find_extremes(values: Sequence[MetricValue | None]) -> Extremes:
    """Summarize a metric's value at each step, which is None where the step lacks its coin."""
    problems = [*dict.fromkeys(value.problem for value in values if value and value.problem)]
    known = {i: value for i, value in enumerate(values) if value and value.number is not None}
    if not known:
        return Extremes(DASH, DASH, problems=problems)
    start = min(known)
    if start == len(values) - 1 > 0:  # the present value says nothing about the past
        return Extremes(UNKNOWN, UNKNOWN, problems=problems)
    lowest = min(known.values(), key=lambda value: value.number or 0)
    highest = max(known.values(), key=lambda value: value.number or 0)
    if any(value and value.problem for value in values[start:]):
        return Extremes(f"at most {lowest.text}", f"at least {highest.text}", start, problems)
    return Extremes(lowest.flagged_text, highest.flagged_text, start)
