"""Reads the numbers that people give: integers, limits, amounts with a unit, and "max"."""

from __future__ import annotations

import contextlib
import math
import operator
import re
from collections.abc import Iterable, Sequence
from decimal import Decimal, InvalidOperation
from fractions import Fraction
from numbers import Number, Rational
from typing import SupportsIndex

from grail.errors import InvalidInput, WrongArguments
from grail.runtime import web_wording
from grail.user_input.amount_text import AmountText, PriceText
from grail.user_input.number_formats import (
    has_decimal_comma,
    read_typed_number,
    remove_ambiguous_comma,
    remove_separators,
)
from grail.user_input.pasted_text import (
    clean_pasted_text,
    is_payment_link,
    read_pasted_address,
    split_payment_link,
)
from grail.user_input.short_repr import MAX_PRINTED_BITS, SHOWN, format_input

COIN = 100_000_000
"""The number of sats in a bitcoin."""

MOST_COINS = 1_000
"""Largest fractional amount that a user probably meant as BTC, not as sats. The error's hint then
converts the number to sats."""

MAX = "max"
"""In place of an amount: as much as possible."""

SLIPPAGE = 50
"""Default limit on how much worse than its quote a trade may be, in hundredths of a percent."""

TOO_LARGE_HINT = "the number is too large"

_INTEGER_HINT = web_wording.add_web_wording(
    "write it as in 20000: no point, no separator, no quotes",
    web="write a whole number, as in 20000",
)


# ------------------------------------------------------------------------------- whole numbers


def read_integer(number: object, unit: str = "sats") -> int:
    """Convert an integer of any type to `int`, such as numpy's integers or a `Decimal`.

    Every amount, rate and number of blocks is checked by this function before anything is paid.
    Floats, bools and text are refused, with a hint on what to write instead. Raises `InvalidInput`,
    or `WrongArguments` if the value is not a number, such as a wallet.
    """
    if type(number) is int:  # a test for a protocol is slow
        if number.bit_length() > MAX_PRINTED_BITS // 2:  # a message may show a product of two
            raise InvalidInput(
                f"got {format_input(number)} {unit}, which is out of range",
                hint="check how the number was computed",
            )
        return number
    if isinstance(number, SupportsIndex) and not isinstance(number, bool):
        with contextlib.suppress(TypeError):  # raised by a numpy array
            return operator.index(number)
    if isinstance(number, Decimal) and number.is_finite() and number.as_tuple().exponent == 0:
        reject_decimal(number, unit)
        return int(number)  # only without a decimal point: with one, the user may mean BTC
    if isinstance(number, Rational) and not isinstance(number, bool) and number.denominator == 1:
        reject_decimal(number, unit)
        return int(number.numerator)
    message = f"got {format_input(number)}, expected whole {unit}, digits only"
    if isinstance(number, Number) or (isinstance(number, str) and re.search(r"\d", number)):
        raise InvalidInput(message, hint=make_number_hint(number, unit))
    if is_max_word(number):
        raise WrongArguments(message, hint=make_number_hint(number))
    raise WrongArguments(message, hint="write it as in 20000, and check the order of the arguments")


def split_amount(value: object) -> AmountText | None:
    """Split a string such as "1.5 USD". Returns None for a value that is no written amount."""
    if isinstance(value, str):
        return AmountText.from_text(clean_pasted_text(value))
    return value if isinstance(value, AmountText) else None


def keep_unit[Units: int | None](text: object, units: Units) -> Units | str:
    """Return the `units` that were parsed from `text`, as "5 units" if that had a unit.

    A wallet takes a low limit without a unit for a mistake, so it must see the difference.
    """
    return units if split_amount(text) is None else f"{units} units"


def split_price(value: object) -> PriceText | None:
    """Split a string such as "1900 USD per ETH". Returns None for any other value."""
    if isinstance(value, str):
        return PriceText.from_text(clean_pasted_text(value))
    return value if isinstance(value, PriceText) else None


def has_amount_text(*values: object) -> bool:
    """Whether a value, or an item of it, is a price or an amount such as "1.5 USD"."""
    for value in values:
        parts: Iterable[object] = ()
        if isinstance(value, dict | list | tuple):
            parts = value.values() if isinstance(value, dict) else value
        if any(split_amount(part) or split_price(part) for part in (value, *parts)):
            return True
    return False


