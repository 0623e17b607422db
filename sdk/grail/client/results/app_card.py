"""Lays out the card of a deployed app: key figures, a chart, its state and its methods.

A card is the display of a result in a notebook.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Protocol

from grail.calls.user_warnings import redirect_warnings
from grail.client.app_coins import (
    INTERNAL_FIELDS,
    CoinView,
    format_field_value,
    format_units_note,
    get_displayed_fields,
)
from grail.client.exchanges.market import Quotes
from grail.client.maps.views import MapView, SetView
from grail.client.metrics.handles import render_overview as render_metrics
from grail.client.metrics.source import MetricSource
from grail.client.overview.exchange import (
    ExchangeSummary,
    format_singular,
    list_exchange_figures,
    scale_price,
    summarize_market,
)
from grail.client.overview.series import (
    MAX_FIGURES,
    Series,
    collect_series,
    find_field_units,
    list_app_figures,
    sum_app_holdings,
)
from grail.client.overview.units import ViewUnits
from grail.client.results.app_history import AppEvent
from grail.client.results.freshness import Freshness
from grail.contract.app_class.call import DEPLOY, STATE
from grail.contract.circuits.work import Allowance, OverBudget, charge_runs_to
from grail.contract.compiled.description import Description
from grail.display.card_sections import (
    MethodHelp,
    format_preview,
    render_methods,
    render_summary,
)
from grail.display.chart import ChartPoint, Number
from grail.display.key_figures import Figure, abbreviate_id, render_card_figures
from grail.display.small_chart import render_small_history
from grail.errors import GrailError
from grail.markup import Html, card, join, tag
from grail.protocol.charms.app import Contract
from grail.wallet.named_values import TokenName
from grail.wallet.names import Labels

CHART_CALLS = 60
"""Number of an app's newest calls that its chart covers."""

CHART_CPU_SECONDS = 1.0
"""A chart is omitted if its prices take longer."""

MAX_POSITIONS = 1_000
"""The key figures of an app with more guarded coins and escrows count only its main UTXO."""


class AppSource(Protocol):
    """An app on a chain or in a simulation. Reading it waits for nothing, and changes nothing.

    `outdated` says why the handle is outdated, if it is. `max_work` limits each measurement of an
    exchange: see `grail.contract.circuits.work`.
    """

    name: str
    docstring: str
    outdated: str
    contract: Contract
    description: Description
    labels: Labels
    freshness: Freshness
    max_work: int

    def read_state(self) -> CoinView:
        """Return the main UTXO, as `app.state` does."""

    def read_positions(self) -> tuple[int, Iterable[CoinView]]:
        """Return the number of guarded coins and escrows, and a lazy iterator of them."""

    def list_recent_calls(self) -> Sequence[AppEvent]:
        """Return up to `CHART_CALLS` calls, the oldest first."""

    def open_metrics(self) -> MetricSource:
        """Return the source of the app's metrics."""

    def build_market(self) -> Quotes:
        """Return the exchange as it is now."""

    def iter_recent_prices(self) -> Iterator[tuple[int | None, float | None]]:
        """Yield the heights of recent calls and the known prices after them, the newest first."""


def render_app_card(app: AppSource) -> list[Html]:
    """Return the parts of an app's card."""
    notices = [app.freshness.render_notice()]
    if app.outdated:
        notices.append(card.notice("This app is outdated:", f"{app.outdated}."))
    exchange = None
    body = []
    with redirect_warnings(lambda warning: notices.append(card.notice("", str(warning)))):
        try:
            with charge_runs_to(Allowance(app.max_work)):
                state = app.read_state()
        except Exception as error:  # noqa: BLE001 -- the app's own code may raise anything
            notices.append(
                card.notice("Its state cannot be read.", _describe_error(error, "app.state"))
            )
        else:
            units = _choose_units(app, state)
            try:
                exchange = _measure_exchange(app, units)
            except Exception as error:  # noqa: BLE001
                notices.append(
                    card.notice("Its price is not shown.", _describe_error(error, "net.pool(app)"))
                )
            metrics, has_own_figures = _render_metrics(app)
            if exchange:
                body.append(card.attempt(partial(_render_exchange_overview, app, exchange)))
            elif not has_own_figures:
                body.append(card.attempt(partial(_render_overview, app, state, units)))
            body += [metrics, card.attempt(partial(_render_state, app, state, units))]
    return [
        _render_heading(app, exchange),
        *dict.fromkeys(notices),
        *body,
        render_methods("Actions", _list_methods(app.description, is_action=True)),
        render_methods("View methods", _list_methods(app.description, is_action=False)),
    ]


