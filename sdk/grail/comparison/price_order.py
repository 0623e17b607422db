"""Puts the rows of a table of prices in the order of time."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import groupby
from typing import Any, NamedTuple

from grail.comparison import cells
from grail.comparison.price_table import TIME_NAME
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input
from grail.user_input.tables.table import InputTable, is_row_numbering, split_words

DIRECTIONS = {"oldest first": 1, "newest first": -1}

_ORDER_HINT = 'order="oldest first" or order="newest first"'

_STAMP_NAME = re.compile(r"(?i)t|mts|epoch|(period.?)?(start|end)|period|hour|minute|bucket")
"""Further names of columns that have times, if their cells look like Unix times."""

_COUNTERS = (
    re.compile(r"(evt )?block( (number|num|no|height))?|blockno|height|slot"),
    re.compile(r"(evt )?(tx|transaction) index"),
    re.compile(r"(log|evt|event) index|(agg )?trade id|round id"),
)
"""Names of the columns that order a chain's events, from the coarsest to the finest."""

_ID_WORDS = {
    "id",
    "ids",
    "seq",
    "seqno",
    "sequence",
    "nonce",
    "number",
    "no",
    "nr",
    "index",
    "round",
}
"""Words in the names of numbers that are not Unix times, however large they are."""

_TOKEN_WORDS = {
    "symbol",
    "ticker",
    "pair",
    "token",
    "coin",
    "asset",
    "market",
    "pool",
    "instrument",
}
_TOKEN_WORDS |= {"name", "currency", "product"}
"""Words in the name of a column that tells whose price a row has."""

MAX_TIE_RATIO = 1.1
"""Rows of one time whose prices differ more are taken for different tokens."""

_HOUR = re.compile(r"(?i)\d\d?:\d\d(:\d\d(\.\d+)?)?( ?[AP]M)?")


class RowOrder(NamedTuple):
    """The numbers of the rows from the oldest, their times if known, and what was assumed."""

    rows: Sequence[int]
    times: Sequence[datetime] | None = None
    guess: str = ""


def is_ordering_name(name: str) -> bool:
    """Whether this is the name of times, or of a counter of a chain's events."""
    return bool(TIME_NAME.search(name)) or any(_has_name(name, pattern) for pattern in _COUNTERS)


def is_ordering_column(table: InputTable, index: int) -> bool:
    """Whether a column has times or counts blocks, so that it has no prices."""
    name = table.names[index]
    if is_ordering_name(name):
        return True
    is_stamp_name = _STAMP_NAME.fullmatch(name) is not None
    return is_stamp_name and cells.are_unix_timestamps(cells.sample_column(table, index))


def sort_rows_by_time(
    source: InputTable, price_column: int, prices: Mapping[int, float], order: object
) -> RowOrder:
    """Order the rows that have `prices`. `order` is a direction, a column, or None.

    A time that comes twice with one price counts once, except in a log of trades. Raises
    `InvalidInput`.
    """
    rows = list(prices)
    table = source.select_rows(rows)
    others = [index for index in range(len(table.labels)) if index != price_column]
    counters = [
        numbers
        for pattern in _COUNTERS
        for index in others
        if _has_name(table.names[index], pattern)
        if (numbers := cells.parse_counters(table.read_column(index)))
    ]
    step = DIRECTIONS.get(order.strip().lower()) if isinstance(order, str) else None
    time_column = _find_time_column(table, others, None if step else order)
    time_cells = [] if time_column is None else _read_time_cells(table, time_column)
    if step:
        found = _keep_order(range(len(rows))[::step], time_cells[::step])
    elif time_column is not None:
        found = _sort_by_time_cells(table, time_cells, counters, list(prices.values()))
        if order is not None:
            found = _correct_times_of_ids(table, found, time_column, others)
    elif counters and any(_has_name(table.names[index], _COUNTERS[0]) for index in others):
        found = RowOrder(_argsort(list(zip(*counters, strict=True))))
    else:
        found = RowOrder(range(len(rows)), guess=_explain_missing_times(source, others))
    return found._replace(rows=[rows[n] for n in found.rows])


