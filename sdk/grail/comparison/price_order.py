"""Puts the rows of a table of prices in the order of time."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from itertools import pairwise
from statistics import median_low
from typing import Any, NamedTuple

from grail.comparison import cells
from grail.comparison.price_table import QUANTITIES, TIME_NAME, PriceTable, split_words
from grail.errors import InvalidInput
from grail.user_input.short_repr import as_given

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


class RowOrder(NamedTuple):
    """The numbers of the rows from the oldest, their times if known, and what was guessed."""

    rows: Sequence[int]
    times: Sequence[datetime] | None = None
    guess: str = ""


def is_ordering_column(table: PriceTable, index: int) -> bool:
    """Whether a column has times or counts blocks, so that it has no prices."""
    name = table.name(index)
    if TIME_NAME.search(name) or any(
        pattern.fullmatch(" ".join(split_words(name))) for pattern in _COUNTERS
    ):
        return True
    return bool(_STAMP_NAME.fullmatch(name)) and cells.are_unix_timestamps(
        table.sample_column(index)
    )


def sort_rows_by_time(
    table: PriceTable, price_column: int, prices: Mapping[int, float], order: object
) -> RowOrder:
    """Order the rows that have `prices`. `order` is a direction, a column, or None.

    A time that comes twice with one price counts once. Raises `InvalidInput`.
    """
    rows = [*prices]
    other_columns = [index for index in range(len(table.columns)) if index != price_column]
    counters = _read_counter_columns(table, other_columns, rows)
    if isinstance(order, str) and (step := DIRECTIONS.get(order.strip().lower())):
        return _keep_explicit_order(table, other_columns, rows[::step])
    if order is not None:
        try:
            index = table.find_column(order, "order")
        except InvalidInput as exc:
            exc.hint = f"{exc.hint} Or write {_ORDER_HINT}"
            raise
        return _sort_by_time_cells(table, _get_time_cells(table, index, rows), counters, prices)
    if (time_column := _find_time_column(table, other_columns, rows[0])) is not None:
        return _sort_by_time_cells(
            table, _get_time_cells(table, time_column, rows), counters, prices
        )
    if counters and any(
        _COUNTERS[0].fullmatch(" ".join(split_words(table.name(n)))) for n in other_columns
    ):
        return RowOrder([rows[n] for n in _argsort([*zip(*counters, strict=True)])])
    for index in other_columns:
        time_cells = _get_time_cells(table, index, rows)
        if not cells.are_unix_timestamps(time_cells) or QUANTITIES.intersection(
            split_words(table.name(index))
        ):
            continue
        if _is_strictly_monotonic(
            times := cells.parse_time_candidates(time_cells)[0]
        ) and _are_spaced_as_times(times):
            choice = table.format_column_choices([index])
            raise InvalidInput(
                f"no column is named as times are, but {choice} looks like Unix times",
                hint=f"pass order={choice} if it has the times; otherwise, pass {_ORDER_HINT}",
            ).with_code("ambiguous_column")
    is_bare = all(
        not table.sample_column(index) or is_row_numbering(table.columns[index])
        for index in other_columns
    )
    warning = (
        "no column has times, so the first row is taken as the oldest; "
        f"to override, set {_ORDER_HINT}"
    )
    return RowOrder(rows, guess="" if is_bare else warning)


def _keep_explicit_order(
    table: PriceTable, other_columns: Sequence[int], rows: Sequence[int]
) -> RowOrder:
    """Keep this order of rows, and add their times if those agree with it."""
    time_column = _find_time_column(table, other_columns, rows[0])
    readings = (
        []
        if time_column is None
        else cells.parse_time_candidates(_get_time_cells(table, time_column, rows))
    )
    ascending_readings = [reading for reading in readings if sorted(reading) == reading]
    warning = (
        "the dates are not in the order that order= specifies"
        if readings and not ascending_readings
        else ""
    )
    return RowOrder(rows, ascending_readings[0] if len(ascending_readings) == 1 else None, warning)


def _read_counter_columns(
    table: PriceTable, other_columns: Sequence[int], rows: Sequence[int]
) -> list[list[Any]]:
    """The numbers of blocks, and of the events in a block."""
    counters = []
    for pattern in _COUNTERS:
        for index in other_columns:
            if pattern.fullmatch(" ".join(split_words(table.name(index)))):
                counts = [cells.parse_integer(table.columns[index][row]) for row in rows]
                counters += [counts] * (None not in counts)
    return counters


def is_row_numbering(column: Sequence[Any]) -> bool:
    """Whether a column counts from 0 or 1."""
    first = cells.parse_integer(column[0])
    return first in {0, 1} and all(
        cells.parse_integer(c) == n for n, c in enumerate(column, first or 0)
    )


def _find_time_column(table: PriceTable, other_columns: Sequence[int], row: int) -> int | None:
    first_cells = {index: table.columns[index][row] for index in other_columns}
    named_columns = [index for index in other_columns if TIME_NAME.search(table.name(index))]
    date_columns = [index for index in other_columns if cells.is_time(first_cells[index])]
    timestamp_columns = [
        index
        for index in other_columns
        if (
            (index in named_columns or not table.name(index))
            and cells.parse_time_candidates([first_cells[index]])
        )
        or (
            _STAMP_NAME.fullmatch(table.name(index))
            and cells.are_unix_timestamps([first_cells[index]])
        )
    ]
    # pandas' 0, 1, ..
    for index in [
        index for index in timestamp_columns if table.labels[index] and not table.name(index)
    ]:
        if not all(
            map(_are_spaced_as_times, cells.parse_time_candidates(table.columns[index][:1_000]))
        ):
            timestamp_columns.remove(index)
    return next(iter(date_columns or timestamp_columns or named_columns), None)


def _get_time_cells(table: PriceTable, index: int, rows: Sequence[int]) -> list[Any]:
    """Return the time cell of each row. A column of dates and one of hours count as one."""
    column = table.columns[index]
    if ":" not in str(column[rows[0]]) and cells.parse_time_candidates([column[rows[0]]]):
        for hours in table.columns:
            if re.fullmatch(r"(?i)\d\d?:\d\d(:\d\d(\.\d+)?)?( ?[AP]M)?", str(hours[rows[0]])):
                return [f"{column[row]} {hours[row]}" for row in rows]
    return [column[row] for row in rows]


def _sort_by_time_cells(
    table: PriceTable,
    time_cells: Sequence[Any],
    counters: Sequence[Sequence[Any]],
    prices: Mapping[int, float],
) -> RowOrder:
    rows = [*prices]
    # Neither a float nor a datetime keeps all digits of a round's id, or of a time in nanoseconds.
    ids = cells.parse_ids(time_cells)
    counters = [ids, *counters] if ids else counters

    def sort_and_deduplicate(times: Sequence[Any]) -> list[int]:
        keys = [*zip(times, *counters, strict=True)] if counters else times
        first, *later = _argsort(keys)
        indices = [first]
        for n in later:
            if keys[n] != keys[indices[-1]]:
                indices.append(n)
            elif prices[rows[n]] != prices[rows[indices[-1]]]:
                first_place, second_place = map(
                    table.locate_row, sorted((rows[indices[-1]], rows[n]))
                )
                raise InvalidInput(
                    f"{first_place} and {second_place} have the same time, and different prices",
                    hint=f"keep the rows of one token; to use every row, write {_ORDER_HINT}",
                )
        return indices

    if not (readings := cells.parse_time_candidates(time_cells)):
        # such as a spreadsheet's numbers of days
        if None not in (counts := ids or cells.parse_numbers(time_cells)):
            order = sort_and_deduplicate(counts)
            warning = (
                "the rows are sorted by numbers, with no times to confirm their order; "
                f"to override, set {_ORDER_HINT}"
            )
            is_clear = sorted(order) in (order, order[::-1])
            return RowOrder([rows[n] for n in order], guess="" if is_clear else warning)
        bad_index = next(
            (n for n, cell in enumerate(time_cells) if not cells.parse_time_candidates([cell])),
            None,
        )
        raise InvalidInput(
            "the dates have several formats"
            if bad_index is None
            else f"{table.locate_row(rows[bad_index])}: got {as_given(time_cells[bad_index], 40)}, "
            "expected a date",
            hint=f"write all dates as 2024-01-31; or, to ignore them, write {_ORDER_HINT}",
        )
    readings = [
        reading for reading in readings if sorted(reading) in (reading, reading[::-1])
    ] or readings
    order, *other_orders = map(sort_and_deduplicate, readings)
    if any(other != order for other in other_orders):
        raise InvalidInput(
            f"{table.locate_row(rows[0])}: in {as_given(time_cells[0], 40)}, "
            "the day or the month could come first",
            hint=f"write the dates as 2024-01-31, or write {_ORDER_HINT}",
        )
    guess = ""
    if sorted(order) not in (order, order[::-1]) and cells.is_year_assumed(time_cells, readings[0]):
        guess = (
            f"{as_given(time_cells[0], 40)} is read as {readings[0][0].date()}, "
            "and the rows are sorted"
        )
        guess += "; to override, use four-digit years or set order="
    times = None if other_orders else [readings[0][n] for n in order]
    return RowOrder([rows[n] for n in order], times, guess)


def _argsort(keys: Sequence[Any]) -> list[int]:
    """Return the indices that sort these keys. Equal keys follow the direction of the others."""
    return sorted(range(len(keys))[:: -1 if keys[0] > keys[-1] else 1], key=keys.__getitem__)


def _is_strictly_monotonic(times: Sequence[datetime]) -> bool:
    return all(a < b for a, b in pairwise(times)) or all(a > b for a, b in pairwise(times))


def _are_spaced_as_times(times: Sequence[datetime]) -> bool:
    """Whether numbers that could be Unix times are whole hours, or mostly under a month, apart.

    A reserve of 2 * 10**9 units that moves by 1 % would jump by 231 days.
    """
    steps = [later - earlier for earlier, later in pairwise(sorted(times))]
    is_on_grid = not any(step % timedelta(hours=1) for step in steps)
    return is_on_grid or median_low(steps) <= timedelta(days=32)
