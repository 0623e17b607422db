"""Reads the amounts of a `grail.Amounts` exactly, with one number format for the whole column."""

from __future__ import annotations

import math
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from decimal import Context, Decimal
from typing import NamedTuple, NoReturn

from grail.client.lists.amounts import (
    ROUNDING_MODES,
    WEI_HINT,
    Amounts,
    check_amounts,
    reject_narrow_floats,
)
from grail.client.lists.schema import RowSchema
from grail.client.maps.views import Read
from grail.contract.datatypes.abi.scalars import TOKEN, U64
from grail.contract.datatypes.maps.journal import Column
from grail.errors import InvalidInput
from grail.user_input.amount_text import AmountText
from grail.user_input.number_formats import (
    DECIMAL_MARKS,
    UNREADABLE,
    has_decimal_comma,
    read_typed_number,
    split_exact_number,
)
from grail.user_input.pasted_text import clean_pasted_text
from grail.user_input.short_repr import format_input
from grail.wallet.named_values import extract_token

_EXACT = Context(prec=500)
"""Holds the number of every cell. The program's own context would round at 28 digits."""

_CURRENCY_SIGNS = {"$": "USD", "US$": "USD", "€": "EUR", "£": "GBP", "₿": "BTC"}

_ROUNDING_HINT = 'add rounding="down" to grail.Amounts, or write @FILE:TOKEN:rounding=down'


class JsonNumber(str):
    """The digits of a JSON number. Its decimal mark is a point, whatever the strings have."""

    __slots__ = ()


class _AmountCell(NamedTuple):
    """A cell's number as it was written, and its value for each decimal mark that fits."""

    text: AmountText
    values: dict[str, Decimal]
    currency: str
    has_unit: bool

    @property
    def is_ambiguous(self) -> bool:
        return len(set(self.values.values())) > 1


