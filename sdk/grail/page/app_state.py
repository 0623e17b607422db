"""The sections that show an app's data: state, coins, maps, events, history, and a chart."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from urllib.parse import quote

from grail.client.app_coins import CoinView
from grail.client.app_history import AppEvent
from grail.client.maps.views import MapView, Record
from grail.display import Cell, Html, Id, html_table, tag, text_of
from grail.page.api.apps import entries
from grail.page.api.words import INTERNAL, change_rows, held, is_map, listed, shown
from grail.page.chart import Point, chart
from grail.page.names import short
from grail.web.site import PageRequest, facts, link, section, whole

Steps = Sequence[tuple[CoinView | None, AppEvent]]
"""Actions, the oldest first, each with the state before it."""

Rows = Sequence[tuple[str, str]]

ROWS = 10
"""Number of rows that a long table shows until the user asks for more."""

MOST_ROWS = 200
"""Maximum number of an app's coins of one kind, or of a map's entries, that are shown."""


def state_section(state: CoinView, coins: Sequence[CoinView], app_id: str) -> Html:
    """The app's fields, and what it holds. Internal fields and hashes are folded."""
    return _facts_section("state", *_state_rows(state, coins, app_id))


def exchange_sections(
    state: CoinView, coins: Sequence[CoinView], app_id: str, first: Rows
) -> tuple[Html, Html]:
    """As `state_section`, in two parts: the rows `first` with the holdings, and the fields."""
    (*fields, holds), folded = _state_rows(state, coins, app_id)
    return section("state", facts(*first, holds), title="State"), _facts_section(
        "fields", fields, folded
    )


def _state_rows(state: CoinView, coins: Sequence[CoinView], app_id: str) -> tuple[Rows, Rows]:
    """The rows to show, of which the last has the holdings; and the rows to fold."""
    rows: list[tuple[str, str]] = []
    if warning := state._warning:  # noqa: SLF001 -- private so that no field is hidden by it
        rows.append(("out of date", warning))
    folded: list[tuple[str, str]] = [("app id", whole(app_id))]
    for name, value in state.fields.items():
        if is_map(value):
            continue
        text = shown(value)
        if isinstance(text, Id):
            folded.append((name, whole(text)))
        elif name == "shares" and value:
            rows.append(("units issued", f"{text} of its own token"))
        else:
            (folded if name in INTERNAL or name.startswith("_") else rows).append((name, text))
    kinds: dict[str, Counter[str]] = {}
    for coin in coins:
        kinds.setdefault(coin.what, Counter()).update(coin.holds)
    parts = [held(state.holds)] if state.holds else []
    parts += [f"{held(units)} in {kind} coins" for kind, units in kinds.items() if units]
    return [*rows, ("holds", "; ".join(parts) or "no tokens")], folded


def _facts_section(name: str, rows: Rows, folded: Rows) -> Html:
    more = tag("details", tag("summary", "Internal fields and ids"), facts(*folded))
    return section(name, facts(*rows), more, title=name.capitalize())


def coin_sections(coins: Sequence[CoinView]) -> Iterator[Html]:
    """A table for each kind of the app's other coins, such as loans. The newest comes first."""
    for kind in dict.fromkeys(coin.what for coin in coins):
        some = [coin for coin in reversed(coins) if coin.what == kind]
        names = [*dict.fromkeys(name for coin in some for name in coin.fields)]
        holds = any(coin.holds for coin in some)
        rows = [
            [_cell(coin.fields.get(name)) for name in names] + [held(coin.holds)] * holds
            for coin in some[:MOST_ROWS]
        ]
        head = ["number" if name == "serial" else name for name in names] + ["holds"] * holds
        title = f"{len(some):,} open {kind} {'coin' if len(some) == 1 else 'coins'}"
        yield section(f"coins-{kind}", *_long(head, rows, len(some)), title=title)


def map_sections(state: CoinView) -> Iterator[Html]:
    """A table for each map and set."""
    for name, view in state.fields.items():
        if not is_map(view):
            continue
        head, rows = ["key" if isinstance(view, MapView) else "member"], []
        for key, value in islice(entries(view), MOST_ROWS):
            parts = vars(value) if isinstance(value, Record) else {"value": value}
            parts = parts if isinstance(view, MapView) else {}
            head[1:] = parts
            rows.append([shown(key), *map(_cell, parts.values())])
        title = f"{name}: {len(view):,} {'entry' if len(view) == 1 else 'entries'}"
        yield section(f"map-{name}", *_long(head, rows, len(view)), title=title)


