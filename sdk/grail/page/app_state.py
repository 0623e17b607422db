"""The sections that show an app's data: state, coins, maps, events, history, and a chart."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from itertools import islice
from urllib.parse import quote

from grail.client.app_coins import (
    INTERNAL_FIELDS,
    CoinView,
    build_record_columns,
    format_units_note,
    get_displayed_fields,
    list_displayed_tokens,
)
from grail.client.app_history import AppEvent
from grail.client.maps.views import MapView, Record, format_nested_key
from grail.display import Cell, Html, Id, html_table, tag, text_of
from grail.display.amounts import get_display_denominations
from grail.page.api.apps import iter_map_entries
from grail.page.api.formatting import (
    format_amounts,
    format_app_value,
    format_change_rows,
    format_inline,
    format_named_values,
    is_map,
)
from grail.page.chart import ChartPoint, render_chart
from grail.page.names import abbreviate_id
from grail.wallet.named_values import Gets
from grail.web.site import PageRequest, facts, link, section, whole

Steps = Sequence[tuple[CoinView | None, AppEvent]]
"""Actions, the oldest first, each with the state before it."""

Rows = Sequence[tuple[str, str]]

VISIBLE_ROWS = 10
"""Number of rows that a long table shows until the user asks for more."""

MAX_ROWS = 200
"""Maximum number of an app's coins of one kind, or of a map's entries, that are shown."""


def format_displayed_holdings(holds: Gets) -> str:
    """As `format_holdings`, for a page: see `Denominations.for_display`."""
    return format_amounts(holds, get_display_denominations(holds))


def render_state_section(state: CoinView, coins: Sequence[CoinView], app_id: str) -> Html:
    """The app's fields, and what it holds. Internal fields and hashes are folded."""
    return _render_fields_section("state", *_format_state_rows(state, coins, app_id))


def render_exchange_sections(
    state: CoinView, coins: Sequence[CoinView], app_id: str, price_rows: Rows
) -> tuple[Html, Html]:
    """Render the state in two sections: `price_rows` with the holdings, and the fields."""
    (*fields, holds), collapsed_rows = _format_state_rows(state, coins, app_id)
    return section("state", facts(*price_rows, holds), title="State"), _render_fields_section(
        "fields", fields, collapsed_rows
    )


def _format_state_rows(
    state: CoinView, coins: Sequence[CoinView], app_id: str
) -> tuple[Rows, Rows]:
    """Return the visible rows, of which the last has the holdings, and the collapsed rows."""
    rows: list[tuple[str, str]] = []
    if warning := state._warning:  # noqa: SLF001 -- private so that no field is hidden by it
        rows.append(("out of date", warning))
    collapsed_rows: list[tuple[str, str]] = [("app id", whole(app_id))]
    for name, value in state.fields.items():
        if is_map(value):
            continue
        text = format_app_value(value)
        if isinstance(text, Id):
            collapsed_rows.append((name, whole(text)))
        elif name == "shares" and value:
            shares = get_displayed_fields(state)[name]
            rows.append(("issued", f"{text} of its own token" if shares == value else shares))
        else:
            (collapsed_rows if name in INTERNAL_FIELDS or name.startswith("_") else rows).append(
                (name, text)
            )
    if note := format_units_note(state, *coins):
        rows.append(("", tag("small", note)))
    holdings_by_kind: dict[str, Counter[str]] = {}
    for coin in coins:
        holdings_by_kind.setdefault(coin.what, Counter()).update(coin.holds)
    parts = [format_displayed_holdings(state.holds)] if state.holds else []
    parts += [
        f"{format_amounts(units, state.holds.denominations)} in {kind} coins"
        for kind, units in holdings_by_kind.items()
        if units
    ]
    return [*rows, ("holds", "; ".join(parts) or "no tokens")], collapsed_rows


def _render_fields_section(name: str, rows: Rows, collapsed_rows: Rows) -> Html:
    details = tag("details", tag("summary", "Internal fields and ids"), facts(*collapsed_rows))
    return section(name, facts(*rows), details, title=name.capitalize())


def render_coin_sections(coins: Sequence[CoinView]) -> Iterator[Html]:
    """A table for each kind of the app's other coins, such as loans. The newest comes first."""
    for kind in dict.fromkeys(coin.what for coin in coins):
        coins_of_kind = [coin for coin in reversed(coins) if coin.what == kind]
        names = [*dict.fromkeys(name for coin in coins_of_kind for name in coin.fields)]
        has_holdings = any(coin.holds for coin in coins_of_kind)
        rows = [
            [_to_table_cell(coin.fields.get(name)) for name in names]
            + [format_displayed_holdings(coin.holds)] * has_holdings
            for coin in coins_of_kind[:MAX_ROWS]
        ]
        head = ["number" if name == "serial" else name for name in names] + ["holds"] * has_holdings
        title = (
            f"{len(coins_of_kind):,} open {kind} {'coin' if len(coins_of_kind) == 1 else 'coins'}"
        )
        yield section(
            f"coins-{kind}", *_render_long_table(head, rows, len(coins_of_kind)), title=title
        )


