"""Splits a written amount or price into its number and its unit, and evaluates neither."""

from __future__ import annotations

import re
from dataclasses import dataclass

from grail.display.amounts import BTC
from grail.user_input.number_formats import TYPED_SEPARATORS

_UNIT = (
    r"(?:(?P<raw>units?|sats?|BTC|btc)\s+of\s+)?(?P<unit>(?=\S*[A-Za-z])[A-Za-z0-9._@/-]{1,131})"
)
"""The unit needs a letter, because `1 000` is one number."""

_PLAIN_AMOUNT = re.compile(rf"(?P<number>-?\.?[0-9][0-9,._]{{0,79}})\s+{_UNIT}")

_TYPED_AMOUNT = re.compile(
    rf"(?P<number>-?[.,]?[0-9](?:[0-9,._]|[{TYPED_SEPARATORS}][0-9]){{0,79}}?(?:[eE]-[0-9]+)?)"
    rf"(?:\s+|(?=(?:[A-Z]{{3,4}}|btc|sats?)(?: |$))){_UNIT}"
)
"""Only a ticker may touch its number, so that `20k`, `1e6` and `0xFF` name no token.

The number is as short as possible, because a name may start with a digit, as in `5 1INCH`.
"""


@dataclass(frozen=True, repr=False)
class AmountText:
    """An amount as a user wrote it. Only a network can resolve its unit: see `parse_amount`.

    `raw` is "units" in `100 units of USD`, "sats" in `100 sats of zkBTC`, and "BTC" in
    `0.5 BTC of zkBTC`.
    """

    number: str
    unit: str
    raw: str = ""

    @classmethod
    def from_text(cls, text: str) -> AmountText | None:
        """Split a string such as `1.5 USD`. Returns None unless it has a number and a unit."""
        text = text.strip()
        if text.startswith("₿") or text.endswith("₿"):
            text = f"{text.replace('₿', '', 1).strip()} {BTC.name}"
        return cls._from_match(_TYPED_AMOUNT.fullmatch(text))

    @classmethod
    def from_plain_text(cls, text: str) -> AmountText | None:
        """As `from_text`, but only for the form that wallets print: a number, a space, a unit."""
        return cls._from_match(_PLAIN_AMOUNT.fullmatch(text.strip()))

    @classmethod
    def _from_match(cls, match: re.Match[str] | None) -> AmountText | None:
        return None if match is None else cls(match["number"], match["unit"], match["raw"] or "")

    @property
    def is_in_units(self) -> bool:
        """Whether the number counts the smallest units, as in `100 units` or `100 units of USD`."""
        return (self.raw or self.unit).lower() in ("unit", "units")

    def __str__(self) -> str:
        prefix = f"{self.raw} of " if self.raw else ""
        return f"{self.number} {prefix}{self.unit}"

    def __repr__(self) -> str:
        return repr(str(self))


@dataclass(frozen=True, repr=False)
class PriceText:
    """A price as a user wrote it, such as `1900 USD per ETH`. See `parse_price`."""

    worth: AmountText
    base: str

    @classmethod
    def from_text(cls, text: str) -> PriceText | None:
        """Split a string. Returns None unless it has an amount, "per" and a token."""
        worth, _, base = " ".join(text.split()).partition(" per ")
        written = AmountText.from_text(worth) if base else None
        return None if written is None else cls(written, base)

    def __str__(self) -> str:
        return f"{self.worth} per {self.base}"

    def __repr__(self) -> str:
        return repr(str(self))
