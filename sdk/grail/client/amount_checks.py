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
from functools import cache
from typing import NamedTuple

from grail.calls.user_warnings import warn
from grail.client.leaf_values import collect_numbers, iter_row_leaves
from grail.client.lists.entries import ParsedEntries
from grail.contract.abi.composites import ListOf
from grail.contract.abi.defined import OptionalType, RecordType
from grail.contract.abi.scalars import TOKEN, Integer
from grail.contract.abi.types import AbiType, prefix_errors
from grail.display.amounts import SATS_DENOMINATION, AmountText, Denomination, amount
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.wallet.amount_parser import explain_bare_number, parse_amount
from grail.wallet.names import Labels

TokenLister = Callable[[Iterable[int]], Collection[App]]
"""Returns the tokens that an amount may name: an app's, and those with these stored numbers."""

FILE_UNIT_HINT = "Or give the unit of a whole file: grail.Amounts(file, unit), or @FILE:UNIT"

_MAYBE_THOUSANDS = re.compile(r"[1-9][0-9]{0,2}\.[0-9]{3}")


class WrittenAmount(NamedTuple):
    """An amount whose text has named its token. `label` says where the user wrote it."""

    label: str
    units: int
    token: App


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
    for entry in parsed.entries:
        leaves = iter_row_leaves(shape.columns, (*entry.key, *entry.values))
        tokens = list_row_tokens(tuple(collect_numbers(leaves, TOKEN)))
        all_tokens.update(dict.fromkeys(tokens))
        label = f"{shape.name}: {entry.location}"
        for text in iter_amount_texts(entry.cells):
            with prefix_errors(label):
                units, token = parse_amount(labels, text, tokens)
            if token is not None:
                amounts.append(WrittenAmount(label, units, token))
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


def _find_column_unit(labels: Labels, cells: list[object]) -> Denomination:
    tokens = {parse_amount(labels, text).token for text in iter_amount_texts(cells)}
    token = tokens.pop() if len(tokens) == 1 else None
    if token is None:
        return Denomination("units", 0)
    return SATS_DENOMINATION if token == labels.zkbtc else labels.denomination(token)


def _iter_bare_number_warnings(
    parsed: ParsedEntries, tokens: Sequence[Denomination]
) -> Iterator[str]:
    """Warn of the first row of a file or a frame in which no number has a unit."""
    for entry in parsed.entries if parsed.is_imported else ():
        types = (column.abi for column in parsed.shape.columns)
        cells = list(_iter_row_numbers(types, entry.cells))
        if any(isinstance(cell, AmountText) for cell in cells):
            continue
        number = max((cell for cell in cells if isinstance(cell, int)), key=abs, default=0)
        if message := explain_bare_number(entry.location, number, tokens):
            yield f"{message}. {FILE_UNIT_HINT}"
            return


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

    If it moves the amount's token too, as a swap does, and both have the same decimals, the numbers
    may be equal by chance, and this only warns.
    `inputs` has all numbers of the call. In `moves`, zkBTC also stands for sats.
    """
    moved = {(token, abs(units)) for token, units in moves if units}
    totals = Counter[App]()
    for written in amounts:
        totals[written.token] += written.units
    sums = [WrittenAmount("the sum of the amounts", n, token) for token, n in totals.items()]
    for label, units, token in [*amounts, *sums] if len(sums) < len(amounts) else amounts:
        others = [other for other, number in moved if number == abs(units)]
        if not others or token in others:
            continue
        # An order of "100 USD" for "100 EUR" moves no EUR, and another argument explains the USD.
        equal_amounts = sum((each.units, each.token) == (units, token) for each in amounts)
        if sum(number == units for number in inputs) > equal_amounts:
            continue
        message = (
            f"{label}: got {_format_moved(labels, units, token)}, "
            f"but the call moves {_format_moved(labels, abs(units), min(others))}"
        )
        hint = f'name the token that this number counts; if it is right, write "{units} units"'
        decimals = labels.decimals
        is_rescaled = all(decimals.get(other) != decimals.get(token) for other in others)
        if is_rescaled or all(other != token for other, _ in moved):
            raise InvalidInput(message, hint=hint)
        warn(UserWarning(f"{message}: {hint}"))


def _format_moved(labels: Labels, units: int, token: App) -> str:
    return amount(units, "sats" if token == labels.zkbtc else labels.denomination(token))
