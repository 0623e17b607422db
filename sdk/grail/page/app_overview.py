"""An app's key figures, and the charts of their history."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from fractions import Fraction
from typing import NamedTuple
from urllib.parse import quote

from grail.client.app_coins import INTERNAL_FIELDS, CoinView, build_record_columns
from grail.client.app_history import AppEvent
from grail.client.async_app import AsyncDeployedApp
from grail.contract.call import DEPLOY
from grail.display import Html, tag
from grail.page.amounts import Unit, ViewUnits
from grail.page.chart import ChartPoint, render_history_chart
from grail.page.names import abbreviate_id
from grail.page.widgets import format_label, render_figure
from grail.web.site import PageRequest, section

MAX_FIGURES = 4


class Series(NamedTuple):
    """A number after each action, with the texts of its tab and of its axis."""

    label: str
    caption: str
    points: list[ChartPoint]

    @property
    def variety(self) -> int:
        """The number of distinct values."""
        return len({number for _, number in self.points})


def find_field_units(app: AsyncDeployedApp, state: CoinView, units: ViewUnits) -> dict[str, Unit]:
    """Return the units of the app's shares, and of the fields that declare one."""
    field_units = {"shares": units.of(app.labels.show(app.contract.token))}
    for name in _label_numeric_fields(state):
        for asset in app.reader.amounts.find_declared(f"{DEPLOY}.{name}") or ():
            field_units[name] = units.of("sats" if asset is None else app.labels.show(asset))
    return field_units


def _label_numeric_fields(state: CoinView) -> dict[str, str]:
    labels = {
        name: format_label(name)
        for name, value in state.fields.items()
        if type(value) is int and name not in INTERNAL_FIELDS and not name.startswith("_")
    }
    return labels | ({"shares": "Shares issued"} if state.fields.get("shares") else {})


def render_app_figures(
    state: CoinView,
    coins: Sequence[CoinView],
    units: ViewUnits,
    field_units: Mapping[str, Unit],
    series: Mapping[str, Series],
) -> list[Html]:
    """Render what the app holds in all of its coins, and then its numeric fields."""
    holdings = Counter[str]()
    for coin in (state, *coins):
        holdings.update(coin.holds)
    variety = {key.removeprefix("holds "): each.variety for key, each in series.items()}
    figures = []
    # The first figure stands above the chart, which begins with the liveliest number.
    for name, held in sorted(holdings.items(), key=lambda item: -variety.get(item[0], 0)):
        label = "Bitcoin" if name == "sats" else abbreviate_id(name)
        figures.append(units.of(name).render_figure(f"{label} held", held))
    for name, label in _label_numeric_fields(state).items():
        value = state.fields[name]
        if unit := field_units.get(name):
            figures.append(unit.render_figure(label, value))
        else:
            figures.append(render_figure(label, f"{value:,}"))
    return figures[:MAX_FIGURES]


def collect_series(
    events: Sequence[AppEvent], units: ViewUnits, field_units: Mapping[str, Unit]
) -> dict[str, Series]:
    """Return the history of the holdings and of each numeric field, by its name in `?chart=`."""
    states = [event.state for event in events]
    series = {}

    def add_series(key: str, label: str, cells: Sequence[object], unit: Unit | None) -> None:
        scale = unit.denomination.scale if unit else 1
        points: list[ChartPoint] = [
            (event.height, Fraction(cell, scale))
            for event, cell in zip(events, cells, strict=True)
            if type(cell) is int
        ]
        if len(points) > 1:
            series[key] = Series(label, unit.label if unit else "", points)

    for token in dict.fromkeys(token for state in states for token in state.holds):
        name = abbreviate_id(token)
        holdings = [state.holds.get(token, 0) for state in states]
        label = "Bitcoin" if name == "sats" else name
        add_series(f"holds {name}", f"{label} held", holdings, units.of(token))
    for name, label in _label_numeric_fields(states[-1]).items() if states else ():
        key = "units issued" if name == "shares" else name
        add_series(key, label, [state.fields[name] for state in states], field_units.get(name))
    for name, cells in build_record_columns(states).items():
        add_series(name, name, cells, None)
    return series


def render_chart_section(
    request: PageRequest, series: Mapping[str, Series], leading: Mapping[str, tuple[str, Html]]
) -> str:
    """Render the chart that `?chart=` names, with a tab for each number that has changed.

    `leading` has finished charts with their labels. Their tabs come first.
    """
    selected = request.asked.get("chart", "")
    labels = {key: label for key, (label, _) in leading.items()}
    labels |= {
        key: series[key].label for key in series if key == selected or series[key].variety > 1
    }
    if not labels:
        return ""
    if selected not in labels:
        selected = next(iter(leading), None) or max(labels, key=lambda key: series[key].variety)
    links = []
    for key, label in labels.items():
        href = f"{quote(request.path[1:])}?chart={quote(key)}#chart"
        current = {"aria_current": "true"} if key == selected else {}
        links.append(tag("a", label, href=href, class_="tab", data_in_place="", **current))
    chart = leading[selected][1] if selected in leading else render_history_chart(*series[selected])
    return section("chart", tag("nav", *links, aria_label="Value to plot"), chart)
