"""The results of `app.metrics()`."""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from copy import copy
from typing import Any, Protocol

from grail.client.metrics import tables
from grail.client.metrics.charts import Steps
from grail.client.metrics.history import MetricHistory, name_column, select_keys
from grail.client.metrics.source import MetricSource, PositionRow
from grail.client.metrics.specs import Subject
from grail.client.metrics.values import MetricValue
from grail.contract.datatypes.abi.scalars import OWNER
from grail.display import Cell, Table
from grail.display.frames import columns_to_frame, make_frame
from grail.errors import GrailError, InvalidInput
from grail.markup import Html, NumberText, card
from grail.user_input.quantities import read_integer
from grail.wallet.named_values import label_owner


class SourceReader(Protocol):
    """Calls a function with an app's present `MetricSource`; on a chain, in its event loop."""

    def __call__[T](self, function: Callable[[MetricSource], T], /) -> T:
        """Return the function's result."""


def explain_missing(source: MetricSource) -> str:
    """Name the metrics that need the app's class, and say how to give it; or return ""."""
    if not source.missing:
        return ""
    opening = f"net.app({source.name!r}, {source.evaluator.description.name})"
    return f"these metrics need the app's class, as in {opening}: {', '.join(source.missing)}"


class Metrics(Table, Mapping[str, Any]):
    """An app's metrics at one block, by keys such as `borrow_APR USD` or `Loan 1 health_factor`.

    A value is what the method returns, so an amount is in the smallest units. An unknown value is
    None. Each metric runs when it is first read.
    """

    def __init__(
        self, source: MetricSource, owner: int, read: SourceReader, read_known: SourceReader
    ) -> None:
        self._app_name = source.name
        self._owner = owner
        self._wallet = str(label_owner(source.views.owner(owner))) if owner else ""
        self._note = explain_missing(source)
        self._values = {value.key: value for value in source.list_values(owner)}
        self._read: SourceReader | None = read
        self._read_known: SourceReader | None = read_known
        source.detach(self._values.values())

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_read": None, "_read_known": None}

    def __getitem__(self, key: str) -> Any:
        if key not in self._values:
            similar = [other for other in self._values if str(key) in other] or list(self._values)
            error = KeyError(key)
            error.add_note(self._note or f"choose from: {', '.join(map(repr, similar[:20]))}")
            raise error
        return self._values[key].value

    def __contains__(self, key: object) -> bool:
        return key in self._values

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def _ipython_key_completions_(self) -> list[str]:
        return list(self._values)

    def _read_source[T](self, function: Callable[[MetricSource], T]) -> T:
        if self._read is None:
            raise InvalidInput(
                "this copy of the metrics is not connected to a network",
                hint="call app.metrics() again",
            )
        return self._read(function)

    @property
    def positions(self) -> PositionMetrics:
        """The present metrics of all of the app's coins, whoever owns them."""
        return self._read_source(PositionMetrics)

    def history(self, most: int = 1_000) -> MetricHistory:
        """These metrics at the `most` newest steps: actions, changes of a price, and now."""
        limit = read_integer(most, "steps")
        if limit < 1:
            raise InvalidInput(f"history: got most={limit:,}, expected 1 or more")

        def read_history(source: MetricSource) -> MetricHistory:
            timeline = source.list_history(self._owner, min(limit, sys.maxsize))
            source.detach(timeline.steps[-1].values())
            return MetricHistory(self._format_heading(), timeline)

        return self._read_source(read_history)

    def to_frame(self) -> Any:
        """A pandas DataFrame with a row for each value, in whole tokens and in percent."""
        rows = [(v.coin, v.name, v.token, v.cell, v.unit, v.problem) for v in self._values.values()]
        return make_frame(("coin", "metric", "token", "value", "unit", "problem"), rows)

    def _format_heading(self) -> str:
        return f"metrics of {self._app_name}" + (f", for {self._wallet}" if self._wallet else "")

    def _explain_gaps(self) -> str:
        if self._note or self._values:
            return self._note
        if self._owner:
            return f"no metrics: {self._wallet} has no position, and the app has no @grail.metric"
        return "no metrics: declare one with @grail.metric, or give a wallet for its position"

    def _title(self) -> str:
        problems = (f"unknown: {text}" for text in tables.list_problems(self._values.values()))
        return "\n".join(filter(None, (self._format_heading(), self._explain_gaps(), *problems)))

    _may_omit_rows = False

    def _list_tokens(self) -> list[str]:
        tokens = (value.token for value in self._values.values() if not value.is_price)
        return list(dict.fromkeys(filter(None, tokens)))

    def _head(self) -> Sequence[str]:
        return "metric", "value", *self._list_tokens()

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows: dict[str, dict[str, str]] = {}
        for value in sorted(self._values.values(), key=lambda value: not value.is_personal):
            token = "" if value.is_price else value.token
            rows.setdefault(value.key.removesuffix(f" {token}"), {})[token] = value.flagged_text
        columns = "", *self._list_tokens()
        return [
            (name, *(NumberText(cells.get(column, "")) for column in columns))
            for name, cells in rows.items()
        ]

    def _read_chart_steps(self) -> Steps:
        """Return the recent history, unless it no longer ends at these values."""
        if self._read_known is None:
            return ()
        own_coins = {value.coin for value in self._values.values() if value.is_personal} - {""}
        with_coins = 0 < len(own_coins) <= tables.MAX_OWN_COINS  # more are a table without a chart
        try:
            steps = self._read_known(
                lambda source: source.list_recent_steps(self._owner, with_coins=with_coins)
            )
        except GrailError:  # the network is closed
            return ()
        now = (value for step in steps[-1:] for value in step.values())
        return steps if all(self.get(value.key) == value.value for value in now) else ()

    def _render_card(self) -> Iterable[Html]:
        yield card.heading(self._app_name, card.badge("metrics"), icon=card.avatar(self._app_name))
        yield from tables.render_values(
            list(self._values.values()), self._wallet, self._read_chart_steps()
        )
        if note := self._explain_gaps():
            yield card.notice("", note)


