"""Finds the column of a table that certainly has its prices."""

from __future__ import annotations

from collections.abc import Sequence

from grail.comparison import cells
from grail.comparison.price_order import is_ordering_column
from grail.comparison.price_table import PRICE_NAMES, find_price_keyword
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input
from grail.user_input.tables.table import InputTable, split_words

_PRICE_QUALIFIERS = {"close", "closing", "price", "last", "adj", "adjusted"}
_PRICE_QUALIFIERS |= {"in", "usd", "usdt", "eur"}
"""Words that leave no doubt about a name such as `Close/Last` or `price_usd`."""

_QUANTITIES = {"amount", "volume", "vol", "size", "qty", "quantity", "supply", "cap", "liquidity"}

_NON_PRICE_WORDS = _QUANTITIES | {"hash"}
_NON_PRICE_WORDS |= {"log", "change", "chg", "impact", "return", "funding", "percent", "pct"}
_NON_PRICE_WORDS |= {"volumen", "turnover", "marketcap", "tvl", "reserve", "balance", "trade"}
_NON_PRICE_WORDS |= {"gas", "fee", "apr", "apy", "yield", "volatility", "id", "count", "tx"}
_NON_PRICE_WORDS |= {"interest", "oi", "shares", "dividends", "revenue", "mcap", "spread", "rsi"}
_NON_PRICE_WORDS |= {"transactions", "txn", "user", "address", "hashrate", "difficulty"}
"""Words in the names of numbers that are not a market's prices. A singular covers its plural."""


def find_price_column(table: InputTable, selector: object) -> int:
    """Return the chosen column, the one with a usual name such as Close, or the only numbers.

    Raises `InvalidInput`, which lists the candidates, if no column is certain.
    """
    if selector is not None:
        # A ticker's name stands above its open, its close and its volume.
        best = _match_price_columns(table, table.match_columns(selector))
        return best[0] if len(best) == 1 else table.find_column(selector, "column")
    numeric = _list_number_columns(table)
    if not numeric:
        first_row = format_input(list(table.rows[0]))
        raise InvalidInput(
            f"no column has prices; {table.locate(0)} is {first_row}",
            hint="pass a column of numbers, such as 1234.5",
        )
    letters = {table.names[index]: index for index in numeric}
    if {"o", "h", "l", "c"} <= letters.keys():
        return letters["c"]
    usual = [index for index in range(len(table.labels)) if _has_usual_name(table, index)]
    if best := _match_price_columns(table, [index for index in usual if index in numeric]):
        if len(best) > 1:
            raise _make_choice_error(table, f"{len(best)} columns could have the prices", best)
        return best[0]
    for index in usual:
        # The header of yfinance has the word Price above the dates.
        if not any(map(cells.is_time, cells.sample_column(table, index))):
            problem = f"the column {format_input(table.names[index], 42)} has no numbers"
            raise _make_choice_error(table, problem, numeric)
    if len(numeric) > 1 or _names_other_numbers(table.names[numeric[0]]):
        numeric.sort(key=lambda index: _names_other_numbers(table.names[index]))
        problem = f"no column is named as prices are, such as Close; {len(numeric)} "
        problem += "column has numbers" if len(numeric) == 1 else "columns have numbers"
        raise _make_choice_error(table, problem, numeric)
    return numeric[0]


def _match_price_columns(table: InputTable, indices: Sequence[int]) -> list[int]:
    """Return the columns whose names fit a price best."""
    keywords = {
        index: word for index in indices if (word := find_price_keyword(table.names[index]))
    }
    best = min(keywords.values(), key=PRICE_NAMES.index, default="")
    return [index for index, word in keywords.items() if word == best]


def _list_number_columns(table: InputTable) -> list[int]:
    """Return the columns of numbers, without times and without the index that pandas writes."""
    numeric = [
        index
        for index in range(len(table.labels))
        if any(map(cells.is_number, cells.sample_column(table, index)))
        and not is_ordering_column(table, index)
    ]
    if (
        len(numeric) > 1
        and numeric[0] == 0
        and (not table.names[0] or (table.index_count and table.names[0] == "key"))
    ):
        has_names = any(table.names[index] for index in numeric)
        if (
            table.index_count
            or has_names
            or cells.parse_time_candidates(cells.sample_column(table, 0))
        ):
            return numeric[1:]
    return numeric


def _has_usual_name(table: InputTable, index: int) -> bool:
    """Whether one row of the header calls a column a price. Another row may have a ticker."""
    if not (_QUANTITIES | {"tick", "hash"}).isdisjoint(split_words(table.names[index])):
        return False
    return any(map(_is_usual_name, table.labels[index]))


def _is_usual_name(name: str) -> bool:
    word = find_price_keyword(name)
    return word not in {"", "rate"} and {*split_words(name)} <= {*_PRICE_QUALIFIERS, word}


def _names_other_numbers(name: str) -> bool:
    words = split_words(name)
    return not _NON_PRICE_WORDS.isdisjoint([*words, *(word.removesuffix("s") for word in words)])


def _make_choice_error(table: InputTable, problem: str, candidates: Sequence[int]) -> InvalidInput:
    hint = f"choose the prices with column=: {table.format_choices(candidates)}"
    return InvalidInput(problem, hint=hint).with_code("ambiguous_column")
