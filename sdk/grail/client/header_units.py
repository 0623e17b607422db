"""Compares the unit in a list's header, as in `amount (BTC)`, with the unit that it is read in."""

from __future__ import annotations

import re
from collections.abc import Iterator

from grail.client.lists.entries import NumberColumn
from grail.display.amounts import BTC, AmountText
from grail.display.user_input import as_given
from grail.wallet.amount_parser import (
    BITCOIN_UNITS,
    OTHER_BITCOIN_UNITS,
    ParsedAmount,
    parse_amount,
)
from grail.wallet.names import Labels

_WORD = re.compile(r"(?:zk|[mu])BTC|[A-Z]?[a-z]+|[A-Z][A-Z0-9]*(?![a-z])")


def explain_unit_conflict(labels: Labels, column: NumberColumn) -> str:
    """Return a warning if the header names another unit than the column is read in; else ""."""
    named = dict(_iter_header_units(labels, column.header))
    if len(named) != 1:  # `BTC (sats)`, or a price such as `BTC/USD`
        return ""
    [(name, one)] = named.items()
    if column.unit is None:
        # Bare numbers of a token with decimals have their own warning.
        if one.token != labels.zkbtc or one.units == 1:
            return ""
        actual = "sats"
    else:
        one_read = parse_amount(labels, column.unit)
        if one_read.token is None or one_read == one:
            return ""
        is_bitcoin = one_read.token == labels.zkbtc
        actual = column.unit.raw or (
            column.unit.unit if is_bitcoin else labels.show(one_read.token)
        )
    return (
        f"the column {as_given(column.header, 40)} is read in {actual}, not in {name}. "
        f"If it counts {name}, {_suggest_unit(labels, name, one)}; if not, rename the column"
    )


def _suggest_unit(labels: Labels, name: str, one: ParsedAmount) -> str:
    if one.token == labels.zkbtc:
        name = {1: "sats", BTC.scale: BTC.name}.get(one.units, "")
    if not name:
        return "convert its numbers"
    return f'pass grail.Amounts(file, "{name}"), or @FILE:{name}'


def _iter_header_units(labels: Labels, header: str) -> Iterator[tuple[str, ParsedAmount]]:
    """Yield each unit that a header names, with the worth of one of it."""
    words = _WORD.findall(header[:100].replace("₿", " BTC "))
    if {"per", "price", "rate"} & {word.lower() for word in words[1:]}:
        return  # in `BTC price`, bitcoin is not the unit
    for word in words:
        token = labels.known(word)
        lower = word.lower()
        if token is None and lower in BITCOIN_UNITS:
            yield word, parse_amount(labels, AmountText("1", word))
        elif token is None and lower in OTHER_BITCOIN_UNITS:
            yield word, ParsedAmount(10 ** OTHER_BITCOIN_UNITS[lower], labels.zkbtc)
        # A token may be called REWARD, and a column `reward`.
        elif token is not None and word.isupper() and token in labels.decimals:
            yield word, ParsedAmount(labels.denomination(token).scale, token)
