"""Reads columns of prices and of times, as spreadsheets and exchanges write them.

A column has one format. So one cell that is clear, such as `31/01/2024`, settles all others.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from functools import partial
from typing import Any
from unicodedata import normalize

from grail.client.lists.sources import UNREADABLE, is_gap

_GAPS = {"", "-", ".", "null", "none", "nan", "na", "n/a", "#n/a"}

_CURRENCY = rf"(?:[A-Z]{{0,2}}[$€£¥₿{UNREADABLE}]|[A-Z]{{3,4}})?"
_AMOUNT = re.compile(rf"{_CURRENCY}\s*([-+]?[\d.,][\d.,'’\s{UNREADABLE}eE+-]*?)\s*{_CURRENCY}")

_NUMBER = {
    mark: re.compile(
        rf"[-+]?(\d*|[1-9]\d{{0,2}}([{group}'’\s{UNREADABLE}]\d{{2,3}})*(?<=\d{{3}}))"
        rf"([{mark}]\d*)?([eE][-+]?\d+)?"
    )
    for mark, group in (".,", ",.")
}
"""The form of a number, for each decimal mark."""

_DAYS = ["%Y %m %d", "%d %m %Y", "%m %d %Y", "%d %m %y", "%m %d %y", "%Y %m"]
_DAYS += [
    form.replace("M", month)
    for form in ("M %d %Y", "%d M %Y", "%d M %y", "M %Y")
    for month in ("%b", "%B")
]
_HOURS = ["", " %H:%M", " %H:%M:%S", " %H:%M:%S %f", " %I:%M %p", " %I:%M:%S %p"]

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def is_missing(cell: object) -> bool:
    """Whether a cell is empty, or has a mark for a missing value."""
    return cell.strip().lower() in _GAPS if isinstance(cell, str) else is_gap(cell)


def number(cell: Any, mark: str) -> float | None:
    """The number in a cell, if its decimal mark is `mark`. A currency beside it is left out."""
    if isinstance(cell, str):
        found = len(cell) < 100 and _AMOUNT.fullmatch(normalize("NFKC", cell).strip().lstrip("'"))
        if not found or not _NUMBER[mark].fullmatch(found[1]):
            return None
        cell = re.sub(rf"[^\d{mark}eE+-]", "", found[1]).replace(",", ".")
    try:
        return None if isinstance(cell, bool) or not math.isfinite(n := float(cell)) else n
    except (TypeError, ValueError, OverflowError):
        return None


def is_number(cell: object) -> bool:
    """Whether a cell is a number with either decimal mark."""
    return any(number(cell, mark) is not None for mark in _NUMBER)


def numbers(cells: Sequence[object]) -> list[float | None]:
    """Read prices with the decimal mark that fits most of them. Other cells give None.

    If both marks fit, as in `998` and `1,002`, the wrong one makes the price jump a thousandfold.
    """

    def doubt(read: Sequence[float | None]) -> tuple[int, float]:
        valid = [each for each in read if each is not None and each > 0] or [1]
        return read.count(None), round(math.log(max(valid)) - math.log(min(valid)), 6)

    return min(([number(cell, mark) for cell in cells] for mark in _NUMBER), key=doubt)


def is_time(cell: object) -> bool:
    """Whether a cell is a date or a time, and no plain number."""
    return not is_number(cell) and bool(times([cell]))


def times(cells: Sequence[object]) -> list[list[datetime]]:
    """Each way to read all cells as times in UTC. `01/02/2024` has two, and `soon` has none."""
    found: list[list[datetime]] = []
    for read in _time_readers():
        with suppress(ValueError, TypeError, OverflowError):
            moments = [read(cell) for cell in cells]
            moments = [t.astimezone(UTC) if t.tzinfo else t.replace(tzinfo=UTC) for t in moments]
            found += [moments] * (moments not in found)
            if read is _iso:
                break
    return found


def _time_readers() -> Iterator[Callable[[Any], datetime]]:
    yield from (_iso, _unix)
    yield from (partial(_formatted, day + hour) for day in _DAYS for hour in _HOURS)


def _iso(cell: Any) -> datetime:
    if not isinstance(cell, date) and not re.match(r"\d{4}-|\d{8}(T|$)", str(cell)):
        raise ValueError(cell)
    return datetime.fromisoformat(str(cell).removesuffix(" UTC"))


def _unix(cell: Any) -> datetime:
    """Read seconds since 1970, or their thousandths, millionths or billionths."""
    seconds = float(cell)
    if not 10**8 < seconds < 10**19:
        raise ValueError(cell)
    while seconds > 10**10:
        seconds /= 1_000
    return _EPOCH + timedelta(seconds=seconds)


def _formatted(form: str, cell: Any) -> datetime:
    if is_number(cell):  # 1012.5 is no month
        raise ValueError(cell)
    text = re.sub(r"[\s/.,-]+", " ", cell).strip().removesuffix(" UTC")
    # a spreadsheet leaves out the time of midnight
    return datetime.strptime(text, form if ":" in text else re.split(" %[HI]", form)[0])  # noqa: DTZ007
