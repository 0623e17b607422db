"""Puts the rows of a table of prices in the order of time."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from itertools import pairwise
from statistics import median_low
from typing import Any, NamedTuple

from grail.comparison import cells
from grail.comparison.price_table import QUANTITIES, TIME_NAME, Table, words
from grail.display.user_input import as_given
from grail.errors import InvalidInput

DIRECTIONS = {"oldest first": 1, "newest first": -1}

_SAY_ORDER = 'order="oldest first" or order="newest first"'

_STAMP_NAME = re.compile(r"(?i)t|mts|epoch|(period.?)?(start|end)|period|hour|minute|bucket")
"""Further names of columns that have times, if their cells look like Unix times."""

_COUNTERS = (
    re.compile(r"(evt )?block( (number|num|no|height))?|blockno|height|slot"),
    re.compile(r"(evt )?(tx|transaction) index"),
    re.compile(r"(log|evt|event) index|(agg )?trade id"),
)
"""Names of the columns that order a chain's events, from the coarsest to the finest."""


class Order(NamedTuple):
    """The numbers of the rows from the oldest, their times if known, and what was guessed."""

    rows: Sequence[int]
    times: Sequence[datetime] | None = None
    guess: str = ""


def is_ordering(table: Table, at: int) -> bool:
    """Whether a column has times or counts blocks, so that it has no prices."""
    name = table.name(at)
    if TIME_NAME.search(name) or any(each.fullmatch(" ".join(words(name))) for each in _COUNTERS):
        return True
    return bool(_STAMP_NAME.fullmatch(name)) and cells.are_stamps(table.sample(at))


def ordered(table: Table, price: int, prices: Mapping[int, float], order: object) -> Order:
    """Order the rows that have `prices`. `order` is a direction, a column, or None.

    A time that comes twice with one price counts once. Raises `InvalidInput`.
    """
    rows = [*prices]
    others = [at for at in range(len(table.columns)) if at != price]
    counters = _counters(table, others, rows)
    if isinstance(order, str) and (step := DIRECTIONS.get(order.strip().lower())):
        return _as_told(table, others, rows[::step])
    if order is not None:
        try:
            at = table.find(order, "order")
        except InvalidInput as exc:
            exc.hint = f"{exc.hint} Or write {_SAY_ORDER}"
            raise
        return _by_time(table, _when(table, at, rows), counters, prices)
    if (found := _time_column(table, others, rows[0])) is not None:
        return _by_time(table, _when(table, found, rows), counters, prices)
    if counters and any(_COUNTERS[0].fullmatch(" ".join(words(table.name(n)))) for n in others):
        return Order([rows[n] for n in _sorted([*zip(*counters, strict=True)])])
    for at in others:
        when = _when(table, at, rows)
        if not cells.are_stamps(when) or QUANTITIES.intersection(words(table.name(at))):
            continue
        if _is_strict(times := cells.times(when)[0]) and _are_spaced_as_times(times):
            said = f"the times are a guess: {table.called(at)}; order= decides"
            return _by_time(table, times, [], prices)._replace(guess=said)
    is_bare = all(not table.sample(at) or counts_rows(table.columns[at]) for at in others)
    said = f"no column has times, so the first row is taken as the oldest; {_SAY_ORDER} decides"
    return Order(rows, guess="" if is_bare else said)


def _as_told(table: Table, others: Sequence[int], rows: Sequence[int]) -> Order:
    """Keep this order of rows, and add their times if those agree with it."""
    at = _time_column(table, others, rows[0])
    readings = [] if at is None else cells.times(_when(table, at, rows))
    rising = [each for each in readings if sorted(each) == each]
    said = "the dates are not in the order that order= gives" if readings and not rising else ""
    return Order(rows, rising[0] if len(rising) == 1 else None, said)


def _counters(table: Table, others: Sequence[int], rows: Sequence[int]) -> list[list[Any]]:
    """The numbers of blocks, and of the events in a block."""
    found = []
    for pattern in _COUNTERS:
        for at in others:
            if pattern.fullmatch(" ".join(words(table.name(at)))):
                counts = [cells.count(table.columns[at][row]) for row in rows]
                found += [counts] * (None not in counts)
    return found


def counts_rows(column: Sequence[Any]) -> bool:
    """Whether a column counts from 0 or 1."""
    first = cells.count(column[0])
    return first in {0, 1} and all(cells.count(c) == n for n, c in enumerate(column, first or 0))


