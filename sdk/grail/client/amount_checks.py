"""Checks the amounts that a user wrote as text: do they name the right token, or any token?

A `U64` does not say which token it counts. So `1.5 USD`, given where the app means GOLD, would be
1,500,000 GOLD. Python ints are never checked.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from functools import cache
from typing import NamedTuple

from grail.calls.user_warnings import warn
from grail.client.leaf_values import collect_numbers, iter_row_leaves
from grail.client.lists.entries import ParsedEntries
from grail.contract.abi.composites import ListOf
from grail.contract.abi.defined import OptionalType, RecordType
from grail.contract.abi.scalars import TOKEN, U64, Integer
from grail.contract.abi.types import AbiType, prefix_errors
from grail.display.amounts import SATS_DENOMINATION, AmountText, Denomination, amount
from grail.display.user_input import whole
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.wallet.amount_parser import explain_bare_number, parse_amount
from grail.wallet.names import Labels

TokenLister = Callable[[Iterable[int]], Collection[App]]
"""Returns the tokens that an amount may name: an app's, and those with these stored numbers."""

FILE_UNIT_HINT = "Or give the unit of a whole file: grail.Amounts(file, unit), or @FILE:UNIT"

_MAYBE_THOUSANDS = re.compile(r"[1-9][0-9]{0,2}\.[0-9]{3}")


class WrittenAmount(NamedTuple):
    """An amount whose text has named its token. `label` says where the user wrote it.

    In a list, `column_total` is the sum of its column, whatever tokens the other rows name.
    """

    label: str
    units: int
    token: App
    column_total: int = 0


def iter_amount_texts(value: object) -> Iterator[AmountText]:
    """Yield the amounts with a unit in a parsed value, at any depth."""
    if isinstance(value, AmountText):
        yield value
    elif isinstance(value, dict | list):
        for part in value.values() if isinstance(value, dict) else value:
            yield from iter_amount_texts(part)


def iter_number_cells(type_: AbiType, value: object) -> Iterator[int | AmountText]:
    """Yield the numbers in a typed value. Skips what is invalid, which the app's reader reports."""
    with suppress(InvalidInput):
        match type_, value:
            case OptionalType(), _:
                yield from iter_number_cells(type_.inner, value)
            case Integer() | RecordType(), str():
                yield from iter_number_cells(type_, type_.from_text(value))
            case Integer(), int() | AmountText():
                yield value
            case Integer(), Decimal():
                yield whole(value, "units")
            case RecordType(), Mapping():
                for name, part in {**type_.parts, **type_.children}.items():
                    yield from iter_number_cells(part, value.get(name))
            case RecordType(), [*cells]:
                yield from _iter_row_numbers(type_.parts.values(), cells)
            case ListOf(types), [*items]:
                for item in items:
                    row = item if len(types) > 1 and isinstance(item, list | tuple) else [item]
                    yield from _iter_row_numbers(types, row)


def _iter_row_numbers(
    types: Iterable[AbiType], cells: Iterable[object]
) -> Iterator[int | AmountText]:
    for type_, cell in zip(types, cells, strict=False):
        yield from iter_number_cells(type_, cell)


def _iter_raw_cells(value: object) -> Iterator[object]:
    """Yield the leaves of a row or a record as the user gave it."""
    if isinstance(value, dict | list | tuple):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _iter_raw_cells(part)
    else:
        yield value


def warn_of_decimal_arguments(
    labels: Labels, values: Mapping[str, object], list_tokens: TokenLister
) -> None:
    """Warn of the first `Decimal` among a call's arguments, if one of its tokens has decimals."""
    numbers = (cell for cell in _iter_raw_cells(values) if isinstance(cell, Decimal))
    number = next(filter(None, numbers), None)
    if number is not None and any(token in labels.decimals for token in list_tokens(())):
        hint = 'give an int; for whole tokens, use net.parse_units("1.5 TOKEN")'
        warn(UserWarning(f"as an amount, a Decimal counts the smallest units: {hint}"))


def collect_amounts(
    labels: Labels, label: str, value: object, list_tokens: TokenLister
) -> list[WrittenAmount]:
    """Return the amounts in a parsed value. Raises `InvalidInput` for one of another token."""
    amounts = []
    for text in iter_amount_texts(value):
        with prefix_errors(label):
            units, token = parse_amount(labels, text, list_tokens(()))
        if token is not None:
            amounts.append(WrittenAmount(label, units, token))
    return amounts


def check_entries(
    labels: Labels, parsed: ParsedEntries, list_tokens: TokenLister
) -> tuple[ParsedEntries, list[WrittenAmount]]:
    """Return a list with its warnings and the units of its totals, and its amounts.

    Raises `InvalidInput` for an amount of a token that neither the app nor its own row names.
    """
    texts = list(iter_amount_texts([entry.cells for entry in parsed.entries]))
    if not texts and not labels.decimals:
        return parsed, []
    shape = parsed.shape
    list_row_tokens = cache(list_tokens)
    amounts = []
    all_tokens = dict[App, None]()
    totals = _sum_columns(parsed) if texts else {}
    for entry in parsed.entries:
        leaves = iter_row_leaves(shape.columns, (*entry.key, *entry.values))
        tokens = list_row_tokens(tuple(collect_numbers(leaves, TOKEN)))
        all_tokens.update(dict.fromkeys(tokens))
        label = f"{shape.name}: {entry.location}"
        for index, cell in enumerate(entry.cells):
            for text in iter_amount_texts(cell):
                with prefix_errors(label):
                    units, token = parse_amount(labels, text, tokens)
                if token is not None:
                    amounts.append(WrittenAmount(label, units, token, totals.get(index, 0)))
    denominations = [labels.denomination(token) for token in all_tokens]
    warnings = [
        *parsed.warnings,
        *_iter_bare_number_warnings(parsed, denominations),
        *_iter_thousands_warnings(texts),
    ]
    total_units = {}
    if texts or any(token.decimals for token in denominations):
        for index, column in enumerate(shape.values, len(shape.keys)):
            cells = [entry.cells[index] for entry in parsed.entries if index < len(entry.cells)]
            total_units[column.name] = _find_column_unit(labels, cells)
    return replace(parsed, warnings=warnings, total_units=total_units), amounts


