"""Reads an amount such as `1.5 USD`, or a price, by this machine's names for tokens.

Each unit is resolved once, to a token and its decimals. `user_input.amount_parser` gets only these
decimals, and converts the number.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace
from fractions import Fraction
from typing import NamedTuple, NoReturn

from grail.display.amounts import (
    BTC,
    Denomination,
    PriceScale,
)
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.user_input.amount_parser import (
    BITCOIN_UNITS,
    MAX_LISTED_TOKENS,
    OTHER_BITCOIN_UNITS,
    PRICE_HINT,
    parse_exact_price,
    parse_number,
    parse_stored_price,
    read_price_base,
    read_price_worth,
)
from grail.user_input.amount_text import AmountText
from grail.user_input.number_formats import remove_ambiguous_comma
from grail.user_input.quantities import (
    make_number_hint,
    read_integer,
    split_amount,
    suggest_token_amount,
)
from grail.user_input.short_repr import format_input
from grail.wallet.names import Labels

Asset = App | None
"""A token, or None for plain bitcoin."""

_UNITS = Denomination("units", 0)


class _ResolvedUnit(NamedTuple):
    """What the unit of a text means. `token` is as in `ParsedAmount`."""

    token: App | None
    denomination: Denomination


class ParsedAmount(NamedTuple):
    """Smallest units, and their token: zkBTC also for plain sats, and None for `100 units`."""

    units: int
    token: App | None


def parse_amount(
    labels: Labels, text: AmountText, expected: Collection[Asset] | None = None
) -> ParsedAmount:
    """Convert an amount to units. Raises `InvalidInput`, also if its token is not `expected`."""
    token, denomination = _resolve_expected_unit(labels, text, expected)
    return ParsedAmount(parse_number(text.number, denomination), token)


def _resolve_expected_unit(
    labels: Labels, text: AmountText, expected: Collection[Asset] | None
) -> _ResolvedUnit:
    unit = _resolve_unit(labels, text)
    if unit.token is not None and expected is not None:
        _check_asset(labels, text, unit.token, expected)
    return unit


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
    return read_integer(convert_amount(labels, value, asset), unit)


def reject_missing_unit(labels: Labels, value: object, tokens: Iterable[App]) -> None:
    """Raise `InvalidInput` for an amount such as "700" or 1.5. The hint names possible `tokens`."""
    if not isinstance(value, str | float) or split_amount(value):
        return
    try:
        read_integer(value, "units")
    except InvalidInput as exc:
        exc.hint = _suggest_scaled_amount(labels, value, tokens) or exc.hint
        raise


def suggest_amount(labels: Labels, number: object, assets: Collection[Asset]) -> str:
    """Return the hint for a number that is no integer, and that names none of these assets."""
    unit = "sats" if [*assets] in ([None], [labels.zkbtc]) else "units"
    return _suggest_scaled_amount(labels, number, assets) or make_number_hint(number, unit)


def _suggest_scaled_amount(labels: Labels, number: object, assets: Iterable[Asset]) -> str:
    names = [labels.format_token(token) for token in assets if token and token in labels.decimals]
    return suggest_token_amount(number, names[:MAX_LISTED_TOKENS]) if names else ""


class ParsedPrice(NamedTuple):
    """The worth of 10^8 units of `base`, in units of `quote`."""

    value: int
    base: App
    quote: App | None


def parse_price(
    labels: Labels, text: str, base: App | None, *, may_round: bool = False
) -> ParsedPrice:
    """Read a price such as "2000.5 USD per ETH". `base` may replace "per ETH".

    Raises `InvalidInput` if the string names another `base`. For `may_round`, see
    `parse_stored_price`.
    """
    worth = read_price_worth(text)
    base, base_denomination = _resolve_base(labels, text, base)
    quote = _resolve_unit(labels, worth)
    if quote.token == base:
        _reject_token_pair(text)
    scale = PriceScale(base_denomination, quote.denomination)
    return ParsedPrice(parse_stored_price(text, scale, may_round=may_round), base, quote.token)


def find_price_token(labels: Labels, text: str, pair: Collection[App]) -> Asset:
    """Return the token in which a price counts: USD for "70000 USD". Raises `InvalidInput`."""
    return _resolve_quote(labels, text, pair).token


def parse_exchange_rate(labels: Labels, text: str, sold: App, bought: App) -> Fraction:
    """Read a price of either token in the other, as the exact units bought for one unit sold.

    "70000 USD" is the price of the token that is not USD. Raises `InvalidInput`.
    """
    quote = _resolve_quote(labels, text, [sold, bought])
    base, base_denomination = _resolve_base(labels, text, sold if quote.token == bought else bought)
    if quote.token == base:
        _reject_token_pair(text)
    price = parse_exact_price(text, PriceScale(base_denomination, quote.denomination))
    if quote.token is None or price <= 0:
        raise InvalidInput(
            f"got {format_input(text)}, expected a price above 0 that names its token",
            hint=PRICE_HINT,
        )
    return price if base == sold else 1 / price


def _resolve_quote(labels: Labels, text: str, pair: Collection[App]) -> _ResolvedUnit:
    return _resolve_expected_unit(labels, replace(read_price_worth(text), number="1"), pair)


def _resolve_base(labels: Labels, text: str, expected: App | None) -> tuple[App, Denomination]:
    """Return the token that a price is for: the one after its "per", or else `expected`."""
    one = read_price_base(text)
    if one is None:
        if expected is None:
            _reject_token_pair(text)
        labels.check_decimals_known(expected)
        return expected, BTC if expected == labels.zkbtc else labels.get_denomination(expected)
    if not one.raw and labels.get_known_app(one.unit) == labels.zkbtc:
        one = replace(one, raw=BTC.name)
    unit = _resolve_expected_unit(labels, one, None if expected is None else [expected])
    if unit.token is None:
        _reject_token_pair(text)
    return unit.token, unit.denomination


def _reject_token_pair(text: str) -> NoReturn:
    raise InvalidInput(
        f"got {format_input(text)}, expected a price with two different tokens", hint=PRICE_HINT
    )


def parse_pair_price(labels: Labels, text: str, base: App, quote: App) -> int:
    """Read a price of `base` in `quote`, which may lack its "per". Raises `InvalidInput`."""
    price = parse_price(labels, text, None if " per " in text else base)
    if price.base != base or price.quote not in (quote, None):
        raise InvalidInput(
            f"got {text:.80}, "
            f"expected {labels.format_token(quote)} per {labels.format_token(base)}",
            hint="convert the price to the expected tokens",
        )
    return price.value


def make_price_scale(labels: Labels, base: Denomination, quote: Denomination) -> PriceScale:
    """Return the scale in which a declared price is shown, so that `parse_price` reads it back."""
    is_btc_taken = labels.get_known_app(BTC.name) is not None
    return PriceScale.from_declared_pair(base, quote, is_btc_taken=is_btc_taken)


def _format_unit_name(labels: Labels, token: App) -> str:
    return "bitcoin" if token == labels.zkbtc else labels.format_token(token)


def _resolve_unit(labels: Labels, text: AmountText) -> _ResolvedUnit:
    word = text.unit.lower()
    if word == "btc":
        labels.read()  # another program may have given this name to a token
    token = labels.get_known_app(text.unit)
    if word in ("units", "unit") and not text.raw:
        if token in labels.decimals:
            raise InvalidInput(
                f"{text} has two meanings, because a token is called {text.unit}",
                hint=f'write the token\'s id, or "{text.number} units of TOKEN"',
            )
        return _ResolvedUnit(None, _UNITS)
    if token is None and word in BITCOIN_UNITS and not text.raw:  # the user's own BTC wins
        return _ResolvedUnit(labels.zkbtc, BITCOIN_UNITS[word])
    token = token or _find_token(labels, text)
    bitcoin_unit = BITCOIN_UNITS.get(text.raw.lower())
    if bitcoin_unit and token != labels.zkbtc:
        raise InvalidInput(
            f"got {text}, but only zkBTC is measured in {bitcoin_unit}",
            hint=f'for its smallest units, write "{text.number} units of {text.unit}"',
        )
    if text.raw:
        return _ResolvedUnit(token, BTC if bitcoin_unit is BTC else _UNITS)
    if token == labels.zkbtc:
        units = ["BTC"] if "." in text.number else ["BTC", "sats"]
        number = remove_ambiguous_comma(text.number)
        spellings = " or ".join(f'"{number} {unit} of zkBTC"' for unit in units)
        hint = f"zkBTC can be counted in BTC or in sats: write {spellings}"
        raise InvalidInput(f"{text} has two meanings", hint=hint)
    labels.check_decimals_known(token)
    return _ResolvedUnit(token, labels.get_denomination(token))


def _find_token(labels: Labels, text: AmountText) -> App:
    try:
        return labels.resolve_app(text.unit)
    except InvalidInput as exc:
        decimals = OTHER_BITCOIN_UNITS.get(text.unit.lower())
        if decimals is not None and not text.raw:
            exc.hint = 'write bitcoin amounts in "BTC" or "sats"'
            with suppress(InvalidInput):
                sats = parse_number(text.number, Denomination(text.unit, decimals))
                exc.hint += f': write "{sats} sats"'
        raise
