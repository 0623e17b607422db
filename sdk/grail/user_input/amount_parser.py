"""Resolves the unit of an amount such as `1.5 USD` by this machine's names for tokens."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace
from fractions import Fraction
from typing import NamedTuple

from grail.display.amounts import (
    BTC,
    PRICE_DECIMALS,
    SATS_DENOMINATION,
    AmountText,
    Denomination,
    PriceScale,
    amount,
)
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.user_input.number_formats import is_huge_number, remove_ambiguous_comma
from grail.user_input.quantities import (
    TOO_LARGE_HINT,
    advice,
    split_amount,
    suggest_token_amount,
    whole,
)
from grail.user_input.short_repr import as_given
from grail.wallet.names import Labels

Asset = App | None
"""A token, or None for plain bitcoin."""

_UNITS = Denomination("units", 0)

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
_PRICE_HINT = 'write a price as in "65000 USD per BTC"'


class ParsedAmount(NamedTuple):
    """Smallest units, and their token: zkBTC also for plain sats, and None for `100 units`."""

    units: int
    token: App | None


def read_amount_text(text: object, hint: str = _AMOUNT_HINT) -> AmountText:
    """Split a user's amount. Raises `InvalidInput` unless it has a number and a unit."""
    written = split_amount(text)
    if written is None:
        raise InvalidInput(
            f"got {as_given(text)}, expected a string with a number and its unit",
            hint=TOO_LARGE_HINT if isinstance(text, str) and is_huge_number(text) else hint,
        )
    return written


def parse_amount(
    labels: Labels, text: AmountText, expected: Collection[Asset] | None = None
) -> ParsedAmount:
    """Convert an amount to units. Raises `InvalidInput`, also if its token is not `expected`."""
    token, denomination = _resolve_unit(labels, text)
    if token is not None and expected is not None:
        _check_asset(labels, text, token, expected)
    return ParsedAmount(denomination.parse_number(text.number), token)


def list_meant_assets(labels: Labels, text: AmountText, token: App) -> tuple[Asset, ...]:
    """Return what an amount of `token` may pay: "1 BTC" also means plain bitcoin."""
    return (token, None) if token == labels.zkbtc and not text.raw else (token,)


def _check_asset(labels: Labels, text: AmountText, token: App, expected: Collection[Asset]) -> None:
    if any(asset in expected for asset in list_meant_assets(labels, text, token)):
        return
    if token == labels.zkbtc and None in expected:
        raise InvalidInput(
            f"got {text}, expected plain bitcoin",
            hint=f'for plain bitcoin, write "{text.number} {text.raw}"; zkBTC is a token',
        )
    names = sorted({_format_unit_name(labels, asset or labels.zkbtc) for asset in expected})
    hint = 'use the correct token, or write the smallest units as in "100 units"'
    if not expected:
        hint = "pass an integer, without a token name"
    elif text.unit.lower() == "btc" and "bitcoin" in names:
        hint = 'a token is called BTC here: write bitcoin in "sats", or zkBTC in "BTC of zkBTC"'
    raise InvalidInput(
        f"got an amount of {_format_unit_name(labels, token)}, "
        f"expected {' or '.join(names[:MAX_LISTED_TOKENS]) or 'units'}",
        hint=hint,
    )


def convert_amount[T](labels: Labels, value: T, asset: Asset) -> T | int:
    """Convert a string such as "1.5 USD" to units of `asset`. Other values are returned unchanged.

    Raises `InvalidInput` for an amount of another asset.
    """
    if (text := split_amount(value)) is None:
        return value
    return parse_amount(labels, text, [asset]).units


def read_units(labels: Labels, value: object, asset: Asset) -> int:
    """Read an integer, or an amount such as "1.5 USD", of `asset`. Raises `InvalidInput`."""
    unit = "sats" if asset is None else labels.format_unit(asset)
    return whole(convert_amount(labels, value, asset), unit)


def reject_missing_unit(labels: Labels, value: object, tokens: Iterable[App]) -> None:
    """Raise `InvalidInput` for an amount such as "700" or 1.5. The hint names possible `tokens`."""
    if not isinstance(value, str | float) or split_amount(value):
        return
    try:
        whole(value, "units")
    except InvalidInput as exc:
        exc.hint = _suggest_scaled_amount(labels, value, tokens) or exc.hint
        raise


