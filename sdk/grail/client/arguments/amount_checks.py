"""Checks the amounts that a user wrote as text: do they name the right token, or any token?

A `U64` does not say which token it counts. So `1.5 USD`, given where the app means GOLD, would be
1,500,000 GOLD. Python ints are never checked.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction
from functools import cache
from typing import NamedTuple

from grail.client.arguments.header_units import check_header_unit
from grail.client.guards.leaf_values import collect_numbers, iter_row_leaves
from grail.client.lists.entries import ParsedEntries
from grail.contract.datatypes.abi.composites import ListOf
from grail.contract.datatypes.abi.defined import OptionalType, RecordType
from grail.contract.datatypes.abi.scalars import TOKEN, U64, Integer
from grail.contract.datatypes.abi.types import AbiType, join_path, prefix_errors
from grail.display.amounts import BTC, SATS_DENOMINATION, Denomination
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.user_input.amount_parser import explain_bare_number
from grail.user_input.amount_text import AmountText
from grail.user_input.number_formats import has_decimal_comma
from grail.user_input.quantities import read_integer
from grail.wallet.amount_reader import Asset, parse_amount
from grail.wallet.names import Labels

TokenLister = Callable[[Iterable[int]], Collection[App]]
"""Returns the tokens that an amount may name: an app's, and those with these stored numbers."""

FILE_UNIT_HINT = "Or specify the unit for a whole file: grail.Amounts(file, unit), or @FILE:UNIT"

_MAYBE_THOUSANDS = re.compile(r"[1-9][0-9]{0,2}\.[0-9]{3}")


class WrittenAmount(NamedTuple):
    """An amount whose text has named its token. `label` says where the user wrote it.

    - `column_total`: in a list, the sum of its column, whatever tokens the other rows name.
    - `path`: its key in `Arguments.flatten()`. `column` is that path without a list's index.
    - `assets`: what it may pay.
    """

    label: str
    units: int
    token: App
    column_total: int = 0
    path: str = ""
    column: str = ""
    assets: tuple[Asset, ...] = ()


def iter_amount_texts(value: object) -> Iterator[AmountText]:
    """Yield the amounts with a unit in a parsed value, at any depth."""
    if isinstance(value, AmountText):
        yield value
    elif isinstance(value, dict | list):
        for part in value.values() if isinstance(value, dict) else value:
            yield from iter_amount_texts(part)


def iter_number_cells(
    type_: AbiType, value: object, path: str = ""
) -> Iterator[tuple[str, int | AmountText]]:
    """Yield the numbers in a user's value, with their paths. A list's items have the same path.

    Skips what is invalid, which the app's reader reports.
    """
    with suppress(InvalidInput):
        match type_, value:
            case OptionalType(), _:
                yield from iter_number_cells(type_.inner, value, path)
            case Integer() | RecordType(), str():
                yield from iter_number_cells(type_, type_.from_text(value), path)
            case Integer(), int() | AmountText():
                yield path, value
            case Integer(), Decimal() | Fraction():
                yield path, read_integer(value, "units")
            case RecordType(), Mapping():
                names = zip(type_.parts, type_.children, strict=True)
                cells = [value.get(name, value.get(alias)) for name, alias in names]
                yield from _iter_row_numbers(type_, cells, path)
            case RecordType(), [*cells] if not hasattr(value, "_fields"):
                yield from _iter_row_numbers(type_, cells, path)
            case RecordType(), _:
                parts = type_.convert_parts(value, lambda _, part: part)
                yield from _iter_row_numbers(type_, parts.values(), path)
            case ListOf(types), [*items]:
                for item in items:
                    row = item if len(types) > 1 and isinstance(item, list | tuple) else [item]
                    yield from _iter_row_numbers(type_, row, path)


def _iter_row_numbers(
    type_: AbiType, cells: Iterable[object], path: str
) -> Iterator[tuple[str, int | AmountText]]:
    for (name, child), cell in zip(type_.children.items(), cells, strict=False):
        yield from iter_number_cells(child, cell, join_path(path, name))


def _iter_raw_cells(value: object) -> Iterator[object]:
    """Yield the leaves of a row or a record as the user gave it."""
    if isinstance(value, dict | list | tuple):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _iter_raw_cells(part)
    else:
        yield value


def reject_decimal_arguments(
    labels: Labels, values: Mapping[str, object], list_tokens: TokenLister
) -> None:
    """Raise `InvalidInput` for a `Decimal` among values, if one of their tokens has decimals."""
    for name, value in values.items():
        if _has_decimal(value) and any(token in labels.decimals for token in list_tokens(())):
            raise _make_decimal_error(name)


def _has_decimal(value: object) -> bool:
    return any(_iter_decimals(value))


def _iter_decimals(value: object) -> Iterator[Decimal | Fraction]:
    """Yield the numbers in a value whose types often count whole tokens."""
    return (cell for cell in _iter_raw_cells(value) if isinstance(cell, Decimal | Fraction))


def _make_decimal_error(location: str) -> InvalidInput:
    """The error omits the number, which may be a private argument."""
    return InvalidInput(
        f"{location}: got a Decimal or a Fraction, which may count whole tokens or the "
        "smallest units",
        hint='pass an int; for whole tokens, write a string such as "1.5 TOKEN"',
    ).with_code("ambiguous_amount")


