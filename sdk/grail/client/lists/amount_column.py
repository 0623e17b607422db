"""Reads the amounts of a `grail.Amounts` exactly, with one number format for the whole column."""

from __future__ import annotations

import math
import re
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from decimal import Context, Decimal
from typing import NamedTuple, NoReturn

from grail.client.lists.amounts import ROUNDING_MODES, Amounts, check_amounts, reject_narrow_floats
from grail.client.lists.number_formats import DECIMAL_MARKS, split_number
from grail.client.lists.schema import RowSchema
from grail.client.maps.views import Read
from grail.contract.abi.scalars import TOKEN, U64
from grail.contract.maps.journal import Column
from grail.display.amounts import AmountText
from grail.display.user_input import as_given, pasted
from grail.errors import InvalidInput
from grail.wallet.named_values import extract_token

_EXACT = Context(prec=500)
"""Holds every number of `_DIGITS`. The program's own context would round at 28 digits."""

_DIGITS = re.compile(r"[-+]?\d*\.?\d+(?P<exponent>[eE][-+]?0?\d\d?)?")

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

    @property
    def is_ambiguous(self) -> bool:
        return len(set(self.values.values())) > 1


class AmountColumn:
    """The field of a list's entries that has the amounts. Call `choose_format` before reading."""

    def __init__(self, amounts: Amounts, schema: RowSchema, read: Read) -> None:
        self.field = check_amounts(amounts, schema)
        self._options = amounts
        self._read = read
        self._unit = str(extract_token(amounts.token) or amounts.token)
        self._decimal_mark: str | None = amounts.decimal_mark
        self._mark_origin = "decimal_mark="
        self._is_sampling = True
        self._decimals: dict[AmountText, int] = {}
        # With a misspelled token, no column would look like the amounts.
        self._count_decimals(AmountText("1", self._unit))

    def choose_format(self, cells: Iterable[tuple[str, object]]) -> list[str]:
        """Take the decimal mark from the first cell that allows only one. Returns the notes."""
        self._is_sampling = False
        signs = set()
        for location, cell in cells:
            if not _is_formatted(cell):
                continue
            text, values, currency = self._split_cell(cell)
            if currency and not currency.isalpha():
                signs.add(currency)
            if len(signs) > 1:
                raise InvalidInput(
                    f"{location}: got amounts in {' and '.join(sorted(signs))}, expected one token",
                    hint="convert them, or write each token's name in place of its sign",
                )
            if self._decimal_mark is None and len(values) == 1:
                [mark] = values
                # A wallet of 0.8.0 shows a million units as "1,000,000 USD".
                if mark in text.number or AmountText.from_text(pasted(str(cell))) is None:
                    self._decimal_mark = mark
                    self._mark_origin = location
        return [f"decimal commas, as in {self._mark_origin}"] if self._decimal_mark == "," else []

    def add_unit(self, cell: object) -> AmountText:
        """Attach the unit to any cell, so that no spelling of a number counts as smallest units."""
        reject_narrow_floats(cell)
        parts = self._split_cell(cell)
        try:
            return self._convert_cell(cell, parts)
        except InvalidInput:
            if self._is_sampling and parts.values and not parts.currency.isalpha():
                # The search for the delimiter and the header only asks whether this is a number.
                return AmountText("0", self._unit)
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
        written = pasted(str(cell))
        text = AmountText.from_text(written) or AmountText(written.removeprefix("+"), self._unit)
        values = {}
        currency = ""
        # A footnote's mark or a second line would become further digits.
        if not re.search("[⁰¹²³⁴-⁹\t\r\n]", text.number):
            for mark in DECIMAL_MARKS if _is_formatted(cell) else ".":
                number = split_number(text.number, mark)
                if number is None or not (match := _DIGITS.fullmatch(number.digits)):
                    continue
                # `1 234.567` and `1.234e-5` have a decimal point, and no other reading.
                if len(set(number.separators)) <= (0 if match["exponent"] else 1):
                    values[mark] = Decimal(number.digits)
                    currency = number.currency
        if currency.isalpha():
            text = AmountText(text.number, currency)
        return _AmountCell(text, values, currency)

    def _convert_cell(self, cell: object, parts: _AmountCell) -> AmountText:
        text = parts.text
        decimals = self._count_decimals(text)
        if not parts.values and self._decimal_mark != ",":
            return self._check_text(text, "write a number, such as 1250.75, or delete the row")
        value = self._choose_value(cell, parts)
        self._check_currency(parts)
        self._check_precision(cell, value, decimals)
        rounded = self._round(value, text)
        number = f"{rounded:f}"
        hint = "give an amount that fits the field; with fewer decimals, a token has larger amounts"
        if value < 0:
            hint = "an unsigned field has no negative amounts"
        fraction = number.partition(".")[2]
        if len(fraction.rstrip("0")) > decimals or (fraction and not decimals):
            hint = f"to drop the further digits, {_ROUNDING_HINT}"
        elif len(fraction) == 3 and (self._decimal_mark or rounded != value):
            number += "0"  # `check_entries` would warn that this point may separate thousands
        return self._check_text(AmountText(number, text.unit, text.raw), hint)

    def _choose_value(self, cell: object, parts: _AmountCell) -> Decimal:
        mark = self._decimal_mark if _is_formatted(cell) else "."
        if mark is None:
            # Without other options, `1.234` has a point, and `1,234 units` can have no fraction.
            has_comma = "," in parts.text.number and self._count_decimals(parts.text) > 0
            has_options = parts.is_ambiguous and (parts.currency or self._options.rounding)
            if has_comma or has_options or "." not in parts.values:
                _reject_number(
                    parts.text,
                    'no row shows what separates thousands. Add decimal_mark="." to grail.Amounts '
                    'if 1,500 is 1500, or "," if it is 1.5; in a shell, @FILE:TOKEN:decimal_mark=.',
                )
            mark = "."
        if mark not in parts.values:
            _reject_number(
                parts.text,
                f"write all amounts with the decimal mark {mark!r}, as in {self._mark_origin}",
            )
        return parts.values[mark]

    def _check_currency(self, parts: _AmountCell) -> None:
        """Reject another token's sign: an explorer lists each holding's worth in dollars too."""
        sign = parts.currency
        if not sign or sign.isalpha():
            return
        name = _CURRENCY_SIGNS.get(sign, "")
        if name == self._unit or self._options.columns is not None:
            return
        token = Column("", TOKEN.name, "")
        with suppress(InvalidInput):
            if self._read("", token, name) == self._read("", token, self._unit):
                return
        _reject_number(
            parts.text,
            f"{sign} may be another currency. If this column counts the list's token, or another "
            "column does, name it with columns= in grail.Amounts",
        )

    def _check_precision(self, cell: object, value: Decimal, decimals: int) -> None:
        """Reject a number of which another program may have dropped digits that count."""
        _, digits, exponent = value.as_tuple()
        if isinstance(cell, float) and len(digits) > sys.float_info.dig:
            if not self._options.rounding or math.ulp(cell) > 10.0**-decimals:
                raise InvalidInput(
                    f"got the float {cell}, which may have been rounded",
                    hint="give the file itself, or read it with dtype=str"
                    + ("" if self._options.rounding else f". To round it, {_ROUNDING_HINT}"),
                )
        elif int(exponent) > 0 and not isinstance(cell, Decimal):
            _reject_number(
                AmountText(str(cell), self._unit),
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


def _is_formatted(cell: object) -> bool:
    return isinstance(cell, str) and not isinstance(cell, JsonNumber)


def _reject_number(text: AmountText, hint: str) -> NoReturn:
    raise InvalidInput(
        f"got {as_given(text.number)}, expected digits with at most one decimal point", hint=hint
    )
