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
from grail.client.lists.sources import UNREADABLE, is_missing_cell

_GAPS = {"", "-", ".", "null", "none", "nan", "na", "n/a", "#n/a", "<nil>", "nil", "--", "\\n"}

_PLAIN = re.compile(r"[0-9]{1,40}(\.[0-9]{0,40})?")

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

_HOUR = re.compile(r"(?i)(?:^|[\s,T/.-]+)(\d\d?(?::\d\d|[- ]?[AP]M\b).*)")
"""The time of day at the end of a date, with its zone."""

_ZONES = {"EST": -5, "EDT": -4, "CST": -6, "CDT": -5, "PST": -8, "PDT": -7, "CET": 1, "CEST": 2}
"""Hours ahead of UTC. dateutil leaves the names of zones to its caller."""

_NO_DAY = datetime.min  # noqa: DTZ901 -- stands for the parts that a date lacks
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def is_missing(cell: object) -> bool:
    """Whether a cell is empty, or has a mark for a missing value."""
    return cell.strip().lower() in _GAPS if isinstance(cell, str) else is_missing_cell(cell)


def number(cell: Any, mark: str) -> float | None:
    """The number in a cell, if its decimal mark is `mark`. A currency beside it is left out."""
    if isinstance(cell, str) and not (mark == "." and _PLAIN.fullmatch(cell)):
        # Data sites write 0.000005 as 0.0₅5.
        cell = re.sub("0([₀-₉]{1,2})", lambda zeros: "0" * int(normalize("NFKC", zeros[1])), cell)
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

    if all(isinstance(cell, float) or _is_decimal(cell) for cell in cells):
        return [number(cell, ".") for cell in cells]
    return min(([number(cell, mark) for cell in cells] for mark in _NUMBER), key=doubt)


def _is_decimal(cell: object) -> bool:
    """Whether a cell has digits and a point that cannot separate thousands."""
    return isinstance(cell, str) and cell[-4:-3] != "." and bool(_PLAIN.fullmatch(cell))


def count(cell: object) -> int | None:
    """The whole number in a cell, such as a block's. A node writes it in hexadecimal."""
    text = re.sub(r"\.0$|[,. ](?=\d{3})", "", str(cell)[:100])
    with suppress(ValueError):
        return int(text, 16 if text.startswith("0x") else 10)
    return None


def are_stamps(cells: Sequence[Any]) -> bool:
    """Whether all cells look like Unix times of the years 2001 to 2039, in any unit."""
    with suppress(ValueError, TypeError, OverflowError):
        return bool(cells) and all(2001 <= _unix(cell).year < 2040 for cell in cells)
    return False


def is_time(cell: object) -> bool:
    """Whether a cell is a date or a time, and no plain number."""
    return not is_number(cell) and bool(times([cell]))


def times(cells: Sequence[object]) -> list[list[datetime]]:
    """Each way to read all cells as times in UTC. `01/02/2024` has two, and `soon` has none."""
    for read in (_iso, _unix):
        if exact := _all(read, cells):
            return [exact]
    found: list[list[datetime]] = []
    for parts in ("dmy", "mdy", "ymd"):
        if parts == "ymd" and any(sorted(each) in (each, each[::-1]) for each in found):
            break  # few files begin a date with two digits of its year
        if (moments := _all(partial(_written, parts), cells)) and moments not in found:
            found += [moments] * (parts != "ymd" or _may_begin_with_year(moments, found))
    return found


def _may_begin_with_year(moments: list[datetime], others: list[list[datetime]]) -> bool:
    """Whether `24-01-30` competes with other readings. Days that are read as years span decades."""
    own, *spans = (max(each) - min(each) for each in (moments, *others))
    factor = 10 if sorted(moments) in (moments, moments[::-1]) else 0.1
    return all(own <= factor * span for span in spans)


def is_year_assumed(cells: Sequence[object], moments: Sequence[datetime]) -> bool:
    """Whether these cells also give other times, if their first two digits are the year."""
    is_short = re.match(r"\d\d\D", str(cells[0]))
    return bool(is_short) and _all(partial(_written, "ymd"), cells) not in ([], moments)


def _all(read: Callable[[Any], datetime], cells: Sequence[object]) -> list[datetime]:
    try:
        return [t.astimezone(UTC) if t.tzinfo else t.replace(tzinfo=UTC) for t in map(read, cells)]
    except (ValueError, TypeError, ArithmeticError):
        return []


def _iso(cell: Any) -> datetime:
    text = str(cell).removesuffix(" UTC")
    if compact := re.fullmatch(r"((?:19|20)\d{6}) ?(\d{4}|\d{6}|\d\d:.*)", text):
        text = f"{compact[1]}T{compact[2]}"
    if not isinstance(cell, date) and not re.match(r"\d{4}-|\d{8}(T|$)", text):
        raise ValueError(cell)
    return datetime.fromisoformat(text)


def _unix(cell: Any) -> datetime:
    """Read seconds since 1970, or their thousandths, millionths or billionths."""
    seconds = float(cell)
    if not 10**8 < seconds < 10**19:
        raise ValueError(cell)
    while seconds > 10**10:
        seconds /= 1_000
    return _EPOCH + timedelta(seconds=seconds)


def _written(parts: str, cell: Any) -> datetime:
    """Read a date as people write it. Days and hours repeat, so each is parsed only once."""
    if not isinstance(cell, str) or len(cell) > 100 or is_number(cell):  # 1012.5 is no month
        raise ValueError(cell)
    text = normalize("NFKC", cell).strip(" '").removesuffix(" UTC")
    day, *hour = _HOUR.split(text, maxsplit=1)
    return datetime.combine(_day(day, parts), _hour(hour[0]) if hour else time())


@lru_cache(maxsize=4096)
def _day(text: str, parts: str) -> date:
    """Read a day. Three short numbers must be in the order `parts`, such as "dmy"."""
    browser.load("dateutil", "reading a date")
    from dateutil import parser

    text = re.sub(r"[\s/.,年月년월-]+", " ", text).strip("日일 ")
    digits = re.findall(r"\d+", text)
    has_year_first = bool(digits) and len(digits[0]) > 2
    day_first, year_first = parts == "dmy" and not has_year_first, parts == "ymd"
    found = parser.parse(text, default=_NO_DAY, dayfirst=day_first, yearfirst=year_first)
    # dateutil tries another order where this one gives no date, and fills in what is missing.
    is_swapped = len(digits) == 3 and found.month != int(digits[has_year_first or parts.index("m")])
    if is_swapped or found.year < 1000 or not re.search(r"\w\W+\w|\d{8}|\d[a-zA-Z]{3}\d", text):
        raise ValueError(text)
    if len(digits) == 3 and not has_year_first and found.day != int(digits[parts.index("d")]):
        raise ValueError(text)
    is_last_century = found.year > 2068 and str(found.year) not in digits  # as in POSIX
    return found.date().replace(year=found.year - 100 * is_last_century)


@lru_cache(maxsize=4096)
def _hour(text: str) -> time:
    browser.load("dateutil", "reading a time")
    from dateutil import parser

    # JavaScript's GMT+0100 is ahead of UTC, but dateutil would read it as POSIX does.
    text = re.sub(r"(?i)(GMT|UTC)(?=[-+])|\(.*\)|-(?=[AP]M)", " ", text)
    return parser.parse(text, default=_NO_DAY, tzinfos=_zone).timetz()


def _zone(name: str | None, offset: int | None) -> Any:
    if offset is None and name is not None and name not in _ZONES:
        raise ValueError(name)
    return offset if offset is not None or name is None else 3_600 * _ZONES[name]
