"""Reads the market's prices from a list, a frame or a file, and says what it has read."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, time
from itertools import pairwise, takewhile
from pathlib import Path
from typing import Any

from grail.calls.user_warnings import warn
from grail.client.lists.sources import get_file_name
from grail.comparison import cells
from grail.comparison.price_order import counts_rows, is_ordering, ordered
from grail.comparison.price_table import QUANTITIES, Table, by_name, price_word, table_of, words
from grail.display.user_input import as_given
from grail.errors import InvalidInput, escaped

MAX_MOVE = 10**9
"""Maximum ratio of the highest price to the lowest. Amounts of 64 bits cannot follow more."""

_DERIVED = {"sqrt", "log", "change", "chg", "impact", "return", "funding"}
"""Words in the names of numbers that are no prices, even beside the word price or rate."""

_BESIDE_PRICE = {"close", "closing", "price", "last", "adj", "adjusted", "in", "usd", "usdt", "eur"}
"""Words that leave no doubt about a name such as `Close/Last` or `price_usd`."""

_SUMMARY = re.compile(r"(?i)(grand |sub)?(total|sum|average|mean)\b")


@dataclass(frozen=True)
class Prices:
    """Prices from the oldest to the newest, with their times if those are known.

    `about` says what was read and what was guessed. It is empty for a plain list of numbers.
    """

    path: Sequence[float]
    times: Sequence[datetime] | None = None
    about: str = ""


def read_prices(given: Any, column: object = None, order: object = None) -> Prices:
    """Read a list, a Series, a DataFrame, or a CSV or JSON file. Raises `InvalidInput`.

    `column` has the prices: a name, the names in two rows of a header, or a position from 0.
    `order` is the column of times, or "oldest first" or "newest first". A warning tells of each
    guess, and of rows that are left out since they have no price.
    """
    if column is None and order is None and _is_path(given):
        return Prices([*given])
    given = Path(given).expanduser() if isinstance(given, str) else given
    where = get_file_name(given) or "prices"
    try:
        prices, doubts = _read(table_of(given), column, order)
    except InvalidInput as exc:
        raise type(exc)(f"{where}: {exc}", hint=exc.hint) from None
    for doubt in doubts:
        warn(UserWarning(escaped(f"{where}: {doubt}")))
    return prices


def _is_path(given: Any) -> bool:
    """Whether this is a list of valid prices already, as `random_walk` gives it."""
    if type(given) is not list or len(given) < 2 or {*map(type, given)} != {float}:
        return False
    return math.isfinite(sum(given)) and 0 < max(given) <= MAX_MOVE * min(given)


def _read(table: Table, column: object, order: object) -> tuple[Prices, list[str]]:
    table, close = _with_candles(table)
    if column is not None:
        at, guess = table.find(column, "column"), ""
    elif close is not None:
        at = close
        guess = f"the close is a guess: column {at - table.start}, as in candles; column= decides"
    else:
        at, guess = _price_column(table)
    prices, gaps = _values(table, at)
    rows, times, order_guess = ordered(table, at, prices, order)
    _check_count(len(rows))
    doubts = [each for each in (guess, order_guess, gaps) if each]
    jumps = [b for a, b in pairwise(rows) if not 0.2 < prices[b] / prices[a] < 5]
    if jumps and len(table.columns) > 1:  # a cut or shifted row; a plain list means its jumps
        doubts.append(f"the price jumps over fivefold at {table.place(jumps[0])}")
    told = [table.called(at), f"{len(rows):,} prices"]
    if times:
        told.append(_span(times[0], times[-1]))
    else:
        told.append(f"from {table.place(rows[0])} to {table.place(rows[-1])}")
    if repeated := len(prices) - len(rows):
        told.append(f"without {repeated:,} repeated {'row' if repeated == 1 else 'rows'}")
    if not times and len(table.columns) == 1 and order is None:
        told.append("taken as oldest first (order= decides)")
    is_bare = table.labels == [()] and table.place(0).startswith("entry") and not doubts
    about = "" if is_bare else escaped(". ".join([", ".join(told), *map(_sentence, doubts)]))
    return Prices([prices[row] for row in rows], times, about), doubts


def _sentence(text: str) -> str:
    return text[0].upper() + text[1:]


def _span(first: datetime, last: datetime) -> str:
    form = "%Y-%m-%d" if first.time() == last.time() == time() else "%Y-%m-%d %H:%M"
    return f"{first:{form}} to {last:{form}}"


def _with_candles(table: Table) -> tuple[Table, int | None]:
    """Name the close in candles without a header, and return its column.

    Exchanges write a time and four prices, in several orders. One price is always the highest, and
    one the lowest. Of the two others, the open comes first.
    """
    if len(table.columns) < 5 or any(map(table.name, range(1, len(table.columns)))):
        return table, None
    four = {at: cells.numbers(table.sample(at)) for at in range(1, 5)}
    if not cells.times(table.sample(0)) or any(None in each for each in four.values()):
        return table, None
    rows: list[Any] = [*zip(*four.values(), strict=False)]
    highs, lows = [*map(max, rows)], [*map(min, rows)]
    for high, low, close in ((2, 3, 4), (2, 1, 4), (3, 4, 2)):
        if rows and four[high] == highs and four[low] == lows:
            labels = [*table.labels]
            labels[close] = ("close",)
            return replace(table, labels=labels), close
    return table, None


def _price_column(table: Table) -> tuple[int, str]:
    """The column of the prices, and what to tell the user if it is a guess."""
    every = range(len(table.columns))
    numeric = [at for at in every if any(map(cells.is_number, table.sample(at)))]
    numeric = [at for at in numeric if not is_ordering(table, at)]
    if len(numeric) > 1 and not table.name(0) and cells.times(table.sample(0)):
        numeric = [at for at in numeric if at]
    numeric = [at for at in numeric if table.name(at)] or numeric
    if not numeric:
        first = as_given([column[0] for column in table.columns])
        raise InvalidInput(
            f"no column has prices; {table.place(0)} is {first}",
            hint="give a column of numbers, such as 1234.5",
        )
    likely = [at for at in numeric if (_DERIVED | QUANTITIES).isdisjoint(words(table.name(at)))]
    letters = {table.name(at): at for at in numeric}
    if {"o", "h", "l", "c"} <= letters.keys():
        return letters["c"], ""
    kinds = [at for at in numeric if _is_kind_of_price(table.name(at))]
    found = by_name(table, likely) or by_name(table, kinds)
    orders = (counts_rows(table.columns[at]) or cells.are_stamps(table.sample(at)) for at in likely)
    if not found and all(orders):
        found = by_name(table, numeric)
    if not found and len(likely) > 1:
        found = by_name(table, [at for at in numeric if _may_be_quote(table.name(at))])
    found = found or likely or numeric
    plain = [at for at in found if any(map(_is_plain, table.labels[at]))]
    if len(found := plain or found) > 1:
        raise InvalidInput(
            f"got {len(found)} columns that could have the prices, expected one",
            hint=f"choose with column=: {table.listed(found)}",
        )
    [at] = found
    if at in likely and (len(numeric) == 1 or plain):
        return at, ""
    return at, f"the column {as_given(table.called(at), 42)} is a guess; column= decides"


def _is_kind_of_price(name: str) -> bool:
    """Whether a quantity only says which price it is: in `tick price`, but not in `last size`."""
    word, parts = price_word(name).rpartition(" ")[2], words(name)
    if word in {"", "rate"} or _DERIVED.intersection(parts):
        return False
    return QUANTITIES.isdisjoint(takewhile("per".__ne__, parts[parts.index(word) :]))


def _may_be_quote(name: str) -> bool:
    """Whether only the word tick speaks against a price. It also means a market's quote."""
    return (_DERIVED | QUANTITIES).intersection(words(name)) == {"tick"}


