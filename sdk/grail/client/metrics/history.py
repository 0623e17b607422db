"""An app's metrics over time."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from textwrap import fill
from typing import Any

from grail.client.metrics.extremes import find_extremes
from grail.client.metrics.steps import Timeline
from grail.client.metrics.tables import MAX_OWN_COINS, group_by_coin, rank_by_margin
from grail.client.metrics.values import MetricValue
from grail.display import Cell, Table
from grail.display.frames import columns_to_frame, list_numeric_columns, plot_columns
from grail.display.progress import open_progress_bar
from grail.errors import InvalidInput
from grail.markup import NumberText
from grail.markup.long_tables import MAX_ROWS
from grail.user_input.short_repr import format_input

MAX_DEFAULT_PANELS = 6

MAX_NOTES = 3
"""Number of reasons for unknown values that a display gives."""

NOTE_WIDTH = 70
"""Number of characters in a line of a plot's note."""

_LONE = [False, True, False]


class MetricHistory(Table):
    """The metrics after each action, after each change of a price, and now.

    Each past state has the prices of its own time. An unknown value is a gap.
    """

    _may_omit_rows = False  # `_summary` chooses them

    def __init__(self, title: str, timeline: Timeline) -> None:
        moments = [step.moment for step in timeline.steps]
        self._heading = title
        self._heights = [moment.height for moment in moments]
        self._blocks = [moment.block for moment in moments]
        self._events = [moment.event for moment in moments]
        self._steps: Sequence[Mapping[str, MetricValue]] = timeline.steps
        self._latest = {
            name_column(key, "height", "event"): value for key, value in timeline.samples.items()
        }

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "_summary"}

    def __setstate__(self, state: dict[str, Any]) -> None:
        """Read pickles 6, which have no blocks, and whose steps have column names as keys."""
        steps = [{value.key: value for value in step.values()} for step in state["_steps"]]
        vars(self).update({"_blocks": state["_heights"]}, **state | {"_steps": steps})

    def __len__(self) -> int:
        return len(self._steps)

    def _read_columns(self, columns: Sequence[str]) -> dict[str, list[MetricValue | None]]:
        """Run these metrics at each step. A step that lacks a metric's coin has None."""
        by_coin: dict[str, list[str]] = {}
        for column in columns:
            by_coin.setdefault(self._latest[column].coin, []).append(column)
        values: dict[str, list[MetricValue | None]] = {column: [] for column in columns}
        with open_progress_bar("history", len(by_coin), shown=True) as begin:
            for coin, group in by_coin.items():
                begin(coin or "the app")
                for column in group:
                    key = self._latest[column].key
                    values[column] = [step.get(key) for step in self._steps]
                    for value in filter(None, values[column]):
                        _ = value.value  # while the progress is shown
        return values

    def to_frame(self, *names: str) -> Any:
        """A pandas DataFrame of these metrics, or of all, in whole tokens and in percent.

        An action's `height` is the block that it saw. `app.history()` has the block that it is in.
        """
        columns: dict[str, list[Any]] = {"height": self._heights, "event": self._events}
        for key, values in self._read_columns(select_keys(self._latest, names)).items():
            columns[key] = [value.cell if value else math.nan for value in values]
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
        has_lines = style.get("kind", "line") == "line"
        defaults: dict[str, Any] = {"drawstyle": "steps-post"} if has_lines else {}
        axes = plot_columns(table, keys, **defaults | style)
        for panel, key in zip(getattr(axes, "flat", ()), keys, strict=False):
            value = self._latest[key]
            panel.set_ylabel(style.get("ylabel", value.unit))
            if has_lines:
                _mark_lone_values(panel, partial(self._explain_missing_line, key))
            for limit in value.limits:
                level = float(limit * value.scale.factor)
                panel.axhline(level, color="tab:red", linestyle="--", linewidth=1)
        return axes

    def _explain_missing_line(self, column: str) -> str:
        values = [value for value in self._read_columns([column])[column] if value]
        if problems := [value.problem for value in values if value.problem]:
            return f"unknown at {len(problems):,} of {len(self):,} steps: {problems[-1]}"
        return "no two steps in a row have a finite value"

    def _select_columns(self) -> tuple[list[str], int]:
        """Return the metrics to show, the position first, and the number of omitted coins."""
        now = self._steps[-1]
        groups = group_by_coin(self._latest.values())
        groups.pop("", None)

        def rank(coin: str) -> tuple[Any, ...]:
            present = [now[value.key] for value in groups[coin] if value.key in now]
            return not groups[coin][0].is_personal, not present, rank_by_margin(present)

        places = {coin: place for place, coin in enumerate(sorted(groups, key=rank))}
        shown = {
            column: value
            for column, value in self._latest.items()
            if places.get(value.coin, 0) < (MAX_ROWS if value.has_limit else MAX_OWN_COINS)
        }

        def order(column: str) -> tuple[bool, bool, int, bool]:
            value = shown[column]
            is_later = not value.coin if value.is_personal else bool(value.coin)
            return not value.is_personal, is_later, places.get(value.coin, 0), not value.has_limit

        omitted = groups.keys() - {value.coin for value in shown.values()}
        return sorted(shown, key=order), len(omitted)

    @cached_property
    def _summary(self) -> tuple[list[Sequence[Cell]], list[str]]:
        """The rows, and the notes on what they leave out."""
        columns, omitted_coins = self._select_columns()
        rows: list[Sequence[Cell]] = []
        problems: list[str] = []
        late: dict[int, list[str]] = {}
        for column, values in self._read_columns(columns).items():
            is_zero = all(value.number == 0 for value in values if value)
            if is_zero and not self._latest[column].has_limit:
                continue
            lowest, highest, start, reasons = find_extremes(values)
            now = values[-1].flagged_text if values[-1] else "closed"
            rows.append((column, *map(NumberText, (lowest, highest, now))))
            problems += reasons
            if start:
                new_coin = "" if values[start - 1] else self._latest[column].coin
                late.setdefault(start, []).append(new_coin or column)
        notes = [f"unknown at some steps: {text}" for text in dict.fromkeys(problems)]
        omitted = {
            "metrics that were always 0": len(columns) - len(rows),
            "other coins": omitted_coins,
        }
        also = [f"omitted here: {what} ({count:,})" for what, count in omitted.items() if count]
        starts = [self._describe_start(start, names) for start, names in sorted(late.items())]
        return rows, ["to_frame() and plot() have each step", *also, *starts, *notes[:MAX_NOTES]]

    def _describe_start(self, step: int, names: Sequence[str]) -> str:
        when = f"block {self._blocks[step]:,} ({self._events[step]})"
        return f"known since {when}: {', '.join(dict.fromkeys(names))}"

    def _title(self) -> str:
        blocks = f"blocks {self._blocks[0]:,} to {max(self._blocks):,}"
        return "\n".join([f"{self._heading}, {blocks}", *self._summary[1]])

    def _head(self) -> Sequence[str]:
        return "metric", "lowest", "highest", "now"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return self._summary[0]


def _mark_lone_values(panel: Any, explain: Callable[[], str]) -> None:
    """Draw a dot for each value between gaps, which a line omits. Without a line, say why."""
    for line in panel.lines:
        known = [False, *map(math.isfinite, line.get_xydata()[:, 1]), False]
        lone = [i - 1 for i in range(1, len(known) - 1) if known[i - 1 : i + 2] == _LONE]
        if lone and line.get_marker() == "None":
            line.set(marker="o", markevery=lone)
        if len(lone) == sum(known):
            note = fill(explain(), NOTE_WIDTH)
            panel.text(0.02, 0.8, note, transform=panel.transAxes, va="top", parse_math=False)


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
                f"got {format_input(name)}, expected one of these metrics: {known or 'none'}",
                hint="a coin's metrics are in app.metrics(owner), and in app.metrics().positions",
            )
        keys += matches
    return list(dict.fromkeys(keys or columns))


def name_column(key: str, *reserved: str) -> str:
    """Return a metric's column in a frame whose first columns have the `reserved` names."""
    return f"metric {key}" if key in reserved else key
