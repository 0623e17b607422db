"""Turns what a user has typed into a form into the values of the JSON API.

The scripts send a field's text unread, so that `user_input.number_formats` is the only parser.
"""

from __future__ import annotations

import re
from typing import Any

import msgspec

from grail.display.amounts import NO_LIMIT, NO_LIMIT_TEXT, Denomination
from grail.errors import InvalidInput
from grail.user_input.number_formats import has_ambiguous_comma, read_typed_number
from grail.user_input.quantities import is_max_word
from grail.user_input.short_repr import format_input

TYPED_KEY = "$typed"

_GROUP_DIGITS = 3

_ZKBTC_IN_SATS = Denomination("zkBTC", 0).symbol
"""The unit of a field that counts zkBTC in sats, and not in BTC."""

_NUMBER_WITH_UNIT = re.compile(r"-?[\d.,].*[A-Za-z₿]|₿")
"""Finds an amount with a unit of its own, which the route reads."""

_SEPARATORS = r"\t", ":", ";", r",\s", r"\s+"
"""What may separate the parts of a list's item. A bare comma is tried after these."""


class TypedField(msgspec.Struct, forbid_unknown_fields=True):
    """The `text` of a field, and what a bare number in it means.

    - `unit`: the unit beside the field. It is "" if the field has none, so that a number stays
      bare, and None if the user has yet to choose one.
    - `decimals`: the decimals of that unit. A price may have any number of them: its unit has
      a "per", or the field `is_price`.
    - `kinds`: for a list with one item on each line, the kind of each part of an item. These are
      the kinds of `page.api.schemas.Schema`, such as "owner" or "boolean". Only a "number" is read
      here. A "text" may contain commas itself, so a line with one may need a clearer separator.
    """

    text: str = msgspec.field(name=TYPED_KEY)
    label: str = ""
    unit: str | None = ""
    decimals: int = 0
    is_price: bool = False
    kinds: list[str] = []


def resolve_typed_fields(value: Any) -> Any:
    """Return a decoded request with a value in place of each `TypedField`."""
    if isinstance(value, list):
        return [*map(resolve_typed_fields, value)]
    if not isinstance(value, dict):
        return value
    if TYPED_KEY not in value:
        return {key: resolve_typed_fields(item) for key, item in value.items()}
    field = msgspec.convert(value, TypedField)
    if not field.kinds:
        return _read_number(field)
    lines = filter(None, map(str.strip, field.text.splitlines()))
    return [_read_item(line, field.kinds) for line in lines]


def _read_number(field: TypedField) -> str:
    """Return plain digits with their unit. An amount with a typed unit is left to the route."""
    quote_token = (field.unit or "").partition(" per ")[0]
    text = field.text.strip().removesuffix(f" {field.unit}").removesuffix(f" {quote_token}")
    if is_max_word(text):
        return text.lower()
    if text.lower() == NO_LIMIT_TEXT:
        return str(NO_LIMIT) if field.unit == "" else f"{NO_LIMIT} units"
    if "USD" in quote_token.upper():
        text = text.removeprefix("$").removesuffix("$").strip()
    text = re.sub(r"^(\d[\d,]*)\.$|^(\d+),$", r"\1\2", text)  # a fraction was about to follow
    number = read_typed_number(text)
    if number is None:
        if field.unit and text and not _NUMBER_WITH_UNIT.match(text):
            example = "10.5" if field.decimals or " per " in field.unit else "10"
            raise InvalidInput(
                f"got {format_input(text)}, expected a number",
                hint=f"type only digits, as in {example}",
            )
        return text
    if field.unit is None and text != "0":
        raise InvalidInput(
            f"{field.label}: the app does not declare the unit of {text}",
            hint="beside the field, choose a token, or “plain number” for a count, a height or "
            "smallest units",
        )
    if has_ambiguous_comma(text) and _may_be_fraction(text, field):
        # Some phones' keypads have only digits and a comma, so both spellings need no more.
        raise InvalidInput(
            f"{text} has two meanings",
            hint=f"for thousands, type {number.digits}; for a fraction, type {text}0",
        )
    if field.unit == _ZKBTC_IN_SATS and "." in number.digits:
        return number.digits  # the route's error then suggests BTC
    return f"{number.digits} {field.unit or ''}".rstrip()


def _may_be_fraction(text: str, field: TypedField) -> bool:
    """Whether somebody could mean the comma of `1,500` as a decimal mark in this field."""
    if field.is_price or " per " in (field.unit or ""):
        # People type round prices such as 60,000, but nobody writes a price of 60 that way.
        return not text.endswith(",000")
    return field.decimals >= _GROUP_DIGITS


def _read_item(line: str, kinds: list[str]) -> str | list[str]:
    parts = _split_item(line, kinds) if len(kinds) > 1 else [line]
    values = [
        _read_number(TypedField(part)) if kind == "number" else part.strip()
        for part, kind in zip(parts, kinds, strict=False)
    ]
    return values if len(kinds) > 1 else values[0]


def _split_item(line: str, kinds: list[str]) -> list[str]:
    count = len(kinds)
    splits = [re.split(separator, line) for separator in _SEPARATORS]
    splits.append(_split_at_commas_outside_numbers(line))
    for parts in splits:
        if len(parts) == count:
            return parts
    words = line.split(maxsplit=count - 1)  # in "bob 2 000", the last part has spaces of its own
    if len(words) != count:
        return [line]
    if "text" in kinds and line.count(",") == count - 1:
        raise InvalidInput(
            f"in {format_input(line)}, the comma may be a separator or part of a number",
            hint="put a colon between the parts",
        )
    return words


def _split_at_commas_outside_numbers(line: str) -> list[str]:
    """Split "bob,5" and "user1,5", but not "bob 0,5 USD": a number begins after a space."""
    # A line has no line break, so one can stand in for a number's commas.
    masked_line = re.sub(r"\s\d[\d.,]*\d", lambda match: match[0].replace(",", "\n"), line)
    return [part.replace("\n", ",") for part in masked_line.split(",")]