def suggest_amount(labels: Labels, number: object, assets: Collection[Asset]) -> str:
    """Return the hint for a number that is no integer, and that names none of these assets."""
    unit = "sats" if [*assets] in ([None], [labels.zkbtc]) else "units"
    return _suggest_scaled_amount(labels, number, assets) or advice(number, unit)


def _suggest_scaled_amount(labels: Labels, number: object, assets: Iterable[Asset]) -> str:
    names = [labels.show(token) for token in assets if token and token in labels.decimals]
    return suggest_token_amount(number, names[:MAX_LISTED_TOKENS]) if names else ""


def read_sats(value: object) -> int:
    """Read an integer, or plain bitcoin such as "0.01 BTC", before there is a network."""
    text = split_amount(value)
    if text and not text.raw and (unit := BITCOIN_UNITS.get(text.unit.lower())):
        return unit.parse_number(text.number)
    return whole(value)


class ParsedPrice(NamedTuple):
    """The worth of 10^8 units of `base`, in units of `quote`."""

    value: int
    base: App
    quote: App | None


def parse_price(
    labels: Labels, text: str, base: App | None, *, may_round: bool = False
) -> ParsedPrice:
    """Read a price such as "2000.5 USD per ETH". `base` may replace "per ETH".

    Raises `InvalidInput` if the string names another `base`, and instead of rounding. With
    `may_round`, it takes the nearest price that an app can store, within `MAX_PRICE_ROUNDING`.
    """
    number, base, base_scale, quote, denomination = _resolve_price(labels, text, base)
    finer = replace(denomination, decimals=denomination.decimals + PRICE_DECIMALS)
    if may_round and (rounded := _round_price(number, finer, base_scale)):
        return ParsedPrice(rounded, base, quote)
    units = finer.parse_number(number, per=text.partition(" per ")[2])
    value, remainder = divmod(units, base_scale)
    if remainder:
        hint = "round the price"
        if may_round:
            hint += f" yourself: the nearest one differs by over {float(MAX_PRICE_ROUNDING):.2%}"
        raise InvalidInput(
            f"got {as_given(text)}, expected a multiple of {amount(base_scale, finer)}", hint=hint
        )
    return ParsedPrice(value, base, quote)


def find_price_token(labels: Labels, text: str, pair: Collection[App]) -> Asset:
    """Return the token in which a price counts: USD for "70000 USD". Raises `InvalidInput`."""
    worth = text.partition(" per ")[0] if isinstance(text, str) else text
    unit = read_amount_text(worth, _PRICE_HINT)
    return parse_amount(labels, replace(unit, number="1"), pair).token


def parse_exchange_rate(labels: Labels, text: str, sold: App, bought: App) -> Fraction:
    """Read a price of either token in the other, as the exact units bought for one unit sold.

    "70000 USD" is the price of the token that is not USD. Raises `InvalidInput`.
    """
    quote = find_price_token(labels, text, [sold, bought])
    base = sold if quote == bought else bought
    number, _, base_scale, _, denomination = _resolve_price(labels, text, base)
    finest = replace(denomination, decimals=denomination.decimals + _MAX_TYPED_DECIMALS)
    units = finest.parse_number(number, per=text.partition(" per ")[2])
    price = Fraction(units, base_scale * 10**_MAX_TYPED_DECIMALS)
    if quote is None or price <= 0:
        raise InvalidInput(
            f"got {as_given(text)}, expected a price above 0 that names its token",
            hint=_PRICE_HINT,
        )
    return price if base == sold else 1 / price


def _resolve_price(
    labels: Labels, text: str, base: App | None
) -> tuple[str, App, int, App | None, Denomination]:
    """Return a price's number, its base and the units that it is for, and its quote's unit."""
    worth, _, base_name = text.partition(" per ")
    written = read_amount_text(worth, _PRICE_HINT)
    if base_name:
        one = read_amount_text(f"1 {base_name}")
        if not one.raw and labels.known(one.unit) == labels.zkbtc:
            one = replace(one, raw=BTC.name)
        base_scale, base = parse_amount(labels, one, None if base is None else [base])
    elif base is not None:
        labels.check_decimals_known(base)
        base_scale = (BTC if base == labels.zkbtc else labels.denomination(base)).scale
    quote, denomination = _resolve_unit(labels, written) if base else (None, _UNITS)
    if base is None or base == quote:
        raise InvalidInput(
            f"got {as_given(text)}, expected a price with two different tokens",
            hint=_PRICE_HINT,
        )
    return written.number, base, base_scale, quote, denomination


