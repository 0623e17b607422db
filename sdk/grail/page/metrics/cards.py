"""Renders metrics: a wallet's position, key figures, and tables of tokens and of coins."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from grail.client.metrics.source import PositionRow
from grail.client.metrics.tables import (
    group_by_coin,
    list_problems,
    rank_by_margin,
    select_columns,
    sort_worst_first,
)
from grail.client.metrics.values import MetricValue
from grail.display import Html, tag
from grail.display.key_figures import abbreviate_id, format_label
from grail.markup import join
from grail.page.api.formatting import format_inline
from grail.page.widgets import render_avatar

MAX_OWN_COINS = 3
"""Number of a wallet's coins that its position shows."""

MAX_OWN_VALUES = 12
"""Number of key figures for one coin, or for the wallet's entries in maps."""

MAX_PROBLEMS = 3
"""Number of reasons below a group of values. Each dash also has its own as a tooltip."""

MINIMUM_METER_RANGE = 3
MAXIMUM_METER_RANGE = 1.25
"""A meter ends at this multiple of its limit."""


def render_value(value: MetricValue) -> Html:
    """Render a number with its unit. A risky value is marked by words as well as by colour."""
    if value.problem:
        return tag("span", value.digits, class_="soft", title=value.problem)
    if value.number is None:
        return tag("span", format_inline(value.digits))
    flag = tag("small", value.flag, class_=value.tone) if value.flag else ""
    if value.is_unlimited:
        return join(tag("span", value.text, class_=value.tone), flag, separator=" ")
    unit = tag("small", abbreviate_id(value.unit)) if value.unit else ""
    return join(tag("span", value.digits, class_=value.tone), unit, flag, separator=" ")


def render_problems(values: Iterable[MetricValue]) -> Html:
    """Say why values are dashes."""
    problems = list_problems(values)[:MAX_PROBLEMS]
    return join(*(tag("p", f"Unknown: {text}", class_="metric-note") for text in problems))


def _render_meter(value: MetricValue) -> str:
    """Render a bar from 0, which is red beyond the nearer limit."""
    margin = value.margin
    if margin is None or margin.limit <= 0 or value.number is None:
        return ""
    limit = float(margin.limit * value.scale.factor)
    span = MAXIMUM_METER_RANGE if margin.is_maximum else MINIMUM_METER_RANGE
    share = max(0, min(value.number / limit / span, 1))
    border = 100 / span
    left, right = ("good", "bad") if margin.is_maximum else ("bad", "good")
    bar = {"y": 3, "height": 6, "rx": 3}
    return tag(
        "svg",
        tag("rect", width=f"{border - 1:.0f}%", class_=left, **bar),
        tag("rect", x=f"{border + 1:.0f}%", width=f"{99 - border:.0f}%", class_=right, **bar),
        tag("circle", cx=f"{share:.1%}", cy=6, r=6),
        tag("text", f"{limit:g}", x=f"{border:.0f}%", y=23),
        class_="meter",
        aria_hidden="true",
    )


def render_key_figures(values: Iterable[MetricValue]) -> list[Html]:
    """Render the values that belong to no token, as the items of a list of figures."""
    return [
        tag(
            "div",
            tag("dt", format_label(value.name), title=value.about),
            tag("dd", render_value(value), _render_meter(value)),
            data_metric=value.name,
        )
        for value in values
        if not value.token
    ]


def render_figure_list(figures: Sequence[Html]) -> str:
    """Render a row of key figures, if there are any."""
    return tag("dl", *figures, class_="figures") if figures else ""


def group_worst_first(values: Sequence[MetricValue]) -> list[list[MetricValue]]:
    """Group a position by coin. The worst coins come first, and other values last."""
    groups = group_by_coin(values).values()
    return sorted(groups, key=lambda group: (rank_by_margin(group), not group[0].coin))


def render_position(wallet: str, values: Sequence[MetricValue]) -> Html:
    """Render a wallet's own values, with a part for each of its coins."""
    groups = group_worst_first(values)
    coins = [group[0].coin for group in groups if group[0].coin]
    shown_coins = {"", *coins[:MAX_OWN_COINS]}
    parts = [_render_group(wallet, group) for group in groups if group[0].coin in shown_coins]
    return join(*parts, _render_omission(len(coins) - MAX_OWN_COINS))