def _describe_error(error: Exception, full_call: str) -> str:
    if isinstance(error, OverBudget):
        return card.prose(f"Too slow to compute for this card: call `{full_call}`.")
    return str(error) if isinstance(error, GrailError) else card.describe_failure(error)


def _render_metrics(app: AppSource) -> tuple[Html, bool]:
    """Return the metrics, and whether the author has chosen some for the app as a whole."""
    try:
        with charge_runs_to(Allowance(app.max_work)):
            source = app.open_metrics()
            specs = source.evaluator.specs.values()
            # Kind 0 is the main UTXO: such a metric takes no guarded coin.
            has_own_figures = any(not spec.kind and not spec.is_view for spec in specs)
            return render_metrics(source), has_own_figures
    except Exception as error:  # noqa: BLE001 -- the app's own code may raise anything
        reason = _describe_error(error, "app.metrics()")
        return card.notice("Its metrics cannot be shown.", reason), False


def _choose_units(app: AppSource, state: CoinView) -> ViewUnits:
    named_tokens = (str(value) for value in state.fields.values() if isinstance(value, TokenName))
    return ViewUnits(
        app.labels, [*named_tokens, *state.holds, app.labels.format_token(app.contract.token)]
    )


def _measure_exchange(app: AppSource, units: ViewUnits) -> ExchangeSummary | None:
    if app.description.trades is None:
        return None
    with charge_runs_to(Allowance(app.max_work)):
        market = app.build_market()
        traded_units = tuple(map(units.get_unit, market.tokens.values()))
        return summarize_market(market, traded_units, with_curve=False)


def _render_heading(app: AppSource, exchange: ExchangeSummary | None) -> Html:
    about = render_summary(app.docstring)
    where = app.freshness.where
    if exchange:
        return render_exchange_heading(app.name, exchange, about, where)
    note = about or f"An app of the class {app.description.name}."
    return card.heading(app.name, icon=card.avatar(app.name), note=note, where=where)


def render_exchange_heading(
    name: str, exchange: ExchangeSummary, about: str = "", where: str = ""
) -> Html:
    """Render an exchange's name between the avatars and the names of its tokens."""
    tokens = [abbreviate_id(token) for token in exchange.names]
    avatars = join(*(card.avatar(token, is_token=True) for token in tokens))
    badge = card.badge(" / ".join(exchange.tickers))
    note = about or f"An exchange of {' and '.join(tokens)}."
    return card.heading(name, badge, icon=avatars, note=note, where=where)


def _render_exchange_overview(app: AppSource, exchange: ExchangeSummary) -> Html:
    base, quote = exchange.units[:2]
    points: list[ChartPoint] = [
        (height, scaled)
        for height, price in _list_recent_prices(app)
        if (scaled := scale_price(price, base, quote))
    ]
    chart = _render_chart(app, f"{quote.label} per {format_singular(base)}", points, exchange.price)
    return render_card_figures(list_exchange_figures(exchange, points if chart else []), chart)


def _list_recent_prices(app: AppSource) -> list[tuple[int | None, float | None]]:
    """Return the prices for the chart, the oldest first; none if they cost too much."""
    deadline = time.process_time() + CHART_CPU_SECONDS
    prices = []
    try:
        with charge_runs_to(Allowance(app.max_work)):
            for point in app.iter_recent_prices():
                if time.process_time() > deadline:
                    return []
                prices.append(point)
    except OverBudget:
        return []
    return prices[::-1]