def render_map_sections(state: CoinView) -> Iterator[Html]:
    """A table for each map and set."""
    for name, view in state.fields.items():
        if not is_map(view):
            continue
        head = ["key" if isinstance(view, MapView) else "member"]
        rows = []
        for key, value in islice(iter_map_entries(view), MAX_ROWS):
            parts = vars(value) if isinstance(value, Record) else {"value": value}
            parts = parts if isinstance(view, MapView) else {}
            head[1:] = parts
            nested_key = format_nested_key(view, key)
            key_text = format_inline(nested_key) if nested_key else format_app_value(key)
            rows.append([key_text, *map(_to_table_cell, parts.values())])
        title = f"{name}: {len(view):,} {'entry' if len(view) == 1 else 'entries'}"
        yield section(f"map-{name}", *_render_long_table(head, rows, len(view)), title=title)


def render_event_sections(steps: Steps) -> Iterator[Html]:
    """The newest events, if there are any."""
    rows = [
        (
            _render_block_link(step),
            link(event.name, "transactions", str(step.txid)),
            format_named_values(event.values),
        )
        for _, step in reversed(steps)
        for event in reversed(step.events)
    ]
    if rows:
        yield section(
            "events", *_render_long_table(("block", "event", "values"), rows), title="Events"
        )


def render_history_section(steps: Steps) -> Html:
    """Who did what, and which fields changed. The newest action comes first."""
    rows = []
    for before, step in reversed(steps):
        tokens = get_display_denominations(step.state.holds)
        changes = format_change_rows(before, step.state, step, tokens)
        lines = (
            tag("div", tag("span", name, class_="name"), " ", tag("span", text, class_="change"))
            for name, text in changes
        )
        action_link = link(step.action, "transactions", str(step.txid))
        sender = step.sender or tag("span", "unknown", class_="name")
        rows.append((_render_block_link(step), sender, action_link, Html("".join(lines))))
    head = ("block", "sender", "action", "state changes")
    return section("uses", *_render_long_table(head, rows), title="History")


def render_responsive_table(head: Sequence[str], rows: Sequence[Sequence[Cell]]) -> Html:
    """Render a table that becomes a list of labelled values on a narrow screen."""
    if len(head) <= 3:
        return html_table(head, rows)

    def render_row(row: Sequence[Cell]) -> Html:
        cells = zip(head, row, strict=True)
        return tag("tr", *(tag("td", text_of(cell), data_label=name) for name, cell in cells))

    thead = tag("thead", tag("tr", *(tag("th", name) for name in head)))
    css_class = "stacking many" if len(head) > 5 else "stacking"
    return tag("div", tag("table", thead, tag("tbody", *map(render_row, rows))), class_=css_class)


def _render_long_table(
    head: Sequence[str], rows: Sequence[Sequence[Cell]], total_rows: int = 0
) -> Iterator[Html]:
    """Yield a table's first rows, and the others collapsed. `total_rows` counts omitted ones."""
    if rows:
        yield render_responsive_table(head, rows[:VISIBLE_ROWS])
    if extra_rows := rows[VISIBLE_ROWS:]:
        yield tag(
            "details",
            tag("summary", f"{len(extra_rows):,} more"),
            render_responsive_table(head, extra_rows),
        )
    if total_rows > len(rows):
        yield tag("p", f"The API has {total_rows - len(rows):,} more.", class_="soft")


def _to_table_cell(value: object) -> Cell:
    """A value for a table. Numbers stay numbers, so that they are aligned."""
    return value if value is None or type(value) is int else format_app_value(value)


def _render_block_link(step: AppEvent) -> str:
    height = step.height
    return "unconfirmed" if height is None else link(f"{height:,}", "blocks", str(height))


def render_chart_section(
    request: PageRequest,
    state: CoinView,
    history: Steps,
    extra_series: Mapping[str, list[ChartPoint]],
) -> Iterator[Html]:
    """A chart of the number that the query's `render_chart` names, and links to the other numbers.

    These are the series `extra_series`, the app's fields and its holdings.
    """
    steps = [(step.height, step.state) for _, step in history]
    series = {**extra_series}
    for name, value in state.fields.items():
        if type(value) is int and (name not in INTERNAL_FIELDS or (name == "shares" and value)):
            label = "units issued" if name == "shares" else name
            series[label] = [
                (height, past_state.fields[name])
                for height, past_state in steps
                if past_state.fields[name] is not None
            ]
    heights = [height for height, _ in steps]
    for name, cells in build_record_columns([past_state for _, past_state in steps]).items():
        series[name] = [
            (height, cell) for height, cell in zip(heights, cells, strict=True) if type(cell) is int
        ]
    for token in list_displayed_tokens(past_state for _, past_state in steps):
        series[f"holds {abbreviate_id(token.name)}"] = [
            (height, Fraction(past_state.holds.get(token.name, 0), token.scale))
            for height, past_state in steps
        ]
    series = {name: points for name, points in series.items() if len(points) > 1}
    if not series:
        return
    varying_names = [name for name, points in series.items() if len({n for _, n in points}) > 1]
    selected_name = request.asked.get("chart")
    selected_name = (
        selected_name
        if selected_name in series
        else ([*extra_series.keys() & series] or varying_names or [*series])[0]
    )
    links = [
        tag(
            "a",
            name,
            href=f"{quote(request.path[1:])}?chart={quote(name)}#chart",
            data_in_place="",
            **({"aria_current": "true"} if name == selected_name else {}),
        )
        for name in series
    ]
    choices = tag("nav", *links, class_="choices", aria_label="Value to plot")
    yield section(
        "chart",
        choices,
        render_chart(selected_name, series[selected_name]),
        title="History chart",
    )