def reject_decimal(number: object, unit: str) -> None:
    """Reject a `Decimal` or a `Fraction` for a token with decimals: it may count whole tokens."""
    if isinstance(number, Decimal | Fraction) and number and unit.startswith("units of "):
        raise InvalidInput(
            f"got {format_input(number)}, which may count whole tokens or the smallest {unit}",
            hint=make_number_hint(number, unit),
        ).with_code("ambiguous_amount")


def read_optional_limit(number: object, unit: str = "sats") -> int | None:
    """Check an optional limit. Raises `InvalidInput` unless it is None or an integer."""
    return None if number is None else read_integer(number, unit)


def at_least(number: object, unit: str) -> int | None:
    """Check the minimum number of units that a user accepts in a trade.

    Returns None for None and for 0. The caller then derives the minimum from the quote. A minimum
    of 0 is never used, because an attacker could then move the price just before the trade, and the
    user would get nothing. A fraction, as in `0.99 * quote.amount_out`, is rounded up.
    """
    if isinstance(number, float) and math.isfinite(number):
        if 0 < number <= 1:  # a minimum of one unit would allow any price
            raise InvalidInput(
                f"invalid minimum: got {number} as the least, expected a number of {unit}",
                hint=_suggest_minimum(number, unit),
            )
        number = math.ceil(number)
    minimum = read_optional_limit(number, unit)
    return minimum if minimum and minimum > 0 else None


def _suggest_minimum(number: float, unit: str) -> str:
    """Offer the meanings of a minimum of at most 1: a part of the quote, or whole tokens."""
    # A small number is the loss that the user accepts. As a factor, it would allow any price.
    factor = number if number >= 0.5 else 1 - number
    hint = f"pass a number of {unit}, not a ratio"
    if unit == "shares":
        return f"{hint}: multiply the shares that you expect by {factor:g}"
    return (
        f"{hint}: for {100 * factor:g} % of a quote, write min_out=int({factor:g} * "
        f'quote.amount_out). For whole tokens, add the name: "{number} TOKEN"'
    )


def make_number_hint(number: object, unit: str = "sats") -> str:
    """The hint for an invalid number: what to write instead."""
    if is_max_word(number):
        return (
            'pass a number here. "max" is for the amount that you spend in a payment, a transfer, '
            "a swap, a peg-out, a removal of liquidity and an app's action"
        )
    if unit.startswith("units of "):
        return suggest_token_amount(number, [unit.removeprefix("units of ")])
    hint = _suggest_integer(number, unit)
    text = clean_pasted_text(str(number))
    # For a displayed 100.00, "write 100" alone may pay a millionth.
    if unit == "units" and read_typed_number(text):
        return (
            f"{hint}. A bare number counts the smallest units. "
            f'For whole tokens with decimals, add the name: "{remove_ambiguous_comma(text)} TOKEN"'
        )
    return hint


def suggest_token_amount(number: object, names: Sequence[str]) -> str:
    """The hint for a number that may count any of these tokens, which have decimals.

    It gives both meanings: 100.0 may be a displayed amount, or the units of `balance / 2`.
    """
    text = clean_pasted_text(str(number))
    if text.startswith("-") or read_typed_number(text) is None:
        return f'write a number, a space and the token, as in "1.5 {names[0]}"'
    spellings = " or ".join(f'"{remove_ambiguous_comma(text)} {name}"' for name in names)
    return (
        "if you mean the smallest units, as in Python balances and quotes, pass an int. "
        f"Only if you mean whole {' or '.join(names)}, write {spellings}"
    )