class AmountColumn:
    """The field of a list's entries that has the amounts. Call `choose_format` before reading."""

    def __init__(self, amounts: Amounts, schema: RowSchema, read: Read) -> None:
        self.field = check_amounts(amounts, schema)
        self.counts_units = amounts.counts_units
        self._options = amounts
        self._read = read
        unit = str(extract_token(amounts.token) or amounts.token)
        self.unit = AmountText.from_text(f"1 {unit}") or AmountText("1", unit)
        self.notes: list[str] = []
        self.warnings: list[str] = []
        self._decimal_mark: str | None = amounts.decimal_mark
        self._mark_origin = "decimal_mark="
        self._is_sampling = True
        self._decimals: dict[AmountText, int] = {}
        try:  # with a misspelled token, no column would look like the amounts
            self._count_decimals(self.unit)
        except InvalidInput as exc:
            if self._is_token("zkBTC"):
                exc.hint = 'pass "BTC of zkBTC" or "sats of zkBTC" as the token of grail.Amounts'
            raise

    def choose_format(self, cells: Iterable[tuple[str, object]]) -> None:
        """Decide on the decimal mark and the currency sign, from each row's location and cell."""
        self._is_sampling = False
        column = {row: self._split_cell(cell) for row, cell in cells if _is_formatted(cell)}
        self._check_signs(column)
        if self._options.scale:
            self.notes.append(f"amounts are divided by 10^{self._options.scale}")
        if self._decimal_mark is None:
            self._infer_decimal_mark(column)

    def _infer_decimal_mark(self, column: Mapping[str, _AmountCell]) -> None:
        clear = {row: parts for row, parts in column.items() if len(parts.values) == 1}
        if not clear:
            return
        self._mark_origin = origin = next(iter(clear))
        [mark] = clear[origin].values
        self._decimal_mark = mark
        if mark == ",":
            self.notes.append(f"decimal commas, as in {origin}")
        separator = "." if mark == "," else ","
        if any(separator in parts.text.number for parts in clear.values()):
            return
        # No row proves that thousands are separated, so one typo could multiply all other rows.
        for row, parts in column.items():
            number = parts.text.number
            is_grouped = parts.is_ambiguous and separator in number and not parts.has_unit
            if is_grouped and self._count_decimals(self.unit):
                self.warnings.append(
                    f"{row}: {number} is read as {parts.values[mark]}, because {origin} has "
                    f'{clear[origin].text.number}. If that is right, add decimal_mark="{mark}"'
                )
                return

    def _check_signs(self, column: Mapping[str, _AmountCell]) -> None:
        """Reject another token's sign: an explorer lists each holding's worth in dollars too."""
        rows_by_sign: dict[str, str] = {}
        for row, parts in column.items():
            if parts.currency and not parts.currency.isalpha() and UNREADABLE not in parts.currency:
                rows_by_sign.setdefault(parts.currency, row)
        for sign, row in rows_by_sign.items():
            name = _CURRENCY_SIGNS.get(sign, sign)
            if name in (self.unit.raw or self.unit.unit) or (
                not self.unit.raw and self._is_token(name)
            ):
                continue
            problem = f"{row}: got an amount in {sign}, which is not the symbol of the list's token"
            is_other = any(map(self._is_token, [*_CURRENCY_SIGNS.values(), "zkBTC", "sats", "sat"]))
            if is_other or len(rows_by_sign) > 1 or self._options.columns is None:
                raise InvalidInput(
                    problem,
                    hint="name the column of token amounts, with columns= in grail.Amounts; "
                    "or convert the amounts, and delete the symbols",
                )
            self.warnings.append(f"{problem}. {sign}1 is read as one token")

    def _is_token(self, name: str) -> bool:
        """Whether the list's unit has this name, also if it was given by its id."""
        token = Column("", TOKEN.name, "")
        with suppress(InvalidInput):
            return self._read("", token, name) == self._read("", token, self.unit.unit)
        return name.lower() == self.unit.unit.lower()

    def add_unit(self, cell: object) -> AmountText:
        """Attach the unit to any cell, so that no spelling of a number counts as smallest units."""
        reject_narrow_floats(cell)
        parts = self._split_cell(cell)
        try:
            return self._convert_cell(cell, parts)
        except InvalidInput:
            if self._is_sampling and parts.values and not parts.currency.isalpha():
                # The search for the delimiter and the header only asks whether this is a number.
                return replace(self.unit, number="0")
            raise

    def iter_rounding_notes(self, cells: Iterable[object]) -> Iterator[str]:
        """Say what rounding has changed in these valid cells, for each of their units."""
        changes = defaultdict[str, list[tuple[Decimal, Decimal]]](list)
        for cell in cells if self._options.rounding else ():
            parts = self._split_cell(cell)
            if any(value != self._round(value, parts.text) for value in parts.values.values()):
                value = self._choose_value(cell, parts)
                if (rounded := self._round(value, parts.text)) != value:
                    changes[parts.text.raw or parts.text.unit].append((value, rounded))
        for unit, pairs in changes.items():
            dropped = Decimal(0)
            for value, rounded in pairs:
                dropped = _EXACT.add(dropped, _EXACT.subtract(value, rounded))
            name = "tokens" if "/" in unit else unit  # an id is too long for a note
            zeros = sum(not rounded for _, rounded in pairs)
            yield (
                f"rounding changed {len(pairs):,} of the amounts, and "
                f"{'added' if dropped < 0 else 'dropped'} {dropped.copy_abs():f} {name} in all"
                + (f"; {zeros:,} became 0" if zeros else "")
            )

    def _split_cell(self, cell: object) -> _AmountCell:
        written = clean_pasted_text(str(cell))
        own_text = AmountText.from_plain_text(written)
        text = own_text or replace(self.unit, number=written.removeprefix("+"))
        values = {}
        currency = ""
        for mark in DECIMAL_MARKS if _is_formatted(cell) else ".":
            if number := split_exact_number(text.number, mark):
                values[mark] = Decimal(number.digits).scaleb(-self._options.scale, _EXACT)
                currency = number.currency
        if currency.isalpha():
            text = AmountText(text.number, currency)
        return _AmountCell(text, values, currency, has_unit=own_text is not None)

    def _convert_cell(self, cell: object, parts: _AmountCell) -> AmountText:
        text = parts.text
        decimals = self._count_decimals(text)
        if self._options.scale:
            _check_scaled_cell(cell)
        if not parts.values and self._decimal_mark != "," and not has_decimal_comma(text.number):
            return self._check_text(text, "write a number, such as 1250.75, or delete the row")
        value = self._choose_value(cell, parts)
        self._check_precision(cell, value, decimals)
        rounded = self._round(value, text)
        number = f"{rounded.normalize(_EXACT) if self._options.scale else rounded:f}"
        hint = (
            "use an amount that fits the field; a token with fewer decimals allows larger amounts"
        )
        if value < 0:
            hint = "an unsigned field has no negative amounts"
        elif "." not in number and not self._options.scale:
            hint = f"{text.number} is read as whole tokens: {WEI_HINT}. Otherwise, {hint}"
        fraction = number.partition(".")[2]
        if len(fraction.rstrip("0")) > decimals or (fraction and not decimals):
            hint = f"to drop the extra digits, {_ROUNDING_HINT}"
        elif len(fraction) == 3 and (self._decimal_mark or self._options.scale or rounded != value):
            number += "0"  # `check_entries` would warn that this point may separate thousands
        return self._check_text(AmountText(number, text.unit, text.raw), hint)

    def _choose_value(self, cell: object, parts: _AmountCell) -> Decimal:
        mark = self._decimal_mark if _is_formatted(cell) else "."
        if _is_formatted(cell) and self._needs_explicit_mark(parts):
            _reject_number(
                parts.text,
                'this number has two meanings. Add decimal_mark="." to grail.Amounts if 1,500 is '
                '1500, or "," if it is 1.5; in a shell, @FILE:TOKEN:decimal_mark=.',
            )
        mark = mark or "."
        if mark not in parts.values:
            _reject_number(
                parts.text,
                f"write all amounts with the decimal mark {mark!r}, as in {self._mark_origin}",
            )
        return parts.values[mark]

    def _needs_explicit_mark(self, parts: _AmountCell) -> bool:
        # Other rows say nothing about a cell with its own unit. It may be copied from a wallet.
        if self._options.decimal_mark or (self._decimal_mark and not parts.has_unit):
            return False
        if self._decimal_mark == ",":
            return parts.is_ambiguous
        number = parts.text.number
        if number.count(",") > 1 and read_typed_number(number):
            return False
        if "," in number and "." not in number and self._count_decimals(parts.text):
            return True
        # Without a sign or rounding, `1.234` and `1,234 units` are read as Python writes them.
        is_new_form = bool(parts.currency or self._options.rounding)
        return self._decimal_mark is None and parts.is_ambiguous and is_new_form

    def _check_precision(self, cell: object, value: Decimal, decimals: int) -> None:
        """Reject a number of which another program may have dropped digits that count."""
        _, digits, exponent = value.as_tuple()
        if isinstance(cell, float) and len(digits) > sys.float_info.dig:
            if not self._options.rounding or math.ulp(cell) > 10.0**-decimals:
                raise InvalidInput(
                    f"got the float {cell}, which may have been rounded",
                    hint="pass the file itself, or read it with dtype=str"
                    + ("" if self._options.rounding else '; or add rounding="nearest"'),
                )
        elif int(exponent) > 0 and not isinstance(cell, Decimal):
            _reject_number(
                replace(self.unit, number=str(cell)),
                "a spreadsheet drops digits in this format: save the column as plain numbers",
            )

    def _round(self, value: Decimal, text: AmountText) -> Decimal:
        decimals = self._count_decimals(text)
        if self._options.rounding is None or -int(value.as_tuple().exponent) <= decimals:
            return value
        mode = ROUNDING_MODES[self._options.rounding]
        return value.quantize(Decimal(f"1e-{decimals}"), mode, _EXACT)

    def _count_decimals(self, text: AmountText) -> int:
        one = AmountText("1", text.unit, text.raw)
        if one not in self._decimals:
            self._decimals[one] = len(str(self._read("", Column("", U64.name, ""), one))) - 1
        return self._decimals[one]

    def _check_text(self, text: AmountText, hint: str) -> AmountText:
        """Let the amount parser judge a cell. Its own hints are meant for a typed amount."""
        try:
            self._read("", self.field.column, text)
        except InvalidInput as exc:
            exc.hint = hint
            raise
        return text


def _check_scaled_cell(cell: object) -> None:
    """Accept only digits: `12.5` and `5 USD` count whole tokens, and `1.2E+19` has lost digits."""
    text = clean_pasted_text(str(cell))
    if not text.removeprefix("-").isdecimal() or split_exact_number(text, ".") is None:
        raise InvalidInput(
            f"got {format_input(cell)}, expected digits only, because of scale=",
            hint="pass the original file, or read it with dtype=str; for whole tokens, drop scale=",
        )


def _is_formatted(cell: object) -> bool:
    return isinstance(cell, str) and not isinstance(cell, JsonNumber)


def _reject_number(text: AmountText, hint: str) -> NoReturn:
    raise InvalidInput(
        f"got {format_input(text.number)}, expected digits with at most one decimal point",
        hint=hint,
    )