def _sum_columns(parsed: ParsedEntries) -> dict[int, int]:
    """Return the sum of each column of numbers, by its index."""
    rows = [(*entry.key, *entry.values) for entry in parsed.entries]
    return {
        index: sum(column.abi.to_python(row[index]) for row in rows)
        for index, column in enumerate(parsed.shape.columns)
        if isinstance(column.abi, Integer)
    }


def _find_column_unit(labels: Labels, cells: list[object]) -> Denomination:
    tokens = {parse_amount(labels, text).token for text in iter_amount_texts(cells)}
    token = tokens.pop() if len(tokens) == 1 else None
    if token is None:
        return Denomination("units", 0)
    return SATS_DENOMINATION if token == labels.zkbtc else labels.denomination(token)


def _iter_bare_number_warnings(
    parsed: ParsedEntries, tokens: Sequence[Denomination]
) -> Iterator[str]:
    """Warn of the first row in which no number has a unit, unless a program gave it as ints."""
    if not any(token.decimals for token in tokens):
        return
    for entry in parsed.entries:
        types = (column.abi for column in parsed.shape.columns)
        cells = list(_iter_row_numbers(types, entry.cells))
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
    """Yield the numbers that a row has as strings or as `Decimal`s."""
    for cell in _iter_raw_cells(row):
        if isinstance(cell, str | Decimal):
            for word in str(cell).split(":"):  # a record may be one string
                yield from iter_number_cells(U64, word)


def _iter_thousands_warnings(texts: Sequence[AmountText]) -> Iterator[str]:
    """Warn if every point of a list could separate thousands, as it does in many countries."""
    numbers = [text.number for text in texts if "." in text.number]
    if numbers and all(map(_MAYBE_THOUSANDS.fullmatch, numbers)):
        first = numbers[0]
        yield (
            f"{first} is read with a decimal point. If the points separate thousands, "
            f"write {first.replace('.', '')}; if not, write {first}0"
        )


def check_moved_tokens(
    labels: Labels,
    amounts: Sequence[WrittenAmount],
    inputs: Collection[int],
    moves: Iterable[tuple[App, int]],
) -> None:
    """Raise `InvalidInput` if a call moves an amount's number of another token, and not its token.

    If it moves the amount's token too, as a swap does, the numbers may be equal by chance. This
    then only warns, unless the decimals differ and no move of that token is near the amount.
    `inputs` has all numbers of the call. In `moves`, zkBTC also stands for sats.
    """
    moved = {(token, abs(units)) for token, units in moves if units}
    _check_column_totals(labels, amounts, inputs, moved)
    totals = Counter[App]()
    for written in amounts:
        totals[written.token] += written.units
    sums = [WrittenAmount("the sum of the amounts", n, token) for token, n in totals.items()]
    for label, units, token, _ in [*amounts, *sums] if len(sums) < len(amounts) else amounts:
        others = [other for other, number in moved if number == abs(units)]
        if not others or token in others or (token, abs(totals[token])) in moved:
            continue
        # An order of "100 USD" for "100 EUR" moves no EUR, and another argument explains the USD.
        equal_amounts = sum((each.units, each.token) == (units, token) for each in amounts)
        if sum(number == units for number in inputs) > equal_amounts:
            continue
        message = (
            f"{label}: got {_format_moved(labels, units, token)}, "
            f"but the call moves {_format_moved(labels, abs(units), min(others))}"
        )
        hint = _format_token_hint(units)
        decimals = labels.decimals
        is_rescaled = all(decimals.get(other) != decimals.get(token) for other in others)
        own_moves = [number for other, number in moved if other == token]
        # A withdrawal of "100 USD" may burn as many shares, and pay 99 USD after a fee.
        is_near = any(abs(units) <= 2 * number <= 4 * abs(units) for number in own_moves)
        if not own_moves or (is_rescaled and not is_near):
            raise InvalidInput(message, hint=hint)
        warn(UserWarning(f"{message}: {hint}"))


def _check_column_totals(
    labels: Labels,
    amounts: Sequence[WrittenAmount],
    inputs: Collection[int],
    moved: Collection[tuple[App, int]],
) -> None:
    """Raise `InvalidInput` if an amount's token does not move, but its list's sum of another."""
    moved_tokens = {token for token, _ in moved}
    for label, units, token, total in amounts:
        if not units or token in moved_tokens or total in inputs:
            continue
        others = [other for other, number in moved if number == abs(total)]
        if others and any(candidate in labels.decimals for candidate in (token, *others)):
            raise InvalidInput(
                f"{label}: got {_format_moved(labels, units, token)}, but the call moves the "
                f"list's sum as {_format_moved(labels, abs(total), min(others))}",
                hint=_format_token_hint(units),
            )


def _format_token_hint(units: int) -> str:
    return f'name the token that this number counts; if it is right, write "{units} units"'


def _format_moved(labels: Labels, units: int, token: App) -> str:
    return amount(units, "sats" if token == labels.zkbtc else labels.denomination(token))