def _round_price(number: str, finer: Denomination, base_scale: int) -> int | None:
    """Return the nearest stored price. None if it is too far away, or the number is invalid."""
    finest = replace(finer, decimals=finer.decimals + _MAX_TYPED_DECIMALS)
    with suppress(InvalidInput):
        exact = Fraction(finest.parse_number(number), base_scale * 10**_MAX_TYPED_DECIMALS)
        if abs(round(exact) - exact) <= exact * MAX_PRICE_ROUNDING:
            return round(exact)
    return None


def parse_pair_price(labels: Labels, text: str, base: App, quote: App) -> int:
    """Read a price of `base` in `quote`, which may lack its "per". Raises `InvalidInput`."""
    price = parse_price(labels, text, None if " per " in text else base)
    if price.base != base or price.quote not in (quote, None):
        raise InvalidInput(
            f"got {text:.80}, expected {labels.show(quote)} per {labels.show(base)}",
            hint="convert the price to the expected tokens",
        )
    return price.value


def make_price_scale(labels: Labels, base: Denomination, quote: Denomination) -> PriceScale:
    """Return the scale in which a declared price is shown, so that `parse_price` reads it back."""
    is_btc_taken = labels.known(BTC.name) is not None
    return PriceScale.from_declared_pair(base, quote, is_btc_taken=is_btc_taken)


def _format_unit_name(labels: Labels, token: App) -> str:
    return "bitcoin" if token == labels.zkbtc else labels.show(token)


def _resolve_unit(labels: Labels, text: AmountText) -> tuple[App | None, Denomination]:
    word = text.unit.lower()
    if word == "btc":
        labels.read()  # another program may have given this name to a token
    token = labels.known(text.unit)
    if word in ("units", "unit") and not text.raw:
        if token in labels.decimals:
            raise InvalidInput(
                f"{text} has two meanings, because a token is called {text.unit}",
                hint=f'write the token\'s id, or "{text.number} units of TOKEN"',
            )
        return None, _UNITS
    if token is None and word in BITCOIN_UNITS and not text.raw:  # the user's own BTC wins
        return labels.zkbtc, BITCOIN_UNITS[word]
    token = token or _find_token(labels, text)
    bitcoin_unit = BITCOIN_UNITS.get(text.raw.lower())
    if bitcoin_unit and token != labels.zkbtc:
        raise InvalidInput(
            f"got {text}, but only zkBTC is measured in {bitcoin_unit}",
            hint=f'for its smallest units, write "{text.number} units of {text.unit}"',
        )
    if text.raw:
        return token, BTC if bitcoin_unit is BTC else _UNITS
    if token == labels.zkbtc:
        units = ["BTC"] if "." in text.number else ["BTC", "sats"]
        number = remove_ambiguous_comma(text.number)
        spellings = " or ".join(f'"{number} {unit} of zkBTC"' for unit in units)
        hint = f"zkBTC can be counted in BTC or in sats: write {spellings}"
        raise InvalidInput(f"{text} has two meanings", hint=hint)
    labels.check_decimals_known(token)
    return token, labels.denomination(token)


def _find_token(labels: Labels, text: AmountText) -> App:
    try:
        return labels.find(text.unit)
    except InvalidInput as exc:
        decimals = OTHER_BITCOIN_UNITS.get(text.unit.lower())
        if decimals is not None and not text.raw:
            exc.hint = 'write bitcoin amounts in "BTC" or "sats"'
            with suppress(InvalidInput):
                sats = Denomination(text.unit, decimals).parse_number(text.number)
                exc.hint += f': write "{sats} sats"'
        raise


def explain_bare_number(label: str, number: int, tokens: Iterable[Denomination]) -> str:
    """Say what a typed number without a unit means. Empty unless one of the tokens has decimals."""
    scaled_tokens = [token for token in dict.fromkeys(tokens) if token.decimals]
    if not scaled_tokens or not number:
        return ""
    del scaled_tokens[MAX_LISTED_TOKENS:]
    meanings = " or ".join(amount(number, token) for token in scaled_tokens)
    spellings = " or ".join(f'"{number} {token.name}"' for token in scaled_tokens)
    return (
        f"{label}: {number} has no unit, so as an amount it is {meanings}. "
        f'If that is right, write "{number} units"; for {number:,} whole tokens, write {spellings}'
    )
