"""Reads columns of prices and of times, as spreadsheets and exchanges write them.

A column has one format. So one cell that is clear, such as `31/01/2024`, settles all others.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from functools import lru_cache, partial
from typing import Any
from unicodedata import normalize

from grail import browser
from grail.user_input.number_formats import DECIMAL_MARKS, read_typed_number, split_number
from grail.user_input.tables.table import SAMPLE_ROWS, InputTable, is_missing_cell

_MISSING_MARKERS = {"", "-", "--", ".", "null", "none", "nan", "na", "n/a", "#n/a"}
_MISSING_MARKERS |= {"nil", "<nil>", "\\n"}

_PLAIN = re.compile(r"[0-9]{1,40}(\.[0-9]{0,40})?")
"""A shortcut past the grammar of numbers, for the usual cell of a long file."""

_TIME_OF_DAY = re.compile(r"(?i)(?:^|[\s,T/.-]+)(\d\d?(?::\d\d|[- ]?[AP]M\b).*)")
"""The time of day at the end of a date, with its zone."""

_ZONES = {"EST": -5, "EDT": -4, "CST": -6, "CDT": -5, "PST": -8, "PDT": -7, "CET": 1, "CEST": 2}
"""Hours ahead of UTC. dateutil leaves the names of zones to its caller."""

_NO_DAY = datetime.min  # noqa: DTZ901 -- stands for the parts that a date lacks
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def is_missing(cell: object) -> bool:
    """Whether a cell is empty, or has a mark for a missing value."""
    return (
        cell.strip().lower() in _MISSING_MARKERS if isinstance(cell, str) else is_missing_cell(cell)
    )


def sample_column(table: InputTable, index: int) -> list[Any]:
    """Return some cells from all over a column, in their order, without gaps."""
    cells = table.read_column(index, slice(None, None, len(table.rows) // SAMPLE_ROWS + 1))
    return [cell for cell in cells if not is_missing(cell)]


def parse_number(cell: Any, decimal_mark: str) -> float | None:
    """Parse the number in a cell with this decimal mark. A currency beside it is left out."""
    if isinstance(cell, str) and not (decimal_mark == "." and _PLAIN.fullmatch(cell)):
        if (number := split_number(cell, decimal_mark)) is None:
            return None
        cell = number.digits
    try:
        return None if isinstance(cell, bool) or not math.isfinite(n := float(cell)) else n
    except (TypeError, ValueError, OverflowError):
        return None


def is_number(cell: object) -> bool:
    """Whether a cell is a number with either decimal mark."""
    return any(parse_number(cell, mark) is not None for mark in DECIMAL_MARKS)


def parse_numbers(cells: Sequence[object], decimal_mark: str | None = None) -> list[float | None]:
    """Read prices, by default with the decimal mark that fits most of them. Other cells give None.

    If both marks fit, as in `998` and `1,002`, the wrong one makes the price jump a thousandfold.
    """

    def score_implausibility(values: Sequence[float | None]) -> tuple[int, float]:
        valid = [value for value in values if value is not None and value > 0] or [1]
        return values.count(None), round(math.log(max(valid)) - math.log(min(valid)), 6)

    if decimal_mark:
        return [parse_number(cell, decimal_mark) for cell in cells]
    if all(isinstance(cell, float) or _is_decimal(cell) for cell in cells):
        return [parse_number(cell, ".") for cell in cells]
    return min(
        ([parse_number(cell, mark) for cell in cells] for mark in DECIMAL_MARKS),
        key=score_implausibility,
    )


def _is_decimal(cell: object) -> bool:
    """Whether a cell has digits and a point that cannot separate thousands."""
    return isinstance(cell, str) and cell[-4:-3] != "." and bool(_PLAIN.fullmatch(cell))


def parse_counters(cells: Sequence[object]) -> list[int]:
    """Parse a column of integers, such as block numbers, with all digits; else return none."""
    counters = []
    for text in map(str, cells):
        digits = text.removesuffix(".0")
        if not digits.isdecimal() and (number := read_typed_number(digits)):
            digits = number.digits
        try:
            counters.append(int(digits, 16 if digits.startswith("0x") else 10))  # as a node writes
        except ValueError:
            return []
    return counters


def are_unix_timestamps(cells: Sequence[Any]) -> bool:
    """Whether all cells look like Unix times of the years 2001 to 2039, in any unit."""
    with suppress(ValueError, TypeError, OverflowError):
        return bool(cells) and all(2001 <= _parse_unix_time(cell).year < 2040 for cell in cells)
    return False


def is_time(cell: object) -> bool:
    """Whether a cell is a date or a time, and no plain number."""
    return not is_number(cell) and bool(parse_time_candidates([cell]))


def parse_time_candidates(cells: Sequence[object]) -> list[list[datetime]]:
    """Return each reading of the cells as times in UTC. `01/02/2024` has two, `soon` has none."""
    for parse in (_parse_iso_time, _parse_unix_time):
        if exact_times := _parse_all_as_utc(parse, cells):
            return [exact_times]
    day_first = _parse_all_as_utc(partial(_parse_freeform_datetime, day_first=True), cells)
    month_first = _parse_all_as_utc(partial(_parse_freeform_datetime, day_first=False), cells)
    return list(filter(None, [day_first] if day_first == month_first else [day_first, month_first]))


def has_short_year(cell: object) -> bool:
    """Whether a date is like `24-01-30`, whose first two digits could also be the year."""
    return bool(re.match(r"\d\d\D\d\d?\D\d\d(?!\d)", str(cell)))


def _parse_all_as_utc(parse: Callable[[Any], datetime], cells: Sequence[object]) -> list[datetime]:
    try:
        return [t.astimezone(UTC) if t.tzinfo else t.replace(tzinfo=UTC) for t in map(parse, cells)]
    except (ValueError, TypeError, ArithmeticError):
        return []


def _parse_iso_time(cell: Any) -> datetime:
    text = str(cell).removesuffix(" UTC")
    if compact := re.fullmatch(r"((?:19|20)\d{6}) ?(\d{4}|\d{6}|\d\d:.*)", text):
        text = f"{compact[1]}T{compact[2]}"
    if not isinstance(cell, date) and not re.match(r"\d{4}-|\d{8}(T|$)", text):
        raise ValueError(cell)
    return datetime.fromisoformat(text)


def _parse_unix_time(cell: Any) -> datetime:
    """Read seconds since 1970, or their thousandths, millionths or billionths."""
    seconds = float(cell)
    if not 10**8 < seconds < 10**19:
        raise ValueError(cell)
    while seconds > 10**10:
        seconds /= 1_000
    return _EPOCH + timedelta(seconds=seconds)


def _parse_freeform_datetime(cell: Any, *, day_first: bool) -> datetime:
    """Read a date as people write it. Days and hours repeat, so each is parsed only once."""
    if not isinstance(cell, str) or len(cell) > 100 or is_number(cell):  # 1012.5 is no month
        raise ValueError(cell)
    text = normalize("NFKC", cell).strip(" '").removesuffix(" UTC")
    day, *hour = _TIME_OF_DAY.split(text, maxsplit=1)
    return datetime.combine(
        _parse_date(day, day_first=day_first), _parse_time_of_day(hour[0]) if hour else time()
    )


@lru_cache(maxsize=4096)
def _parse_date(text: str, *, day_first: bool) -> date:
    browser.load_package("dateutil", "reading a date")
    from dateutil import parser

    text = re.sub(r"[\s/.,年月년월-]+", " ", text).strip("日일 ")
    digits = re.findall(r"\d+", text)
    has_year_first = bool(digits) and len(digits[0]) > 2
    moment = parser.parse(text, default=_NO_DAY, dayfirst=day_first and not has_year_first)
    # dateutil tries another order where this one gives no date, and fills in what is missing.
    if len(digits) == 3:
        day, month = (2, 1) if has_year_first else (0, 1) if day_first else (1, 0)
        if (moment.day, moment.month) != (int(digits[day]), int(digits[month])):
            raise ValueError(text)
    if moment.year < 1000 or not re.search(r"\w\W+\w|\d{8}|\d[a-zA-Z]{3}\d", text):
        raise ValueError(text)
    is_last_century = moment.year > 2068 and str(moment.year) not in digits  # as in POSIX
    return moment.date().replace(year=moment.year - 100 * is_last_century)


@lru_cache(maxsize=4096)
def _parse_time_of_day(text: str) -> time:
    browser.load_package("dateutil", "reading a time")
    from dateutil import parser

    # JavaScript's GMT+0100 is ahead of UTC, but dateutil would read it as POSIX does.
    text = re.sub(r"(?i)(GMT|UTC)(?=[-+])|\(.*\)|-(?=[AP]M)", " ", text)
    return parser.parse(text, default=_NO_DAY, tzinfos=_resolve_utc_offset).timetz()


def _resolve_utc_offset(name: str | None, offset: int | None) -> Any:
    if offset is None and name is not None and name not in _ZONES:
        raise ValueError(name)
    return offset if offset is not None or name is None else 3_600 * _ZONES[name]