def _time_column(table: Table, others: Sequence[int], row: int) -> int | None:
    first = {at: table.columns[at][row] for at in others}
    named = [at for at in others if TIME_NAME.search(table.name(at))]
    dated = [at for at in others if cells.is_time(first[at])]
    stamped = [
        at
        for at in others
        if ((at in named or not table.name(at)) and cells.times([first[at]]))
        or (_STAMP_NAME.fullmatch(table.name(at)) and cells.are_stamps([first[at]]))
    ]
    for at in [at for at in stamped if table.labels[at] and not table.name(at)]:  # pandas' 0, 1, ..
        if not all(map(_are_spaced_as_times, cells.times(table.columns[at][:1_000]))):
            stamped.remove(at)
    return next(iter(dated or stamped or named), None)


def _when(table: Table, at: int, rows: Sequence[int]) -> list[Any]:
    """The cells that say when. A column of dates and one of hours count as one."""
    column = table.columns[at]
    if ":" not in str(column[rows[0]]) and cells.times([column[rows[0]]]):
        for hours in table.columns:
            if re.fullmatch(r"(?i)\d\d?:\d\d(:\d\d(\.\d+)?)?( ?[AP]M)?", str(hours[rows[0]])):
                return [f"{column[row]} {hours[row]}" for row in rows]
    return [column[row] for row in rows]


def _by_time(
    table: Table,
    when: Sequence[Any],
    counters: Sequence[Sequence[Any]],
    prices: Mapping[int, float],
) -> Order:
    rows = [*prices]

    def order_of(times: Sequence[Any]) -> list[int]:
        keys = [*zip(times, *counters, strict=True)] if counters else times
        first, *later = _sorted(keys)
        kept = [first]
        for n in later:
            if keys[n] != keys[kept[-1]]:
                kept.append(n)
            elif prices[rows[n]] != prices[rows[kept[-1]]]:
                one, other = map(table.place, sorted((rows[kept[-1]], rows[n])))
                raise InvalidInput(
                    f"{one} and {other} have the same time, and different prices",
                    hint=f"keep the rows of one token; to play every row, write {_SAY_ORDER}",
                )
        return kept

    if not (readings := cells.times(when)):
        if None not in (counts := cells.numbers(when)):  # such as a spreadsheet's numbers of days
            order = order_of(counts)
            said = f"the rows are sorted by numbers that may be no times; {_SAY_ORDER} decides"
            is_clear = sorted(order) in (order, order[::-1])
            return Order([rows[n] for n in order], guess="" if is_clear else said)
        odd = next((n for n, cell in enumerate(when) if not cells.times([cell])), None)
        raise InvalidInput(
            "the dates have several formats"
            if odd is None
            else f"{table.place(rows[odd])}: got {as_given(when[odd], 40)}, expected a date",
            hint=f"write all dates as 2024-01-31; or, to do without them, write {_SAY_ORDER}",
        )
    readings = [each for each in readings if sorted(each) in (each, each[::-1])] or readings
    order, *others = map(order_of, readings)
    if any(other != order for other in others):
        raise InvalidInput(
            f"{table.place(rows[0])}: in {as_given(when[0], 40)}, the day or the month could come "
            "first",
            hint=f"write the dates as 2024-01-31, or write {_SAY_ORDER}",
        )
    guess = ""
    if sorted(order) not in (order, order[::-1]) and cells.is_year_assumed(when, readings[0]):
        guess = (
            f"{as_given(when[0], 40)} is read as {readings[0][0].date()}, and the rows are sorted"
        )
        guess += "; a year of four digits, or order=, decides"
    times = None if others else [readings[0][n] for n in order]
    return Order([rows[n] for n in order], times, guess)


def _sorted(keys: Sequence[Any]) -> list[int]:
    """The numbers of these keys, from the least. Equal keys follow the direction of the others."""
    return sorted(range(len(keys))[:: -1 if keys[0] > keys[-1] else 1], key=keys.__getitem__)


def _is_strict(times: Sequence[datetime]) -> bool:
    return all(a < b for a, b in pairwise(times)) or all(a > b for a, b in pairwise(times))


def _are_spaced_as_times(times: Sequence[datetime]) -> bool:
    """Whether numbers that could be Unix times are whole hours, or mostly under a month, apart.

    A reserve of 2 * 10**9 units that moves by 1 % would jump by 231 days.
    """
    steps = [later - earlier for earlier, later in pairwise(sorted(times))]
    is_on_grid = not any(step % timedelta(hours=1) for step in steps)
    return is_on_grid or median_low(steps) <= timedelta(days=32)
