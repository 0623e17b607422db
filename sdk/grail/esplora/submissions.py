"""Reads the transactions that clients post, alone or as a package. Raises `InvalidInput`."""

from __future__ import annotations

import re
from collections.abc import Mapping

import msgspec

from grail.bitcoin.tx import MAX_STANDARD_WEIGHT, Tx
from grail.errors import InvalidInput

MAX_BODY = 2 * MAX_STANDARD_WEIGHT
"""No transaction that a node relays has more hexadecimal digits."""

MAX_PACKAGE_BODY = 2 * MAX_BODY
"""A package weighs hardly more than one transaction may. The rest is for JSON's punctuation."""

MAX_PACKAGE_TXS = 25

_DEFAULT_LIMITS = {"maxfeerate": "0.10", "maxburnamount": "0"}
"""The optional parameters of `submitpackage` in their order, with Bitcoin Core's defaults."""


def parse_tx(text: str) -> Tx:
    """Return the transaction with these hexadecimal digits."""
    try:
        return Tx.parse(bytes.fromhex(text))
    except ValueError as exc:
        raise InvalidInput(
            f"invalid transaction: {exc}", hint="send the signed transaction as hex"
        ) from exc


def parse_package(body: bytes) -> list[Tx]:
    """Return the transactions of a JSON array."""
    hint = "send a JSON array of signed transactions as hex, with the parents before their child"
    try:
        texts = msgspec.json.decode(body, type=list[str])
    except (msgspec.DecodeError, UnicodeError) as exc:
        raise InvalidInput(f"invalid package: {exc}", hint=hint) from exc
    if not 1 <= len(texts) <= MAX_PACKAGE_TXS:
        raise InvalidInput(
            f"package: got {len(texts):,} transactions, expected 1 to {MAX_PACKAGE_TXS}", hint=hint
        )
    return list(map(parse_tx, texts))


def parse_package_limits(query: Mapping[str, str]) -> list[str]:
    """Return the maximum fee rate in BTC/kvB, and the maximum burn in BTC."""
    limits = {name: query.get(name, default) for name, default in _DEFAULT_LIMITS.items()}
    for name, text in limits.items():
        if not re.fullmatch(r"[0-9]{1,8}(\.[0-9]{1,8})?", text):
            raise InvalidInput(f"{name}: got {text[:40]!r}, expected BTC, such as 0.001")
    return list(limits.values())