def _is_plain(name: str) -> bool:
    word = price_word(name)
    return word not in {"", "rate"} and {*words(name)} <= {*_BESIDE_PRICE, word}


def _values(table: Table, at: int) -> tuple[dict[int, float], str]:
    """The price of each row that has one, and what to tell the user of the other rows."""
    column, prices = table.columns[at], {}
    rows = [n for n, cell in enumerate(column) if not cells.is_missing(cell)]
    rows = [n for n in rows if not _is_summary(table, n)]
    for row, value in zip(rows, cells.numbers([column[n] for n in rows]), strict=True):
        if value is None or value < 0:
            raise InvalidInput(
                f"{table.place(row)}: got {as_given(column[row], 40)}, expected a price above 0",
                hint="write all prices in one way, such as 1234.5",
            )
        if value:  # data sites write 0 for the days before the first trade
            prices[row] = value
    _check_count(len(prices))
    least, most = min(prices.values()), max(prices.values())
    if most > MAX_MOVE * least:
        raise InvalidInput(f"got {least:g} and {most:g}: over {MAX_MOVE:,} times more")
    if not (gaps := [row for row in range(len(column)) if row not in prices]):
        return prices, ""
    return prices, f"rows without a price are left out: {len(gaps):,}, first {table.place(gaps[0])}"


def _check_count(count: int) -> None:
    if count < 2:
        raise InvalidInput(f"got {count} prices, expected at least 2")


def _is_summary(table: Table, row: int) -> bool:
    for column in table.columns:
        if isinstance(cell := column[row], str) and cell:
            return bool(_SUMMARY.match(cell))
    return False