class PositionMetrics(Table):
    """The metrics of each coin. Displays begin with the worst, if a metric has a limit."""

    _map_note = ""  # missing in older pickles

    def __init__(self, source: MetricSource) -> None:
        self._app_name = source.name
        self._note = explain_missing(source)
        self._positions = source.list_positions()
        self._map_note = "" if self._positions else _explain_map_positions(source)
        source.detach(value for row in self._positions for value in row.values)

    def __len__(self) -> int:
        return len(self._positions)

    def to_frame(self, *names: str) -> Any:
        """A pandas DataFrame of these metrics, or of all, in whole tokens and in percent."""
        columns: dict[str, list[Any]] = {
            "coin": [row.coin for row in self._positions],
            "owner": [row.owner or None for row in self._positions],
        }
        rows = [{_name_column(value): value for value in row.values} for row in self._positions]
        samples = {key: value for row in rows for key, value in row.items()}
        if names and self._note and not samples.keys() >= set(names):
            raise InvalidInput(self._note)
        for key in select_keys(samples, names) if rows else names:
            columns[key] = [row[key].cell if key in row else math.nan for row in rows]
        return columns_to_frame(columns)

    def __repr__(self) -> str:
        # The omitted coins run only the metrics that sort them.
        part = copy(self)
        part._positions, omitted = tables.select_worst(self._positions)  # noqa: SLF001 -- the same class
        gap = f"\n... {tables.describe_omitted(omitted)}: `.to_frame()` has all" if omitted else ""
        return f"{part}{gap}"

    def _iter_shown(self) -> Iterator[MetricValue]:
        return (value for row in self._positions for value in tables.select_columns(row))

    def _title(self) -> str:
        problems = (f"unknown: {text}" for text in tables.list_problems(self._iter_shown()))
        notes = self._note, self._map_note, *problems
        return "\n".join(filter(None, (f"positions of {self._app_name}", *notes)))

    def _head(self) -> Sequence[str]:
        return "coin", "owner", *dict.fromkeys(map(_name_column, self._iter_shown()))

    def _rows(self) -> Sequence[Sequence[Cell]]:
        columns = self._head()[2:]
        return [_format_row(row, columns) for row in tables.sort_worst_first(self._positions)]

    def _render_card(self) -> Iterable[Html]:
        counts = tables.count_flagged(self._positions).items()
        flags = (card.badge(f"{count:,} {words}", tone) for (words, tone), count in counts)
        yield card.heading(f"Positions of {self._app_name}", card.badge(f"{len(self):,}"), *flags)
        yield card.pad(tables.render_positions(self._positions))
        for note in filter(None, (self._note, self._map_note)):
            yield card.notice("", note)


def _explain_map_positions(source: MetricSource) -> str:
    """Say how to read the positions of an app that keeps them in a map; or return ""."""
    evaluator = source.evaluator
    maps = [
        shape.name
        for shape in evaluator.description.maps
        if [column.abi for column in shape.keys] == [OWNER]
    ]
    specs = evaluator.specs.values()
    takes_owner = any(Subject.OWNER in spec.roles.values() for spec in specs)
    if not (maps and takes_owner) or any(spec.kind for spec in specs):
        return ""
    return (
        "only guarded coins are listed here, not the entries of a map. For those, use "
        f"{{who: app.metrics(who) for who in app.state.{maps[0]}}}"
    )


def _name_column(value: MetricValue) -> str:
    return name_column(f"{value.name} {value.token}".rstrip(), "coin", "owner")


def _format_row(row: PositionRow, columns: Sequence[str]) -> Sequence[Cell]:
    cells = {_name_column(value): value.flagged_text for value in tables.select_columns(row)}
    return row.coin, row.owner, *(NumberText(cells.get(column, "")) for column in columns)