def check_entries(labels: Labels, parsed: ParsedEntries, list_tokens: TokenLister) -> ParsedEntries:
    """Return a list with its warnings and the units of its totals.

    Raises `InvalidInput` for an amount of a token that neither the app nor its own row names,
    and for numbers that would be read in another unit than their header states.
    """
    texts = list(iter_amount_texts([entry.cells for entry in parsed.entries]))
    if not texts and not labels.decimals:
        _check_headers(labels, parsed, ())
        return parsed
    shape = parsed.shape
    if any(has_decimal_comma(text.number) for text in texts):
        _check_decimal_marks(parsed)
    list_row_tokens = cache(list_tokens)
    all_tokens = dict[App, None]()
    for entry in parsed.entries:
        leaves = iter_row_leaves(shape.columns, (*entry.key, *entry.values))
        tokens = list_row_tokens(tuple(collect_numbers(leaves, TOKEN)))
        all_tokens.update(dict.fromkeys(tokens))
        for text in iter_amount_texts([*entry.cells]):
            with prefix_errors(shape.name, entry.location):
                parse_amount(labels, text, tokens)
    _check_headers(labels, parsed, all_tokens)
    denominations = [labels.get_denomination(token) for token in all_tokens]
    if any(token.decimals for token in denominations):
        _reject_decimal_cells(parsed)
    warnings = [
        *parsed.warnings,
        *_iter_bare_number_warnings(parsed, denominations),
        *_iter_thousands_warnings(texts),
    ]
    total_units = dict(parsed.total_units or {})
    if texts or any(token.decimals for token in denominations):
        for index, column in enumerate(shape.values, len(shape.keys)):
            cells = [entry.cells[index] for entry in parsed.entries if index < len(entry.cells)]
            total_units.setdefault(column.name, _find_column_unit(labels, cells))
    return replace(parsed, warnings=warnings, total_units=total_units)


def _check_headers(labels: Labels, parsed: ParsedEntries, tokens: Collection[App]) -> None:
    with prefix_errors(parsed.shape.name):
        for column in parsed.number_columns:
            check_header_unit(labels, column, tokens)


def _reject_decimal_cells(parsed: ParsedEntries) -> None:
    """Reject a `Decimal` that would count the smallest units, since no `Amounts` has read it."""
    for entry in parsed.entries:
        decimals = set(_iter_decimals(entry.raw))
        if not decimals:
            continue
        row = zip(parsed.shape.columns, entry.cells, strict=False)
        numbers = (n for column, cell in row for _, n in iter_number_cells(column.abi, cell))
        if any(isinstance(number, int) and number and number in decimals for number in numbers):
            error = _make_decimal_error(f"{parsed.shape.name}: {entry.location}")
            error.hint = f"{error.hint}. {FILE_UNIT_HINT}"
            raise error


def _check_decimal_marks(parsed: ParsedEntries) -> None:
    """Reject a column with both marks: beside `2,5 USD`, `1.500 USD` may well be 1500."""
    first_by_column: dict[tuple[int, str], tuple[str, AmountText]] = {}
    for entry in parsed.entries:
        for index, (column, cell) in enumerate(
            zip(parsed.shape.columns, entry.cells, strict=False)
        ):
            for path, text in iter_number_cells(column.abi, cell):
                if not isinstance(text, AmountText) or not re.search("[.,]", text.number):
                    continue
                location, first = first_by_column.setdefault((index, path), (entry.location, text))
                if has_decimal_comma(first.number) != has_decimal_comma(text.number):
                    raise InvalidInput(
                        f"{parsed.shape.name}: {entry.location}: got {text}, expected the format "
                        f"of {first} in {location}",
                        hint="use one decimal mark in all rows, and do not separate thousands",
                    )


def _find_column_unit(labels: Labels, cells: list[object]) -> Denomination:
    tokens = {parse_amount(labels, text).token for text in iter_amount_texts(cells)}
    token = tokens.pop() if len(tokens) == 1 else None
    if token is None:
        return Denomination("units", 0)
    if token != labels.zkbtc:
        return labels.get_denomination(token)
    first = next(iter_amount_texts(cells))
    if (first.raw or first.unit).upper() != BTC.name:
        return SATS_DENOMINATION
    return replace(BTC, name="zkBTC") if first.raw else BTC


def _iter_bare_number_warnings(
    parsed: ParsedEntries, tokens: Sequence[Denomination]
) -> Iterator[str]:
    """Warn of the first row in which no number has a unit, unless a program gave it as ints."""
    if not any(token.decimals for token in tokens):
        return
    for entry in parsed.entries:
        row = zip(parsed.shape.columns, entry.cells, strict=False)
        cells = [n for column, cell in row for _, n in iter_number_cells(column.abi, cell)]
        if any(isinstance(cell, AmountText) for cell in cells):
            continue
        if not parsed.is_imported:
            written_numbers = set(_iter_written_numbers(entry.raw))
            cells = [cell for cell in cells if cell in written_numbers]
        number = max((cell for cell in cells if isinstance(cell, int)), key=abs, default=0)
        if message := explain_bare_number(entry.location, number, tokens):
            yield f"{message}. {FILE_UNIT_HINT}"
            return


def _iter_written_numbers(row: object) -> Iterator[int | AmountText]:
    """Yield the numbers that a row has as strings."""
    for cell in _iter_raw_cells(row):
        if isinstance(cell, str):
            for word in cell.split(":"):  # a record may be one string
                yield from (number for _, number in iter_number_cells(U64, word))


def _iter_thousands_warnings(texts: Sequence[AmountText]) -> Iterator[str]:
    """Warn if every point of a list could separate thousands, as it does in many countries."""
    numbers = [text.number for text in texts if "." in text.number]
    if numbers and all(map(_MAYBE_THOUSANDS.fullmatch, numbers)):
        first = numbers[0]
        yield (
            f"{first} is read with a decimal point. If the points separate thousands, "
            f"write {first.replace('.', '')}; if not, write {first}0"
        )
