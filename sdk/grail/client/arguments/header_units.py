"""Compares the unit in a list's header, as in `amount (BTC)`, with the unit that it is read in."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator

from grail.client.lists.entries import NumberColumn
from grail.display.amounts import BTC
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.user_input.amount_parser import BITCOIN_UNITS, OTHER_BITCOIN_UNITS
from grail.user_input.amount_text import AmountText
from grail.user_input.short_repr import format_input
from grail.wallet.amount_reader import ParsedAmount, parse_amount
from grail.wallet.names import Labels

_WORD = re.compile(r"(?:zk|[mu])BTC|[A-Z]?[a-z]+|[A-Z][A-Z0-9]*(?![a-z])")


def check_header_unit(labels: Labels, column: NumberColumn, tokens: Collection[App]) -> None:
    """Raise `InvalidInput` if the header names another unit than the column is read in.

    `tokens` are those that the list's numbers may count.
    """
    named = dict(_iter_header_units(labels, column.header, () if column.unit else tokens))
    if len(named) != 1:  # `BTC (sats)`, or a price such as `BTC/USD`
        return
    [(name, one)] = named.items()
    if column.unit is None:
        if one.units == 1 or (one.token != labels.zkbtc and one.token not in tokens):
            return
        actual = "the smallest units"
        alternative = 'pass grail.Amounts(file, "units"), or rename the column'
    else:
        one_read = parse_amount(labels, column.unit)
        if one_read.token is None or one_read == one:
            return
        is_bitcoin = one_read.token == labels.zkbtc
        actual = column.unit.raw or (
            column.unit.unit if is_bitcoin else labels.format_token(one_read.token)
        )
        if one_read.token != one.token and name.upper() in actual.upper():
            return  # `USD` above amounts of USDC, or `BTC` above WBTC
        alternative = "rename the column"
    raise InvalidInput(
        f"the column {format_input(column.header, 40)} would be read in {actual}, not in {name}",
        hint=f"if it counts {name}, {_suggest_unit(labels, name, one)}; if not, {alternative}",
    ).with_code("ambiguous_amount")


def _suggest_unit(labels: Labels, name: str, one: ParsedAmount) -> str:
    if one.token == labels.zkbtc:
        name = {1: "sats", BTC.scale: BTC.name}.get(one.units, "")
    if not name:
        return "convert its numbers"
    return f'write {name} after each number, or pass grail.Amounts(file, "{name}") or @FILE:{name}'


def _iter_header_units(
    labels: Labels, header: str, tokens: Collection[App]
) -> Iterator[tuple[str, ParsedAmount]]:
    """Yield each unit that a header names, with the worth of one of it."""
    words = _WORD.findall(header[:100].replace("₿", " BTC "))
    lowered = [word.lower() for word in words]
    if {"price", "rate"} & {*lowered[1:]} or "units" in lowered:
        return  # in `BTC price`, bitcoin is not the unit
    if "per" in lowered[1:]:
        divisor = lowered.index("per", 1) + 1
        if any(_names_asset(labels, word) for word in words[divisor : divisor + 1]):
            return  # `USD per ETH` is a price, but `USD per person` counts USD
    for word in words:
        token = labels.get_known_app(word)
        lower = word.lower()
        if token is None and lower in BITCOIN_UNITS:
            yield word, parse_amount(labels, AmountText("1", word))
        elif token is None and lower in OTHER_BITCOIN_UNITS:
            yield word, ParsedAmount(10 ** OTHER_BITCOIN_UNITS[lower], labels.zkbtc)
        # An unrelated token may be called REWARD, and a column `reward`.
        elif token is not None and token in labels.decimals and (word.isupper() or token in tokens):
            yield (
                labels.format_token(token),
                ParsedAmount(labels.get_denomination(token).scale, token),
            )


def _names_asset(labels: Labels, word: str) -> bool:
    is_unit = word.lower() in {*BITCOIN_UNITS, *OTHER_BITCOIN_UNITS, "unit", "token", "share"}
    return is_unit or labels.get_known_app(word) is not None
