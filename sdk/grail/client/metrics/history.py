"""An app's metrics over time."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Any

from grail.client.metrics.moments import Moment
from grail.client.metrics.values import DASH, MetricValue
from grail.display import Cell, Table
from grail.display.frames import columns_to_frame, list_numeric_columns, plot_columns
from grail.display.user_input import as_given
from grail.errors import InvalidInput
from grail.markup import NumberText

MAX_DEFAULT_PANELS = 6


class MetricHistory(Table):
    """The metrics after each action, after each change of a price, and now.

    Each past state has the prices of its own time. An unknown value is a gap.
    """

    def __init__(self, title: str, steps: Sequence[tuple[Moment, Sequence[MetricValue]]]) -> None:
        self._heading = title
        self._heights = [moment.height for moment, _ in steps]
        self._events = [moment.event for moment, _ in steps]
        self._steps = [
            {name_column(value.key, "height", "event"): value for value in values}
            for _, values in steps
        ]
        self._latest = {key: value for step in self._steps for key, value in step.items()}

    def __len__(self) -> int:
        return len(self._steps)

    def to_frame(self, *names: str) -> Any:
        """A pandas DataFrame of these metrics, or of all, in whole tokens and in percent."""
        columns: dict[str, list[Any]] = {"height": self._heights, "event": self._events}
        for key in select_keys(self._latest, names):
            columns[key] = [step[key].cell if key in step else math.nan for step in self._steps]
        return columns_to_frame(columns, labels=["height"])

    def plot(self, *names: str, **style: Any) -> Any:
        """Plot these metrics for each coin and token, and return matplotlib's axes.

        Without names, it plots the first six that change, those of the position first. `style` goes
        to `DataFrame.plot`; `x="height"` puts blocks on the horizontal axis.
        """
        table = self.to_frame(*names).replace([math.inf, -math.inf], math.nan).rename_axis("step")
        keys = list(table.columns[2:])
        if not names:
            keys = [key for key in list_numeric_columns(table) if key in self._latest]
            keys = [key for key in keys if table[key].nunique() > 1] or keys
            keys = sorted(keys, key=lambda key: not self._latest[key].coin)[:MAX_DEFAULT_PANELS]
        axes = plot_columns(table, keys, **{"drawstyle": "steps-post"} | style)
        for panel, key in zip(getattr(axes, "flat", ()), keys, strict=False):
            value = self._latest[key]
            panel.set_ylabel(style.get("ylabel", value.unit))
            if value.minimum is not None:
                level = float(value.minimum * value.scale.factor)
                panel.axhline(level, color="tab:red", linestyle="--", linewidth=1)
        return axes

    def _title(self) -> str:
        blocks = f"blocks {self._heights[0]:,} to {self._heights[-1]:,}"
        return f"{self._heading}, {blocks}\nto_frame() and plot() have each step"

    def _head(self) -> Sequence[str]:
        return "metric", "lowest", "highest", "now"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows = []
        for key in self._latest:
            values = (step[key] for step in self._steps if key in step)
            known = sorted((v for v in values if v.number is not None), key=lambda v: v.number or 0)
            extremes = (known[0].text, known[-1].text) if known else (DASH, DASH)
            now = self._steps[-1][key].flagged_text if key in self._steps[-1] else "closed"
            rows.append((key, *map(NumberText, (*extremes, now))))
        return rows


def select_keys(columns: Mapping[str, MetricValue], names: Sequence[str]) -> list[str]:
    """Return the columns of these metrics, or all. Raises `InvalidInput` for an unknown name."""
    keys = []
    for name in names:
        matches = [
            key
            for key, value in columns.items()
            if name in (key, value.name, f"{value.name} {value.token}")
        ]
        if not matches:
            known = ", ".join(dict.fromkeys(value.name for value in columns.values()))
            raise InvalidInput(
                f"got {as_given(name)}, expected one of these metrics: {known or 'none'}",
                hint="a coin's metrics are in app.metrics(owner), and in app.metrics().positions",
            )
        keys += matches
    return list(dict.fromkeys(keys or columns))


def name_column(key: str, *reserved: str) -> str:
    """Return a metric's column in a frame whose first columns have the `reserved` names."""
    return f"metric {key}" if key in reserved else key
