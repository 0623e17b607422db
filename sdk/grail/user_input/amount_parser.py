"""Converts written amounts and prices to units. It gets decimals, and knows no names of tokens.

`wallet.amount_reader` finds the token that a text names, and passes its decimals down to here.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction

from grail.display.amounts import (
    BTC,
    PRICE_DECIMALS,
    SATS_DENOMINATION,
    Denomination,
    PriceScale,
    format_amount,
)
from grail.errors import InvalidInput
from grail.user_input.amount_text import AmountText
from grail.user_input.number_formats import has_ambiguous_comma, is_huge_number, read_typed_number
from grail.user_input.quantities import TOO_LARGE_HINT, read_integer, split_amount
from grail.user_input.short_repr import format_input

BITCOIN_UNITS = {"btc": BTC, "sats": SATS_DENOMINATION, "sat": SATS_DENOMINATION}

OTHER_BITCOIN_UNITS = {
    "bitcoin": 8,
    "bitcoins": 8,
    "mbtc": 5,
    "ubtc": 2,
    "satoshi": 0,
    "satoshis": 0,
}
"""The decimals of units that are not accepted, but that hints and warnings recognize."""

MAX_LISTED_TOKENS = 5

MAX_PRICE_ROUNDING = Fraction(1, 10_000)
"""The largest relative change that rounding may make to a price."""

_MAX_TYPED_DECIMALS = 200
"""No valid number has more: it has under 100 characters, and an exponent of at least -99."""

_AMOUNT_HINT = 'write it as in "1.5 USD", "0.01 BTC" or "100 units"'
PRICE_HINT = 'write a price as in "65000 USD per BTC"'


def read_amount_text(text: object, hint: str = _AMOUNT_HINT) -> AmountText:
    """Split a user's amount. Raises `InvalidInput` unless it has a number and a unit."""
    written = split_amount(text)
    if written is None:
        raise InvalidInput(
            f"got {format_input(text)}, expected a string with a number and its unit",
            hint=TOO_LARGE_HINT if isinstance(text, str) and is_huge_number(text) else hint,
        )
    return written


def parse_number(text: str, token: Denomination, *, per: str = "") -> int:
    """Convert a number of whole tokens to units. Raises `InvalidInput` instead of rounding.

    `per` is the base of a price, which a hint's suggestion must keep.
    """
    number = read_typed_number(text)
    if number is None or (token.decimals and has_ambiguous_comma(text)):
        raise InvalidInput(
            f"got {text[:80]!r}, expected digits with at most one decimal point",
            hint=_suggest_number(text[:80], token, per),
        )
    integer, _, fraction = f"{Decimal(number.digits):f}".partition(".")
    if fraction and not token.decimals:
        expected = "a whole number"
        hint = "only a token that was issued with decimals has fractions"
    elif len(fraction.rstrip("0")) > token.decimals:
        expected = f"at most {token.decimals} decimals"
        hint = f"round it: the smallest unit is {format_amount(1, token)}"
    else:
        return int(integer + fraction.rstrip("0").ljust(token.decimals, "0"))
    raise InvalidInput(f"got {text[:80]} {token.symbol}, expected {expected}", hint=hint)


def _suggest_number(text: str, token: Denomination, per: str) -> str:
    """Offer each possible reading of a number with a comma, in the user's own digits."""
    if read_typed_number(text) is None:
        return "use one decimal mark, and do not separate thousands"
    symbol = f"{token.symbol} per {per}" if per else token.symbol
    thousands = f'for thousands, write "{text.replace(",", "")} {symbol}"'
    if len(text.partition(",")[2].rstrip("0")) > token.decimals:
        return thousands
    return f'for a fraction, write "{text.replace(",", ".")} {symbol}"; {thousands}'


def read_sats(value: object) -> int:
    """Read an integer, or plain bitcoin such as "0.01 BTC", before there is a network."""
    text = split_amount(value)
    if text and not text.raw and (unit := BITCOIN_UNITS.get(text.unit.lower())):
        return parse_number(text.number, unit)
    return read_integer(value)


def read_price_worth(text: str) -> AmountText:
    """Split the part of a price before its "per". Raises `InvalidInput`."""
    worth = text.partition(" per ")[0] if isinstance(text, str) else text
    return read_amount_text(worth, PRICE_HINT)


def read_price_base(text: str) -> AmountText | None:
    """Return "1 ETH" for a price "per ETH", and None without "per". Raises `InvalidInput`."""
    name = text.partition(" per ")[2]
    if not name:
        return None
    one = read_amount_text(f"1 {name}")
    if one.number != "1":  # a space separates thousands, so "per 100 ETH" would be for 1,100 ETH
        raise InvalidInput(
            f'got {format_input(text)}, expected only a token after "per"',
            hint='write the price of one token, as in "65000 USD per BTC"',
        )
    return one


def parse_stored_price(text: str, scale: PriceScale, *, may_round: bool = False) -> int:
    """Convert a price to the worth of 10^8 units of its base, in units of its quote.

    Raises `InvalidInput` instead of rounding. With `may_round`, it takes the nearest price that an
    app can store, within `MAX_PRICE_ROUNDING`.
    """
    if may_round and (rounded := _round_price(text, scale)):
        return rounded
    units = _parse_price_number(text, scale.fine_quote)
    value, remainder = divmod(units, scale.base.scale)
    if remainder:
        hint = "round the price"
        if may_round:
            hint += f" yourself: the nearest one differs by over {float(MAX_PRICE_ROUNDING):.2%}"
        step = format_amount(scale.base.scale, scale.fine_quote)
        raise InvalidInput(f"got {format_input(text)}, expected a multiple of {step}", hint=hint)
    return value


def parse_exact_price(text: str, scale: PriceScale) -> Fraction:
    """Convert a price to units of its quote for one unit of its base. Raises `InvalidInput`."""
    finest = replace(scale.quote, decimals=scale.quote.decimals + _MAX_TYPED_DECIMALS)
    return Fraction(_parse_price_number(text, finest), scale.base.scale * 10**_MAX_TYPED_DECIMALS)


def _parse_price_number(text: str, quote: Denomination) -> int:
    return parse_number(read_price_worth(text).number, quote, per=text.partition(" per ")[2])


def _round_price(text: str, scale: PriceScale) -> int | None:
    """Return the nearest stored price. None if it is too far away, or the number is invalid."""
    with suppress(InvalidInput):
        exact: Fraction = parse_exact_price(text, scale) * 10**PRICE_DECIMALS
        if abs(round(exact) - exact) <= exact * MAX_PRICE_ROUNDING:
            return round(exact)
    return None


def explain_bare_number(label: str, number: int, tokens: Iterable[Denomination]) -> str:
    """Say what a typed number without a unit means. Empty unless one of the tokens has decimals."""
    scaled_tokens = [token for token in dict.fromkeys(tokens) if token.decimals]
    if not scaled_tokens or not number:
        return ""
    del scaled_tokens[MAX_LISTED_TOKENS:]
    meanings = " or ".join(format_amount(number, token) for token in scaled_tokens)
    spellings = " or ".join(f'"{number} {token.name}"' for token in scaled_tokens)
    return (
        f"{label}: {number} has no unit, so as an amount it is {meanings}. "
        f'If that is right, write "{number} units"; for {number:,} whole tokens, write {spellings}'
    )
