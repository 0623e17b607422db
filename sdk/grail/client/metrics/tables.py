"""Lays metrics out for a notebook's cards."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from fractions import Fraction

from grail.client.metrics.charts import Steps, render_chart
from grail.client.metrics.source import PositionRow
from grail.client.metrics.values import MetricValue
from grail.display.key_figures import abbreviate_id, format_label
from grail.markup import Html, NumberHtml, card, join, tag
from grail.markup.long_tables import MAX_ROWS

MAX_OWN_COINS = 3
"""A position with more coins is a table."""

WORST_ROWS = 8
"""Number of coins that a long table shows."""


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
    groups = sorted(own.items(), key=lambda group: (not group[0], rank_by_margin(group[1])))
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
    has_small_unit = value.number is not None and value.unit != "%" and not value.is_unlimited
    text = card.quantity(value.digits, abbreviate_id(value.unit)) if has_small_unit else value.text
    if tooltip := value.problem or value.about:
        text = tag("span", text, title=tooltip)
    return text


def select_columns(row: PositionRow) -> Sequence[MetricValue]:
    """Return a coin's values for a table of many coins, which has no room for those by token."""
    return [value for value in row.values if not value.token] or row.values


def find_worst(values: Iterable[MetricValue]) -> MetricValue | None:
    """Return the value that is worst off against its limit. Those without a limit do not run."""
    shares = {value: value.margin.share for value in values if value.margin}
    return min(shares, key=shares.__getitem__, default=None)


def rank_by_margin(values: Iterable[MetricValue]) -> tuple[Fraction | float, ...]:
    """Return a key that sorts the worst coin first, and those without a known margin last."""
    worst = find_worst(values)
    return worst.margin[:2] if worst and worst.margin else (math.inf, math.inf)


def sort_worst_first(rows: Iterable[PositionRow]) -> list[PositionRow]:
    """Sort coins by how far they are from their limits. Those without one keep their order."""
    return sorted(rows, key=lambda row: rank_by_margin(row.values))


def select_worst(rows: Sequence[PositionRow]) -> tuple[list[PositionRow], list[PositionRow]]:
    """Return the rows that a display shows, the worst first, and those that it omits."""
    rows = sort_worst_first(rows)
    count = len(rows) if len(rows) <= MAX_ROWS else WORST_ROWS
    return rows[:count], rows[count:]


def count_flagged(rows: Iterable[PositionRow]) -> Counter[tuple[str, str]]:
    """Count coins by the flag of their worst metric, such as ("below a minimum", "bad")."""
    counts = Counter[tuple[str, str]]()
    for row in sort_worst_first(rows):
        if (worst := find_worst(row.values)) and worst.flag:
            crossed = "below a minimum" if worst.is_low else "above a maximum"
            counts["near a limit" if worst.is_near_limit else crossed, worst.tone] += 1
    return counts


def describe_omitted(rows: Sequence[PositionRow]) -> str:
    """Return a text such as `22 more rows, 7 of them below a minimum`."""
    flags = (f"{count:,} of them {words}" for (words, _), count in count_flagged(rows).items())
    return ", ".join([f"{len(rows):,} more rows", *flags])


def render_positions(rows: Sequence[PositionRow]) -> Html:
    """Render a row for each coin, the worst first. A long table shows only those."""
    shown, omitted = select_worst(rows)
    cells = [{_format_title(value): value for value in select_columns(row)} for row in shown]
    titles = list(dict.fromkeys(title for values in cells for title in values))
    lines = [
        [row.coin, row.owner, *(_render_cell(values[t]) if t in values else "" for t in titles)]
        for row, values in zip(shown, cells, strict=True)
    ]
    gap = card.prose(f"{describe_omitted(omitted)}: `app.metrics().positions.to_frame()` has all")
    return join(
        card.table(["Coin", "Owner", *titles], lines),
        tag("div", tag("small", gap)) if omitted else "",
        _render_problems(value for values in cells for value in values.values()),
    )
