"""Reads the market's prices from a list, a frame or a file."""

from __future__ import annotations

import re
import warnings
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import Any

from grail.client.lists.sources import SAMPLE, Form, Row, Wanted, file_name, source_of
from grail.comparison import cells
from grail.display.user_input import as_given, nearest
from grail.errors import InvalidInput

MAX_MOVE = 10**9
"""Maximum ratio of the highest price to the lowest. Amounts of 64 bits cannot follow more."""

_PRICE_NAMES = ("adj close", "close", "closing", "price", "last", "mid", "rate")
"""Words in the name of a column of prices. An earlier one wins."""

_TIME_NAME = re.compile(r"(?i)date|datum|time|zeit|unix|^(day|ts)$|_at$")


@dataclass(frozen=True)
class Prices:
    """Prices from the oldest to the newest, with their times if those are known."""

    path: Sequence[float]
    times: Sequence[datetime] | None = None
    about: str = ""


def read_prices(given: Any, column: Any = None, order: Any = None) -> Prices:  # noqa: ARG001
    """Read a list, a Series, a DataFrame or a CSV file. Raises `InvalidInput`.

    Rows with dates are put in their order. Rows without a price are left out, with a warning.
    """
    given = Path(given).expanduser() if isinstance(given, str) else given
    where = file_name(given) or "prices"
    try:
        head, rows = _table(given)
        at = _price_column(head, rows, column)
        prices, doubts = _read(head, rows, at)
    except InvalidInput as exc:
        raise type(exc)(f"{where}: {exc}", hint=exc.hint) from None
    for doubt in doubts:
        warnings.warn(f"{where}: {doubt}", stacklevel=3)
    return prices


def _table(given: Any) -> tuple[list[str], list[Row]]:
    """The names of the columns, and rows of as many cells. Without a header, names are empty."""
    if hasattr(given, "iloc"):
        given = given.to_frame(given.name or "price") if given.ndim == 1 else given
        if given.index.nlevels == 1 and given.index.dtype.kind not in "iuf":
            given = given.rename_axis(given.index.name or "time")
    source = source_of(given, Wanted("prices", 1, 1, _is_data))
    rows, head = source.rows, [*source.head.cells] if source.head else []
    if source.form is Form.ITEMS:
        rows = [Row(at, item if isinstance(item, list | tuple) else [item]) for at, [item] in rows]
    elif source.form is Form.TEXT:
        head, rows = _below_header(
            [row for row in rows if not row.cells[0].startswith(("# ", "```"))]
        )
    if len(rows) < 2:
        raise InvalidInput(f"got {'one row' if rows else 'no rows'}, expected at least two prices")
    head = head or [""] * max(len(row.cells) for row in rows[:SAMPLE])
    for place, row in rows:
        if not all(map(cells.is_missing, row[len(head) :])):
            raise InvalidInput(
                f"{place} has {len(row)} cells, expected {len(head)}",
                hint='put a number with a comma between quotes: "1,234.5"',
            )
    return head, [Row(at, [*row, *[""] * len(head)][: len(head)]) for at, row in rows]


def _is_data(row: Sequence[str]) -> bool:
    return any(map(cells.is_number, row))


def _below_header(rows: list[Row]) -> tuple[list[str], list[Row]]:
    """Split off the header, and the titles around it. They have no numbers and no dates."""
    is_text = [not _is_data(row) and not any(map(cells.is_time, row)) for _, row in rows[:SAMPLE]]
    data = next((at for at in range(len(is_text)) if not any(is_text[at : at + 2])), len(is_text))
    if not (above := [at for at in range(data) if is_text[at]]):
        return [], rows

    def rank(at: int) -> tuple[bool, bool, int, int]:
        filled = sum(map(bool, rows[at].cells))
        return filled > 1, bool(_by_name(rows[at].cells)), filled, at

    at = max(above, key=rank)
    head = [*rows[at].cells]
    body = [row for row in rows[at + 1 :] if row.cells != rows[at].cells]
    if len(head) > 1:
        return head, body[sum(n > at and rows[n].cells != head for n in above) :]
    if body and len(body[0].cells) > 1 and cells.times(body[0].cells[:1]):
        return [], body  # it was a title
    return head, [Row(place, [",".join(row)]) for place, row in body]  # commas of numbers


def _by_name(head: Sequence[str]) -> list[int]:
    """The columns whose names fit a price best."""
    names = [
        " ".join(re.findall(r"[a-z]+", re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name).lower()))
        for name in head
    ]
    for word in _PRICE_NAMES:
        found = [at for at, name in enumerate(names) if f" {word} " in f" {name} "]
        if found := [at for at in found if not _TIME_NAME.search(head[at])]:
            return found
    return []