def event_sections(steps: Steps) -> Iterator[Html]:
    """The newest events, if there are any."""
    rows = [
        (_where(step), link(event.name, "transactions", str(step.txid)), listed(event.values))
        for _, step in reversed(steps)
        for event in reversed(step.events)
    ]
    if rows:
        yield section("events", *_long(("block", "event", "values"), rows), title="Events")


def history_section(steps: Steps) -> Html:
    """Who did what, and which fields changed. The newest action comes first."""
    rows = []
    for before, step in reversed(steps):
        changed = change_rows(before, step.state, step)
        lines = (
            tag("div", tag("span", name, class_="name"), " ", tag("span", said, class_="change"))
            for name, said in changed
        )
        what = link(step.action, "transactions", str(step.txid))
        who = step.sender or tag("span", "not known", class_="name")
        rows.append((_where(step), who, what, Html("".join(lines))))
    head = ("block", "who", "action", "what changed")
    return section("uses", *_long(head, rows), title="History")


def stacking(head: Sequence[str], rows: Sequence[Sequence[Cell]]) -> Html:
    """A table that becomes a list of labelled values where it has too little room."""
    if len(head) <= 3:
        return html_table(head, rows)

    def line(row: Sequence[Cell]) -> Html:
        cells = zip(head, row, strict=True)
        return tag("tr", *(tag("td", text_of(each), data_label=name) for name, each in cells))

    top = tag("thead", tag("tr", *(tag("th", name) for name in head)))
    look = "stacking many" if len(head) > 5 else "stacking"
    return tag("div", tag("table", top, tag("tbody", *map(line, rows))), class_=look)


def _long(head: Sequence[str], rows: Sequence[Sequence[Cell]], size: int = 0) -> Iterator[Html]:
    """The first rows of a table, and the others folded. `size` also counts rows left out."""
    if rows:
        yield stacking(head, rows[:ROWS])
    if rest := rows[ROWS:]:
        yield tag("details", tag("summary", f"{len(rest):,} more"), stacking(head, rest))
    if size > len(rows):
        yield tag("p", f"The API has {size - len(rows):,} further ones.", class_="soft")


def _cell(value: object) -> Cell:
    """A value for a table. Numbers stay numbers, so that they are aligned."""
    return value if value is None or type(value) is int else shown(value)


def _where(step: AppEvent) -> str:
    height = step.height
    return "next" if height is None else link(f"{height:,}", "blocks", str(height))


def chart_section(
    visit: PageRequest, state: CoinView, past: Steps, first: Mapping[str, list[Point]]
) -> Iterator[Html]:
    """A chart of the number that the query's `chart` names, and links to the other numbers.

    These are the series `first`, the app's fields and its holdings.
    """
    steps = [(step.height, step.state) for _, step in past]
    series = {**first}
    for name, value in state.fields.items():
        if type(value) is int and (name not in INTERNAL or (name == "shares" and value)):
            called = "units issued" if name == "shares" else name
            series[called] = [(at, then.fields[name]) for at, then in steps]
    for token in dict.fromkeys(token for _, then in steps for token in then.holds):
        series[f"holds {short(token)}"] = [(at, then.holds.get(token, 0)) for at, then in steps]
    series = {name: points for name, points in series.items() if len(points) > 1}
    if not series:
        return
    moving = [name for name, points in series.items() if len({n for _, n in points}) > 1]
    chosen = visit.asked.get("chart")
    chosen = chosen if chosen in series else ([*first.keys() & series] or moving or [*series])[0]
    links = [
        tag(
            "a",
            name,
            href=f"{quote(visit.path[1:])}?chart={quote(name)}#chart",
            data_in_place="",
            **({"aria_current": "true"} if name == chosen else {}),
        )
        for name in series
    ]
    choices = tag("nav", *links, class_="choices", aria_label="The number in the chart")
    yield section(
        "chart", choices, chart(chosen, series[chosen]), title="Over time, action by action"
    )
