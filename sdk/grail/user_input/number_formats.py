"""The one grammar of numbers, as people type them and as spreadsheets and web sites write them."""

from __future__ import annotations

import re
from typing import NamedTuple
from unicodedata import normalize

UNREADABLE = "\ufffd"
"""Stands for what is not UTF-8 in a price file, such as `€` in Excel's cp1252."""

DECIMAL_MARKS = (".", ",")

JSON_INTEGER_LIMIT = 2**53
"""JavaScript and jq round integers from here on."""

_MAX_LENGTH = 100

_CURRENCY = rf"([A-Z]{{0,2}}[$€£¥₿{UNREADABLE}]|[A-Z]{{3,4}})?"
_AMOUNT = re.compile(rf"{_CURRENCY}\s*([-+]?[\d.,][\d.,'’\s{UNREADABLE}eE+-]*?)\s*{_CURRENCY}")

_NUMBER = {
    mark: re.compile(
        rf"[-+]?(\d*|[1-9]\d{{0,2}}([{group}'’\s{UNREADABLE}]\d{{2,3}})*(?<=\d{{3}}))"
        rf"([{mark}]\d*)?([eE][-+]?\d+)?"
    )
    for mark, group in (".,", ",.")
}
"""The form of a number, for each decimal mark."""

_EXACT_DIGITS = re.compile(r"[-+]?\d*\.?\d+(?P<exponent>[eE][-+]?0?\d\d?)?")

TYPED_SEPARATORS = "'’ \u00a0\u202f"
"""What separates thousands in a typed number, apart from a comma, a point and an underscore."""

_TYPED = re.compile(rf"-?[0-9.,][0-9.,{TYPED_SEPARATORS}]*(?:[eE]-[0-9]+)?")
"""Python prints 0.00005 as 5e-05. With a positive exponent, a program may have dropped digits."""

_HUGE = re.compile(r"[1-9](?:[,_]?[0-9]){79}|[1-9][0-9.]{0,79}[eE]\+?0*(?:[89][0-9]|[1-9][0-9]{2})")


class FormattedNumber(NamedTuple):
    """`$1,250.75` has the `digits` "1250.75", the `separators` "," and the `currency` "$"."""

    digits: str
    separators: str
    currency: str
    decimal_mark: str


def split_number(text: str, decimal_mark: str) -> FormattedNumber | None:
    """Split a cell without losing a digit. Returns None unless it is a number with this mark."""
    # Data sites write 0.000005 as 0.0₅5.
    text = re.sub("0([₀-₉]{1,2})", lambda zeros: "0" * int(normalize("NFKC", zeros[1])), text)
    match = len(text) < _MAX_LENGTH and _AMOUNT.fullmatch(
        normalize("NFKC", text).strip().lstrip("'")
    )
    if not match or not _NUMBER[decimal_mark].fullmatch(match[2]):
        return None
    prefix, number, suffix = match.groups("")
    separator = rf"[^\d{decimal_mark}eE+-]"
    digits = re.sub(separator, "", number).replace(",", ".")
    separators = "".join(re.findall(separator, number))
    return FormattedNumber(digits, separators, prefix + suffix, decimal_mark)


def is_number(text: str) -> bool:
    """Whether a cell is a number with either decimal mark."""
    numbers = (split_number(text, mark) for mark in DECIMAL_MARKS)
    return any(number and any(map(str.isdigit, number.digits)) for number in numbers)


def split_exact_number(text: str, decimal_mark: str) -> FormattedNumber | None:
    """As `split_number`, but strict enough for a payment. `Decimal` reads its `digits`."""
    # A footnote's mark or a second line would become further digits.
    if re.search("[⁰¹²³⁴-⁹\t\r\n]", text):
        return None
    number = split_number(text, decimal_mark)
    if number is None or not (match := _EXACT_DIGITS.fullmatch(number.digits)):
        return None
    # `1 234.567` and `1.234e-5` have a decimal point, and no other reading.
    return number if len(set(number.separators)) <= (0 if match["exponent"] else 1) else None


def read_typed_number(text: str) -> FormattedNumber | None:
    """Split a single number, whose format no column shows. Returns None if it is invalid.

    The decimal mark is a point, or a comma that cannot separate thousands, as in `0,5`.
    """
    # A shortcut for plain digits, since each row of a long list comes here several times.
    if text.isascii() and text.replace(".", "", 1).isdigit() and not text.endswith("."):
        return FormattedNumber(text, "", "", ".") if len(text) < _MAX_LENGTH else None
    text = re.sub(r"(?<=[0-9])_(?=[0-9])", "", text)
    # In `1,00,000`, a digit may be missing.
    if not _TYPED.fullmatch(text) or re.search(r"\d\D\d\d[^\deE]", text):
        return None
    number = split_exact_number(text, ".")
    return split_exact_number(text, ",") if number is None and "," in text else number


def remove_separators(text: str) -> str | None:
    """Return the digits of an integer such as `1,000` or `1 000`; None for any other text."""
    number = read_typed_number(text)
    is_grouped = number is not None and number.digits.isdecimal() and number.digits != text
    return number.digits if number and is_grouped else None


def has_ambiguous_comma(text: str) -> bool:
    """Whether a number is like `1,500`, which is 1.5 in many countries. `1,000,000` is not."""
    number = read_typed_number(text) if text.count(",") == 1 and "." not in text else None
    return number is not None and "," in number.separators


def remove_ambiguous_comma(text: str) -> str:
    """Turn `1,500` into `1500`, for a hint whose suggestion must be valid input."""
    return text.replace(",", "") if has_ambiguous_comma(text) else text


def is_huge_number(text: str) -> bool:
    """Whether a text begins with a number far above 2^256, such as `1e999`."""
    return _HUGE.match(text) is not None


def has_decimal_comma(text: str) -> bool:
    """Whether `read_typed_number` reads a comma of this number as its decimal mark."""
    number = read_typed_number(text) if "," in text else None
    return number is not None and number.decimal_mark == ","


def is_exact_json_integer(value: object) -> bool:
    """Return whether a decoded JSON value is an integer that its sender cannot have rounded."""
    return type(value) is int and abs(value) < JSON_INTEGER_LIMIT