def _has_name(name: str, pattern: re.Pattern[str]) -> bool:
    """Whether a name fits, or its last part, as that of `transaction.blockNumber`."""
    parts = name, name.rpartition(".")[2]
    return any(pattern.fullmatch(" ".join(split_words(part))) for part in parts)


def _correct_times_of_ids(
    table: InputTable, by_column: RowOrder, index: int, others: Sequence[int]
) -> RowOrder:
    """If the column of `order=` only numbers the rows, take their times from another, or none."""
    name = table.names[index]
    if TIME_NAME.search(name) or not cells.parse_counters(table.read_column(index)):
        return by_column
    dated = RowOrder(by_column.rows)
    if (other := _find_time_column(table, [n for n in others if n != index], None)) is not None:
        time_cells = _read_time_cells(table, other)
        dated = _keep_order(by_column.rows, [time_cells[row] for row in by_column.rows])
    if is_ordering_name(name) or not _ID_WORDS.isdisjoint(split_words(name)):
        return dated if dated.times else dated._replace(guess=dated.guess or by_column.guess)
    # With any other name, the numbers are ids if the rows' own dates are years away from them.
    if dated.times and by_column.times and dated.times[0] != dated.times[-1]:
        return dated if abs(dated.times[0] - by_column.times[0]).days > 365 else by_column
    return by_column


def _find_time_column(table: InputTable, indices: Sequence[int], order: object) -> int | None:
    """Return the chosen column; else the first with dates, with Unix times, or with such a name."""
    if order is not None:
        try:
            return table.find_column(order, "order")
        except InvalidInput as exc:
            exc.hint = f"{exc.hint} Or write {_ORDER_HINT}"
            raise
    first_cells = {index: table.read_column(index, slice(1))[0] for index in indices}
    named = [index for index in indices if TIME_NAME.search(table.names[index])]
    dates = [index for index in indices if cells.is_time(first_cells[index])]
    labels = [n for n in indices if n < table.index_count or (n == 0 and not table.names[0])]
    stamp_named = [index for index in indices if _STAMP_NAME.fullmatch(table.names[index])]
    stamps = [
        index
        for index in (*named, *stamp_named, *labels)
        if cells.are_unix_timestamps([first_cells[index]])
        or (index not in stamp_named and cells.parse_time_candidates([first_cells[index]]))
        if not any(_has_name(table.names[index], pattern) for pattern in _COUNTERS)
    ]
    return next(iter(dates or stamps or named), None)


def _read_time_cells(table: InputTable, index: int) -> list[Any]:
    """Return the time cell of each row. A column of dates and one of hours count as one."""
    column = table.read_column(index)
    if ":" not in str(column[0]) and cells.parse_time_candidates(column[:1]):
        for other, cell in enumerate(table.rows[0]):
            if _HOUR.fullmatch(str(cell)):
                pairs = zip(column, table.read_column(other), strict=True)
                return [f"{day} {hour}" for day, hour in pairs]
    return column


def _keep_order(rows: Sequence[int], time_cells: Sequence[Any]) -> RowOrder:
    """Keep this order of rows, and add their times if those agree with it."""
    readings = cells.parse_time_candidates(time_cells)
    ascending = [reading for reading in readings if sorted(reading) == reading]
    if readings and not ascending:
        return RowOrder(rows, guess="the dates are not in the order that order= specifies")
    return RowOrder(rows, ascending[0] if len(ascending) == 1 else None)


def _explain_missing_times(table: InputTable, indices: Sequence[int]) -> str:
    """Return a warning, unless the prices stand alone. Raises if a column may have the times."""
    is_bare = True
    for index in indices:
        sample = cells.sample_column(table, index)
        if cells.are_unix_timestamps(sample) and _is_monotonic(list(map(float, sample))):
            choice = table.format_choices([index])
            raise InvalidInput(
                f"no column is named as times are, but {choice} looks like Unix times",
                hint=f"pass order={choice} if it has the times; otherwise, pass {_ORDER_HINT}",
            ).with_code("ambiguous_column")
        column = table.read_column(index)
        is_label = index < table.index_count and all(map(cells.is_number, sample))
        is_bare &= not sample or is_label or is_row_numbering(column) or is_row_numbering(column, 1)
    if is_bare:
        return ""
    return f"no column has times, so the first row is the oldest; to override, set {_ORDER_HINT}"