def _suggest_integer(number: object, unit: str) -> str:
    text = clean_pasted_text(str(number))
    if plain_digits := remove_separators(text):
        return f"write {plain_digits}"
    if re.fullmatch(r"[1-9]\d{0,2}(?:\.\d{3})+", text) and isinstance(number, str):
        # Many languages write thousands in this way, so "1.000" has two meanings.
        thousands_hint = f"if the points separate thousands, write {text.replace('.', '')}"
        if text.count(".") > 1 or not unit.startswith("sats"):
            return thousands_hint
        return f"{thousands_hint}; for {text} BTC, write {int(Decimal(text) * COIN)}"
    btc_match = re.fullmatch(r"([0-9.,e-]+)\s*(?:BTC|\u20bf)", text, re.IGNORECASE)
    digits = btc_match[1] if btc_match else text
    if has_decimal_comma(digits):
        digits = digits.replace(",", ".")
    with contextlib.suppress(InvalidOperation):
        value = Decimal(digits)
        if 0 < value < 1 << 64 and (
            hint := _suggest_for_value(value, unit, is_btc=bool(btc_match))
        ):
            return hint
    if unit == "sat/vB":
        return "write an integer such as 10, without a decimal point, unit or quotes"
    return _INTEGER_HINT


def _suggest_for_value(value: Decimal, unit: str, *, is_btc: bool) -> str:
    """Say which integer a positive number may mean. Empty if there is none."""
    sats = round(value * COIN)
    is_exact = abs(value * COIN - sats) < Decimal("0.001")  # allows for a float's rounding
    may_be_btc = unit.startswith("sats") and is_exact and (is_btc or value <= MOST_COINS)
    if not is_btc and value == int(value):
        units = int(value)
        if may_be_btc:
            return f"for {units} sats, write {units}; for {units} BTC, write {sats}"
        return f"write {units}"
    if may_be_btc:
        return f"{(Decimal(sats) / COIN).normalize():f} BTC is {sats} sats: write {sats}"
    if is_btc or unit.startswith("sats"):
        return ""
    if unit == "units":
        return "units are integers: multiply all amounts by the same power of ten, or round them"
    # Rounding a smaller number would multiply it: it is probably a ratio, or has another unit.
    if value > 1 and unit in ("sat/vB", "blocks"):
        return f"write an integer, such as {math.ceil(value)}"
    return "pass an integer, without a fraction"


def parse_bip21_amount(text: object) -> int | None:
    """The sats that a `bitcoin:` link asks for, or None if this is no link with an amount.

    Raises `InvalidInput` unless the link has one amount, in BTC with a decimal point (BIP 21).
    """
    if not is_payment_link(text):
        return None
    _, parameters = split_payment_link(text)
    amounts = [value for name, value in parameters if name == "amount"]
    if not amounts:
        return None
    if len(amounts) > 1 or not re.fullmatch(
        r"(?=\.?\d)\d{0,8}(\.\d{0,8}0*)?", amounts[0], re.ASCII
    ):
        raise InvalidInput(
            f"the link's amount: got {', '.join(amounts)[:SHOWN]!r}, expected one number of BTC, "
            "such as 0.001",
            hint="ask the receiver for another link, or pass only the address",
        )
    return int(Decimal(amounts[0]) * COIN) or None  # some wallets write amount=0 for "any"


def is_max_word(value: object) -> bool:
    """Whether an amount is the word "max"."""
    return isinstance(value, str) and value.strip().lower() == MAX


def parse_payment[T](sats: object, to: T | str | None) -> tuple[int, T | str]:
    """Read the amount and the payee of a payment. A `bitcoin:` link may give both.

    Raises `InvalidInput` if the amount differs from the link's, and `WrongArguments` if the amount
    or the payee is missing.
    """
    if to is None and is_payment_link(sats):
        sats, to = None, sats
    link_amount = parse_bip21_amount(to)
    if to is None or (sats is None and link_amount is None):
        name, expected = ("to", "somebody to pay") if to is None else ("sats", "whole sats")
        raise WrongArguments(
            f"pay: missing a required argument: {name!r}, expected {expected}",
            hint="pass sats and a payee, or a bitcoin: link with an amount",
        )
    if link_amount is None:
        return read_integer(sats), to
    if is_max_word(sats):
        raise InvalidInput(
            f'got "max", expected the {link_amount:,} sats that the link asks for',
            hint="omit the amount; or, to pay everything, pass only the address",
        )
    if sats is not None and (explicit_amount := read_integer(sats)) != link_amount:
        raise InvalidInput(
            f"got {explicit_amount:,} sats, "
            f"expected the {link_amount:,} sats that the link asks for",
            hint="omit the amount; or, to pay another amount, pass only the address",
        )
    return link_amount, read_pasted_address(str(to))
