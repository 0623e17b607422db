"""Lays metrics out for a notebook's cards."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence

from grail.client.metrics.charts import Steps, render_chart
from grail.client.metrics.source import PositionRow
from grail.client.metrics.values import MetricValue
from grail.display.key_figures import abbreviate_id, format_label
from grail.markup import Html, NumberHtml, card, join, tag
from grail.markup.long_tables import FIRST_ROWS, select_ends

MAX_OWN_COINS = 3
"""A position with more coins is a table."""


def list_problems(values: Iterable[MetricValue]) -> list[str]:
    """Return why values are unknown, each reason once."""
    return list(dict.fromkeys(value.problem for value in values if value.problem))


def group_by_coin(values: Iterable[MetricValue]) -> dict[str, list[MetricValue]]:
    """Return values by their coin; those without one have the key ""."""
    groups: dict[str, list[MetricValue]] = {}
    for value in values:
        groups.setdefault(value.coin, []).append(value)
    return groups


def render_values(
    values: Sequence[MetricValue], wallet: str = "", steps: Steps = ()
) -> Iterator[Html]:
    """Render a wallet's position, the app's own metrics, and those of coins without owners."""
    own = group_by_coin(value for value in values if value.is_personal)
    public = group_by_coin(value for value in values if not value.is_personal)
    shared = public.pop("", [])
    # One of its coins has the number that matters most, such as a health factor.
    groups = sorted(own.items(), key=lambda group: not group[0])
    if len(own) > MAX_OWN_COINS:
        rows = [PositionRow(coin, "", group) for coin, group in groups if coin]
        yield card.section(f"Position of {wallet}", render_positions(rows), is_open=True)
        groups = [group for group in groups if not group[0]]
    for coin, group in groups:
        parts = _render_group(group, steps, is_first=group is groups[0][1])
        yield card.section(f"{coin or 'Position'} of {wallet}", *parts, is_open=True)
    parts = _render_group(shared, steps, is_first=not own)
    yield card.section("All users", *parts, is_open=True) if own else join(*parts)
    yield card.pad(
        render_positions([PositionRow(coin, "", group) for coin, group in public.items()])
    )
    yield card.pad(_render_problems([*shared, *(value for _, group in groups for value in group)]))


def _render_problems(values: Iterable[MetricValue]) -> Html:
    return join(*(tag("div", tag("small", f"Unknown: {text}")) for text in list_problems(values)))


def _render_group(values: Sequence[MetricValue], steps: Steps, *, is_first: bool) -> Iterator[Html]:
    shown = [value for value in values if value.is_price or not value.token]
    figures = [card.figure(_format_title(value), render_value(value)) for value in shown]
    chart = render_chart(steps, shown[0]) if is_first and shown else ""
    yield card.figures(*figures, kind="lead" if is_first else "", chart=chart)
    by_token: dict[str, list[MetricValue]] = {}
    for value in values:
        if value.token and not value.is_price:
            by_token.setdefault(value.token, []).append(value)
    titles = [format_label(value.name) for value in next(iter(by_token.values()), ())]
    rows = [[abbreviate_id(token), *map(_render_cell, row)] for token, row in by_token.items()]
    yield card.pad(card.table(["Token", *titles], rows))


def _format_title(value: MetricValue) -> str:
    if value.token:
        return f"{abbreviate_id(value.token)} {value.name.replace('_', ' ')}"
    return format_label(value.name)


def render_value(value: MetricValue) -> NumberHtml:
    """Render a number with its unit. A dash has its reason as a tooltip, and a flag is a word."""
    return NumberHtml(
        join(_render_number(value), card.badge(value.flag, value.tone), separator=" ")
    )


def _render_cell(value: MetricValue) -> NumberHtml:
    """Put the flag first, so that the digits of a column line up."""
    separator = join(tag("span", ":", class_="plain"), " ")
    return NumberHtml(
        join(card.badge(value.flag, value.tone), _render_number(value), separator=separator)
    )


def _render_number(value: MetricValue) -> str:
    has_small_unit = value.number is not None and value.unit != "%"
    text = card.quantity(value.digits, abbreviate_id(value.unit)) if has_small_unit else value.text
    if tooltip := value.problem or value.about:
        text = tag("span", text, title=tooltip)
    return text


def select_columns(row: PositionRow) -> Sequence[MetricValue]:
    """Return a coin's values for a table of many coins, which has no room for those by token."""
    return [value for value in row.values if not value.token] or row.values


def sort_low_first(rows: Iterable[PositionRow]) -> list[PositionRow]:
    """Sort coins by how far they are above their minimum. Those without one keep their order."""
    return sorted(rows, key=lambda row: min(map(_measure_margin, row.values), default=math.inf))


def count_low(rows: Iterable[PositionRow]) -> int:
    """Return the number of coins that have a metric below its minimum."""
    return sum(any(value.is_low for value in row.values) for row in rows)


def _measure_margin(value: MetricValue) -> float:
    if value.minimum is None or not isinstance(value.value, int | float):
        return math.inf
    return value.value - value.minimum


def render_positions(rows: Sequence[PositionRow]) -> Html:
    """Render a row for each coin, those below a minimum first. A long table shows its ends."""
    rows = sort_low_first(rows)
    shown, omitted = select_ends(rows)
    cells = [{_format_title(value): value for value in select_columns(row)} for row in shown]
    titles = list(dict.fromkeys(title for values in cells for title in values))
    lines = [
        [row.coin, row.owner, *(_render_cell(values[t]) if t in values else "" for t in titles)]
        for row, values in zip(shown, cells, strict=True)
    ]
    low_count = count_low(rows[FIRST_ROWS : FIRST_ROWS + omitted])
    low = f", {low_count:,} of them below a minimum" if low_count else ""
    gap = card.prose(f"{omitted:,} more rows{low}: `app.metrics().positions.to_frame()` has all")
    table = card.table(["Coin", "Owner", *titles], lines, gap if omitted else "")
    return join(table, _render_problems(value for values in cells for value in values.values()))
