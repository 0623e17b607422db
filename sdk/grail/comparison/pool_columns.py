"""Converts the ticks and the square roots in a Uniswap v3 pool's records to prices."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from typing import Any

from grail.comparison import cells
from grail.comparison.price_table import describe_column
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input
from grail.user_input.tables.table import InputTable, split_words

MAX_TICK = 887_272
"""Uniswap v3's largest tick."""

_MIN_ROOT = 2**32
"""Every root of Uniswap v3, which has 96 binary places, is above this."""

_TICK_SUFFIXES = {"after", "before", "current", "idx", "index"}
"""Words that may follow in the name of a pool's tick, as in `tickCurrent`."""

_POOL_WORDS = {"liquidity", "sqrt", "root"}
"""Words in the names of columns that a pool's records have, and a market's do not."""


def convert_pool_column(
    table: InputTable, index: int, decimal_mark: str | None
) -> tuple[list[Any], str]:
    """Convert a column of ticks or roots to prices. Return the cells, and a warning or "".

    Other columns stay as they are. Cells that are not numbers stay too, for the reader to report.
    Raises `InvalidInput` for a column that could have either ticks or prices.
    """
    column = table.read_column(index)
    words = {*split_words(table.names[index])}
    if words.isdisjoint({"tick", "ticks", "sqrt", "sqrtprice", "sqrtpricex", "root"}):
        return column, ""
    parsed = cells.parse_numbers(column, decimal_mark)
    numbers = [number for number in parsed if number is not None]
    name = format_input(describe_column(table, index), 42)
    to_price: Callable[[float], float]
    if not numbers:
        return column, ""
    if words.isdisjoint({"tick", "ticks"}):
        places = _count_binary_places(table.names[index], numbers)
        if "root" in words and not places:
            return column, ""  # it may be a token's symbol
        kind, to_price = "square roots", lambda root: _square(root, places)
    elif _has_ticks(table, index, numbers):
        kind, to_price = "ticks", lambda tick: 1.0001**tick
    else:
        return column, ""
    prices = [
        cell if number is None else to_price(number)
        for cell, number in zip(column, parsed, strict=True)
    ]
    return prices, (
        f"the column {name} has Uniswap's {kind}, which are converted to the price of token0 in "
        "token1, both in their smallest units; 1 / price is the other direction"
    )


def _has_ticks(table: InputTable, index: int, numbers: Sequence[float]) -> bool:
    """Whether a column has a pool's ticks, and not a market's quotes. Raises if that is unclear."""
    name = table.names[index]
    if not _is_tick_name(name):
        return False
    is_from_pool = min(numbers) < 0 or _has_pool_columns(table)
    are_ticks = all(map(_is_tick, numbers))
    if is_from_pool == are_ticks:
        return are_ticks
    if "last" in split_words(name):  # a market's latest quote
        return False
    if are_ticks:
        problem = "could have prices or Uniswap's ticks"
        hint = "convert ticks with 1.0001**tick, and pass the result"
    else:
        number = next(number for number in numbers if not _is_tick(number))
        problem = f"is in a pool's records, but {number:g} is not a tick"
        hint = (
            "if points separate thousands, pass the result of grail.read_prices(file, "
            f'column={table.format_choices([index])}, decimal_mark=",")'
        )
    raise InvalidInput(
        f"the column {format_input(name, 42)} {problem}",
        hint=f'{hint}. If it has prices, name it "price"',
    ).with_code("ambiguous_column")


def _count_binary_places(name: str, roots: Sequence[float]) -> int:
    """Return a root's number of binary places: from a name such as `sqrtPriceX96`, or its size."""
    if match := re.search(r"(?i)[xq](64|96|128)\b", name):
        return int(match[1])
    return 96 if max(roots) > _MIN_ROOT else 0


def _square(root: float, places: int) -> float:
    """Square a root. A negative one keeps its sign, so that the reader rejects it."""
    scaled = math.ldexp(root, -places)
    return scaled * abs(scaled)


def _is_tick_name(name: str) -> bool:
    """Whether a name means a tick, as `closeTick` does. In `tick close`, it qualifies a price."""
    words = [word for word in split_words(name) if word not in _TICK_SUFFIXES]
    return words[-1] in {"tick", "ticks"} and "price" not in words


def _is_tick(number: float) -> bool:
    return abs(number) <= MAX_TICK and not number % 1


def _has_pool_columns(table: InputTable) -> bool:
    return any(
        _POOL_WORDS.intersection(split_words(name)) or re.search(r"(?i)(amount|token)_?[01]", name)
        for name in table.names
    )