def _render_omission(count: int) -> str:
    text = f"The tables below have {count:,} more."
    return tag("p", text, class_="metric-note") if count > 0 else ""


def _render_group(wallet: str, values: Sequence[MetricValue]) -> Html:
    badge = tag("span", " · ".join(filter(None, (wallet, values[0].coin))), class_="badge")
    figures = [value for value in values if not value.token]
    return tag(
        "div",
        tag("h2", "Your position ", badge),
        render_figure_list(render_key_figures(figures[:MAX_OWN_VALUES])),
        _render_omission(len(figures) - MAX_OWN_VALUES),
        _render_token_lists(values),
        render_problems(values),
        class_="position",
    )


def _render_token_lists(values: Sequence[MetricValue]) -> str:
    """Render a list for each metric that takes a token, without its zeros."""
    lists = []
    for name in dict.fromkeys(value.name for value in values if value.token):
        items = [
            _render_token_item(value)
            for value in values
            if value.name == name and (value.number != 0 or value.is_beyond_limit)
        ]
        items = items or [tag("dd", "Nothing", class_="soft")]
        lists.append(tag("div", tag("dt", format_label(name)), *items, data_metric=name))
    return tag("dl", *lists, class_="token-lists") if lists else ""


def _render_token_item(value: MetricValue) -> Html:
    names = value.unit, f"zk{value.unit}", value.unit.removeprefix("sats of ")
    unit_names_token = value.number is not None and value.token in names
    name = "" if unit_names_token else tag("small", abbreviate_id(value.token))
    return tag("dd", render_avatar(value.token), name, render_value(value))


def render_token_table(values: Sequence[MetricValue]) -> str:
    """Render a row for each token, and a column for each metric that takes a token."""
    rows = []
    for token in dict.fromkeys(value.token for value in values if value.token):
        name = tag("span", render_avatar(token), abbreviate_id(token), class_="named")
        by_name = {value.name: value for value in values if value.token == token}
        rows.append((name, [*by_name.values()]))
    if not rows:
        return ""
    return _render_table("Token", [value.name for value in rows[0][1]], rows)


def group_by_kind(positions: Iterable[PositionRow]) -> dict[str, list[PositionRow]]:
    """Group coins by their kind, such as `Loan`."""
    groups: dict[str, list[PositionRow]] = {}
    for position in positions:
        groups.setdefault(position.coin.rpartition(" ")[0], []).append(position)
    return groups


def render_coin_table(kind: str, positions: Sequence[PositionRow], limit: int) -> Html:
    """Render coins of one kind: the worst first, and otherwise the newest."""
    rows = []
    for position in sort_worst_first(reversed(positions))[:limit]:
        owner = position.owner and tag("small", f"of {format_inline(position.owner)}")
        rows.append((join(position.coin, owner, separator=" "), select_columns(position)))
    count = f"Showing {len(rows):,} of {len(positions):,}."
    return join(
        _render_table(kind, [value.label for value in rows[0][1]], rows),
        tag("p", count, class_="metric-note") if len(positions) > limit else "",
        render_problems(value for _, values in rows for value in values),
    )


def _render_table(
    subject: str, labels: Sequence[str], rows: Sequence[tuple[Html, Sequence[MetricValue]]]
) -> Html:
    headings = (
        tag("th", format_label(label), title=value.about, class_="number")
        for label, value in zip(labels, rows[0][1], strict=True)
    )

    def render_cell(label: str, value: MetricValue) -> Html:
        return tag("td", render_value(value), class_="number", data_label=format_label(label))

    lines = (tag("tr", tag("td", name), *map(render_cell, labels, values)) for name, values in rows)
    head = tag("thead", tag("tr", tag("th", subject), *headings))
    table = tag("table", head, tag("tbody", *lines))
    return tag("div", table, class_="metric-table", tabindex=0)  # a keyboard can scroll it