def _price_column(head: Sequence[str], rows: Sequence[Row], column: str | None) -> int:
    if column is not None:
        wanted = str(column).strip().casefold()
        found = [at for at, name in enumerate(head) if name.casefold() == wanted]
        if len(found) != 1:
            raise InvalidInput(
                f"{len(found)} columns are called {as_given(column)}, expected one",
                hint=nearest(str(column), head) or f"there are: {_listed(head)}",
            )
        return found[0]
    sample = [*zip(*(row.cells for row in rows[:: len(rows) // SAMPLE + 1]), strict=True)]
    numeric = [
        at
        for at, name in enumerate(head)
        if any(map(cells.is_number, sample[at])) and not _TIME_NAME.search(name)
    ]
    if len(numeric) > 1 and not head[0] and cells.times(sample[0]):
        numeric = [at for at in numeric if at]
    named = [numeric[at] for at in _by_name([head[at] for at in numeric])]
    found = named or [at for at in numeric if head[at]] or numeric
    if not found:
        raise InvalidInput(
            f"no column has prices; {rows[0].place} is {as_given([*rows[0].cells])}",
            hint="give a column of numbers, such as 1234.5",
        )
    if len(found) > 1:
        names = _listed([head[at] for at in found])
        raise InvalidInput(
            f"got {len(found)} columns that could have the prices, expected one",
            hint=f"choose with column=: {names}" if names else "add a header, such as date,price",
        )
    return found[0]


def _listed(names: Sequence[str]) -> str:
    return ", ".join(as_given(name, 40) for name in names[:20] if name)


def _time_column(head: Sequence[str], rows: Sequence[Row], price: int) -> list[Any] | None:
    """The cells that say when. A column of dates and one of hours count as one."""
    first = {at: rows[0].cells[at] for at in range(len(head)) if at != price}
    named = [at for at in first if _TIME_NAME.search(head[at])]
    dated = [at for at in first if cells.is_time(first[at])]
    stamped = [at for at in first if (at in named or not head[at]) and cells.times([first[at]])]
    hours = [at for at in first if re.fullmatch(r"\d\d?:\d\d(:\d\d)?( [AP]M)?", str(first[at]))]
    if not (found := dated or stamped or named):
        return None
    if dated and hours and ":" not in str(first[dated[0]]):
        return [f"{row.cells[dated[0]]} {row.cells[hours[0]]}" for row in rows]
    return [row.cells[found[0]] for row in rows]


def _read(head: Sequence[str], rows: list[Row], at: int) -> tuple[Prices, list[str]]:
    """The prices of a column, and what the user should know about them."""
    left_out = [row for row in rows if cells.is_missing(row.cells[at]) or _is_summary(row)]
    places, doubts = {row.place for row in left_out}, []
    rows = [row for row in rows if row.place not in places]
    if left_out:
        doubts.append(f"rows without a price are left out: {len(places):,}, first {left_out[0][0]}")
    values = []
    for row, value in zip(rows, cells.numbers([row.cells[at] for row in rows]), strict=True):
        if value is None or value <= 0:
            raise InvalidInput(
                f"{row.place}: got {as_given(row.cells[at], 40)}, expected a price above 0",
                hint="write all prices in one way, such as 1234.5",
            )
        values.append(value)
    if len(values) < 2:
        raise InvalidInput(f"got {len(values)} prices, expected at least 2")
    if max(values) > MAX_MOVE * min(values):
        raise InvalidInput(f"got {min(values):g} and {max(values):g}: over {MAX_MOVE:,} times more")
    when = _time_column(head, rows, at)
    if when is None:
        return Prices(values), doubts
    if not (readings := cells.times(when)):
        if None not in (counts := cells.numbers(when)):  # such as a spreadsheet's numbers of days
            return Prices([values[n] for n in _order(counts, rows)]), doubts
        odd = next((n for n, cell in enumerate(when) if not cells.times([cell])), None)
        raise InvalidInput(
            "the dates have several formats"
            if odd is None
            else f"{rows[odd].place}: got {as_given(when[odd], 40)}, expected a date",
            hint="write all dates as 2024-01-31, or give only the prices, the oldest first",
        )
    readings = [each for each in readings if _is_sorted(each)] or readings
    order, *others = (_order(each, rows) for each in readings)
    if any(other != order for other in others):
        raise InvalidInput(
            f"{rows[0].place}: in {as_given(when[0], 40)}, the day or the month could come first",
            hint="write the dates as 2024-01-31",
        )
    times = None if others else [readings[0][n] for n in order]
    return Prices([values[n] for n in order], times), doubts


def _is_summary(row: Row) -> bool:
    first = next((cell for cell in row.cells if isinstance(cell, str) and cell), "")
    return bool(re.match(r"(?i)(grand |sub)?(total|sum|average|mean)\b", first))


def _is_sorted(times: Sequence[datetime]) -> bool:
    return sorted(times) in ([*times], [*reversed(times)])


def _order(times: Sequence[Any], rows: Sequence[Row]) -> list[int]:
    """The numbers of the rows, from the oldest. Raises `InvalidInput` if a time comes twice."""
    order = sorted(range(len(times)), key=times.__getitem__)
    for one, other in pairwise(order):
        if times[one] == times[other]:
            raise InvalidInput(
                f"{rows[one].place} and {rows[other].place} have the same time",
                hint="keep the rows of one token, and one price for each time",
            )
    return order
