"""The formats in which spreadsheets and web sites write numbers, for lists and for prices."""

from __future__ import annotations

import re
from typing import NamedTuple
from unicodedata import normalize

from grail.client.lists.sources import UNREADABLE

DECIMAL_MARKS = (".", ",")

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


class FormattedNumber(NamedTuple):
    """`$1,250.75` has the `digits` "1250.75", the `separators` "," and the `currency` "$"."""

    digits: str
    separators: str
    currency: str


def split_number(text: str, decimal_mark: str) -> FormattedNumber | None:
    """Split a cell without losing a digit. Returns None unless it is a number with this mark."""
    # Data sites write 0.000005 as 0.0₅5.
    text = re.sub("0([₀-₉]{1,2})", lambda zeros: "0" * int(normalize("NFKC", zeros[1])), text)
    match = len(text) < 100 and _AMOUNT.fullmatch(normalize("NFKC", text).strip().lstrip("'"))
    if not match or not _NUMBER[decimal_mark].fullmatch(match[2]):
        return None
    prefix, number, suffix = match.groups("")
    separator = rf"[^\d{decimal_mark}eE+-]"
    digits = re.sub(separator, "", number).replace(",", ".")
    return FormattedNumber(digits, "".join(re.findall(separator, number)), prefix + suffix)
