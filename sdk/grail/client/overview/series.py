"""An app's holdings and numeric fields: their key figures, and their history."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fractions import Fraction
from itertools import filterfalse, takewhile
from typing import NamedTuple

from grail.client.app_coins import (
    INTERNAL_FIELDS,
    CoinView,
    build_record_columns,
    get_displayed_fields,
)
from grail.client.overview.units import ViewUnits
from grail.client.results.app_history import AppEvent
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.abi.types import join_path
from grail.display import Html
from grail.display.amounts import NO_LIMIT, NO_LIMIT_TEXT
from grail.display.chart import ChartPoint, render_history_chart
from grail.display.key_figures import Figure, Unit, abbreviate_id, format_label, render_figure
from grail.types import OutPoint
from grail.wallet.amount_formatter import FormattedAmount

MAX_FIGURES = 4


class Series(NamedTuple):
    """A number now and after each action, in smallest units. Its figure and its chart show it."""

    label: str
    unit: Unit | None
    history: list[tuple[int | None, int]]
    now: int | None
    has_figure: bool
    is_unlimited: bool = False

    @property
    def distinct_count(self) -> int:
        """The number of distinct values."""
        return len({self.now, *(number for _, number in self.history)} - {None})

    def to_figure(self) -> Figure:
        """Return the present value."""
        assert self.now is not None
        if self.is_unlimited:
            return Figure(self.label, NO_LIMIT_TEXT)
        if self.unit:
            return self.unit.to_figure(self.label, self.now)
        return Figure(self.label, f"{self.now:,}")

    def to_points(self) -> tuple[Sequence[ChartPoint], Fraction | None]:
        """Return the history and the present value in the unit that is shown."""
        scale = self.unit.denomination.scale if self.unit else 1
        points = [(height, Fraction(number, scale)) for height, number in self.history]
        now = None if self.now is None else Fraction(self.now, scale)
        return points, now

    def render_chart(self) -> Html:
        """Render the history up to the present value."""
        points, now = self.to_points()
        return render_history_chart(self.label, self.unit.label if self.unit else "", points, now)


def find_field_units(own_token: str, state: CoinView, units: ViewUnits) -> dict[str, Unit]:
    """Return the units of the app's shares, and of the fields that declare one."""
    field_units = {"shares": units.get_unit(own_token)}
    for name, value in get_displayed_fields(state).items():
        for path, token in _iter_declared_tokens(name, value):
            field_units.setdefault(path, units.get_unit(token))
    return field_units


def _iter_declared_tokens(path: str, value: object) -> Iterator[tuple[str, str]]:
    """Yield the path and the token's name of each amount in a displayed value."""
    if isinstance(value, FormattedAmount):
        yield path, value.token.name
    elif isinstance(value, list | tuple):
        parts = vars(value).items() if isinstance(value, Record) else enumerate(value)
        for name, part in parts:
            yield from _iter_declared_tokens(join_path(path, str(name)), part)


def _label_numeric_fields(state: CoinView) -> dict[str, str]:
    labels = {
        name: format_label(name)
        for name, value in state.fields.items()
        if type(value) is int and name not in INTERNAL_FIELDS and not name.startswith("_")
    }
    return labels | ({"shares": "Shares issued"} if state.fields.get("shares") else {})


def render_app_figures(
    series: Mapping[str, Series], positions: Sequence[CoinView], units: ViewUnits
) -> list[Html]:
    """Render `list_app_figures` for the web UI."""
    return [render_figure(*figure) for figure in list_app_figures(series, positions, units)]


def list_app_figures(
    series: Mapping[str, Series], positions: Sequence[CoinView], units: ViewUnits
) -> list[Figure]:
    """Return what the app holds in all of its coins, what waits for it, and its numeric fields."""
    shown = {key: each for key, each in series.items() if each.has_figure}
    holdings = [each for key, each in shown.items() if key.startswith("holds ")]
    fields = [each for key, each in shown.items() if not key.startswith("holds ")]
    # The first figure stands above the chart, which begins with the liveliest number.
    figures = [each.to_figure() for each in sorted(holdings, key=lambda each: -each.distinct_count)]
    for token, held in sum_holdings(filter(is_escrow, positions)).items():
        figures.append(units.get_unit(token).to_figure(f"{_label_token(token)} in escrow", held))
    figures += [each.to_figure() for each in fields]
    return figures[:MAX_FIGURES]


def _label_token(name: str) -> str:
    return "Bitcoin" if name == "sats" else abbreviate_id(name)


def is_escrow(coin: CoinView) -> bool:
    """Whether a coin is an escrow, which its owner can still take back."""
    return isinstance(coin.handle, OutPoint)


def sum_holdings(coins: Iterable[CoinView]) -> Counter[str]:
    """Return what the coins hold together, by token."""
    holdings = Counter[str]()
    for coin in coins:
        holdings.update(coin.holds)
    return holdings


def sum_app_holdings(state: CoinView, positions: Iterable[CoinView]) -> Counter[str]:
    """Return what an app's main UTXO and its guarded coins hold. Escrows are not yet the app's."""
    return sum_holdings([state, *filterfalse(is_escrow, positions)])


def collect_series(
    events: Sequence[AppEvent],
    state: CoinView,
    holdings: Sequence[Counter[str]],
    units: ViewUnits,
    field_units: Mapping[str, Unit],
) -> dict[str, Series]:
    """Return the `trace_holdings` of each token, and each numeric field, by its `?chart=`."""
    states = [*(event.state for event in events), state]
    series = {}

    def build_series(
        label: str, cells: Sequence[object], unit: Unit | None, *, has_figure: bool
    ) -> Series:
        *past, now = (cell if type(cell) is int else None for cell in cells)
        history = [
            (event.height, number)
            for event, number in zip(events, past, strict=True)
            if number is not None
        ]
        return Series(label, unit, history, now, has_figure)

    for token in dict.fromkeys(token for held in reversed(holdings) for token in held):
        totals = [held[token] for held in holdings]
        series[f"holds {abbreviate_id(token)}"] = build_series(
            f"{_label_token(token)} held", totals, units.get_unit(token), has_figure=totals[-1] > 0
        )
    for name, label in _label_numeric_fields(state).items():
        key = "units issued" if name == "shares" else name
        values = [each.fields.get(name) for each in states]
        field = build_series(label, values, field_units.get(name), has_figure=True)
        series[key] = field if name == "shares" else _handle_no_limit(field)
    for name, cells in build_record_columns(states).items():
        column = build_series(format_label(name), cells, field_units.get(name), has_figure=False)
        series[name] = _handle_no_limit(column)
    return series


def _handle_no_limit(series: Series) -> Series:
    """An amount in a field may be "no limit". A chart cannot show that, so it starts afterwards."""
    if series.unit is None:
        return series
    if series.now == NO_LIMIT:
        return series._replace(history=[], is_unlimited=True)
    recent = takewhile(lambda point: point[1] != NO_LIMIT, reversed(series.history))
    return series._replace(history=[*recent][::-1])