def _render_overview(app: AppSource, state: CoinView, units: ViewUnits) -> Html:
    """Render the default key figures, from holdings and fields, and a chart of one of them."""
    count, lazy_positions = app.read_positions()
    positions = list(lazy_positions) if count <= MAX_POSITIONS else []
    calls = app.list_recent_calls()
    holdings = [Counter(call.state.holds) for call in calls]
    holdings.append(sum_app_holdings(state, positions))
    field_units = find_field_units(app.labels.format_token(app.contract.token), state, units)
    series = collect_series(calls, state, holdings, units, field_units)

    # A series' key is "holds TOKEN" for a holding, "units issued" for the app's shares, or else a
    # field's path, such as `curve.price`. A chart is named by that path, or else by the label.
    chartable = {}
    for key, each in series.items():
        is_holding = key.startswith("holds ")
        if key in state.fields:
            series[key] = each._replace(label=tag("code", key))
        elif is_holding and count > MAX_POSITIONS:
            series[key] = each._replace(label=f"{each.label} in the main UTXO")
        elif is_holding and len(app.description.coins) > 1:
            series[key] = each._replace(history=[])  # past calls lack the guarded coins
        if series[key].distinct_count > 1:
            is_path = not is_holding and key != "units issued"
            chartable[key if is_path else each.label] = series[key]

    figures = list_app_figures(series, positions, units)
    if count:
        figures.insert(MAX_FIGURES - 1, Figure("Positions", f"{count:,}"))
    for name, value in state.fields.items():
        if isinstance(value, MapView | SetView):
            noun = "entry" if len(value) == 1 else "entries"
            figures.append(Figure(tag("code", name), f"{len(value):,}", noun))
    chart = _render_series_chart(app, chartable, figures[0].label if figures else "")
    return render_card_figures(figures[:MAX_FIGURES], chart)


def _render_series_chart(app: AppSource, series: dict[str, Series], lead_label: str) -> Html:
    """Chart the first key figure if it has changed, or else the number that has changed most."""
    if not series:
        return Html("")
    name = max(
        series, key=lambda name: (series[name].label == lead_label, series[name].distinct_count)
    )
    points, now = series[name].to_points()
    return _render_chart(app, name, points, now, show_name=series[name].label != lead_label)


def _render_chart(
    app: AppSource,
    name: str,
    points: Sequence[ChartPoint],
    now: Number | None,
    *,
    show_name: bool = False,
) -> Html:
    if not points:
        return Html("")
    numbers = [number for _, number in points]
    if now is not None and now != numbers[-1]:
        numbers.append(now)
    height = points[0][0]
    start = "Unconfirmed" if height is None else f"Block {height:,}"
    if show_name:
        start = name if height is None else f"{name} since block {height:,}"
    end = f"{app.freshness.height:,}" if app.freshness.problem else "now"
    return render_small_history(name, numbers, start, "last" if now is None else end)


def _render_state(app: AppSource, state: CoinView, units: ViewUnits) -> Html:
    fields = get_displayed_fields(state)
    names = [name for name in fields if name not in INTERNAL_FIELDS]
    if state.fields.get("shares"):
        names.append("shares")
    rows: list[tuple[str, str]] = []
    previews = []
    for name in names:
        text = format_field_value(fields[name])
        if isinstance(fields[name], MapView | SetView):
            previews.append(f"{name}={{{text}}}")
            if fields[name]:
                text = join(text, " ", tag("small", card.prose(f"see `.state.{name}`")))
        else:
            previews.append(f"{name}={abbreviate_id(text)}")
        rows.append((tag("code", name), text))
    amounts = (units.get_unit(token).render_quantity(held) for token, held in state.holds.items())
    holder = "Main UTXO holds" if len(app.description.coins) > 1 else "Holds"
    rows.append((holder, join(*amounts, separator=", ") or "nothing"))
    if note := format_units_note(state):
        rows.append(("Units", note))
    rows.append(("App id", tag("code", str(app.contract), class_="id")))
    preview = tag("code", format_preview(previews))
    return card.section("State", card.pairs(rows), count=len(names), preview=preview)


def _list_methods(description: Description, *, is_action: bool) -> list[MethodHelp]:
    return [
        MethodHelp(name, {key: type_.written for key, type_ in method.types.items()}, method.about)
        for name, method in description.methods.items()
        if method.is_action == is_action and name not in (DEPLOY, STATE)
    ]