def _sort_by_time_cells(
    table: InputTable,
    time_cells: Sequence[Any],
    counters: Sequence[Sequence[int]],
    prices: Sequence[float],
) -> RowOrder:
    # Neither a float nor a datetime keeps all digits of a round's id, or of a time in nanoseconds.
    ids = cells.parse_counters(time_cells)
    counters = [ids, *counters] if ids else counters

    def sort_and_deduplicate(times: Sequence[Any]) -> list[int]:
        keys = list(zip(times, *counters, strict=True)) if counters else times
        rows = _argsort(keys)
        ties = [[*group] for _, group in groupby(rows, keys.__getitem__)]
        conflicts = [tie for tie in ties if len({prices[row] for row in tie}) > 1]
        if not conflicts:
            return [tie[0] for tie in ties]
        if _is_monotonic(rows) and _are_trades(table, ties, prices):
            return rows
        first, *later = conflicts[0]
        second = next(row for row in later if prices[row] != prices[first])
        places = " and ".join(map(table.locate, sorted((first, second))))
        raise InvalidInput(
            f"{places} have the same time, and different prices",
            hint=f"keep the rows of one token; to use every row, write {_ORDER_HINT}",
        )

    readings = cells.parse_time_candidates(time_cells)
    if not readings:
        numbers = ids or cells.parse_numbers(time_cells)  # such as a spreadsheet's days
        if None in numbers:
            raise _make_date_error(table, time_cells)
        rows = sort_and_deduplicate(numbers)
        warning = (
            "the rows are sorted by numbers, with no times to confirm their order; "
            f"to override, set {_ORDER_HINT}"
        )
        return RowOrder(rows, guess="" if _is_monotonic(rows) else warning)
    readings = list(filter(_is_monotonic, readings)) or readings
    rows, *other_orders = map(sort_and_deduplicate, readings)
    is_year_unclear = cells.has_short_year(time_cells[0]) and not _is_monotonic(rows)
    if is_year_unclear or any(other != rows for other in other_orders):
        part = "year" if is_year_unclear else "month"
        raise InvalidInput(
            f"{table.locate(0)}: in {format_input(time_cells[0], 40)}, the day or the {part} could "
            "come first",
            hint=f"write the dates as 2024-01-31, or write {_ORDER_HINT}",
        )
    return RowOrder(rows, None if other_orders else [readings[0][row] for row in rows])


def _are_trades(table: InputTable, ties: Sequence[Sequence[int]], prices: Sequence[float]) -> bool:
    """Whether these groups of rows with equal times are trades of one pair, and not many pairs."""
    if len({len(tie) for tie in ties}) == 1:  # each time has a row for each token
        return False
    for index, name in enumerate(table.names):
        words = split_words(name)
        if words and words[-1] in _TOKEN_WORDS:
            column = table.read_column(index)
            if any(column[row] != column[tie[0]] for tie in ties for row in tie):
                return False
    groups = ([prices[row] for row in tie] for tie in ties)
    return all(max(group) <= MAX_TIE_RATIO * min(group) for group in groups)


def _make_date_error(table: InputTable, time_cells: Sequence[Any]) -> InvalidInput:
    problems = (
        f"{table.locate(row)}: got {format_input(cell, 40)}, expected a date"
        for row, cell in enumerate(time_cells)
        if not cells.parse_time_candidates([cell])
    )
    return InvalidInput(
        next(problems, "the dates have several formats"),
        hint=f"write all dates as 2024-01-31; or, to ignore them, write {_ORDER_HINT}",
    )


def _argsort(keys: Sequence[Any]) -> list[int]:
    """Return the indices that sort these keys. Equal keys follow the direction of the others."""
    return sorted(range(len(keys))[:: -1 if keys[0] > keys[-1] else 1], key=keys.__getitem__)


def _is_monotonic(values: list[Any]) -> bool:
    return sorted(values) in (values, values[::-1])
