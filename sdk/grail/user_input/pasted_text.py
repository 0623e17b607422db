"""Reads what people paste: txids, outpoints and addresses, with quotes and invisible characters."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import re
from typing import TypeGuard
from urllib.parse import parse_qsl

from grail.errors import InvalidInput
from grail.types import OutPoint, Txid
from grail.user_input.short_repr import SHOWN

_LINK_SCHEME = "bitcoin:"
_TXID = re.compile(r"(?:0x)?([0-9a-f]{64})(?::(\d{1,10}))?", re.IGNORECASE)
_QUOTES = "\"'`\u201c\u201d\u2018\u2019\u00ab\u00bb"
_INVISIBLE_CHARACTERS = dict.fromkeys(map(ord, "\ufeff\u200b\u200c\u200d\u2060\u00ad\u200e\u200f"))
"""Invisible characters, which come with text that was copied from web pages, PDFs and chats."""


def clean_pasted_text(text: str) -> str:
    """Remove invisible characters from a text, and the white space and quotes around it."""
    return text.translate(_INVISIBLE_CHARACTERS).strip().strip(_QUOTES).strip()


def joined(text: str) -> str:
    """As `clean_pasted_text`, but also remove the inner white space, such as line breaks."""
    return "".join(clean_pasted_text(text).split())


def txid(text: str) -> Txid:
    """Read a txid as other tools show it, also `0x...` and `TXID:0`. Raises `InvalidInput`."""
    return _parse_txid_and_vout(text, "a txid of 64 hexadecimal digits")[0]


def is_txid(text: str) -> bool:
    """Whether a text looks like a txid."""
    return _TXID.fullmatch(joined(text)) is not None


def read_pasted_outpoint(text: str) -> OutPoint:
    """Read an outpoint, `TXID:VOUT`. Raises `InvalidInput`."""
    parsed_txid, vout = _parse_txid_and_vout(text, "TXID:VOUT")
    if vout is None:
        raise InvalidInput(
            f"got the txid {parsed_txid} alone, expected TXID:VOUT",
            hint=f"add the output's index, such as {parsed_txid}:0",
        )
    return OutPoint(parsed_txid, vout)


def _parse_txid_and_vout(text: str, expected: str) -> tuple[Txid, int | None]:
    match = _TXID.fullmatch(joined(text))
    if match is None:
        raise InvalidInput(
            f"got {text[:SHOWN]!r}, expected {expected}",
            hint="copy all of it, as a receipt or `grail` shows it",
        )
    return Txid.from_hex(match[1]), None if match[2] is None else int(match[2])


def is_payment_link(value: object) -> TypeGuard[str]:
    """Whether a value is a `bitcoin:` link (BIP 21)."""
    return isinstance(value, str) and joined(value).lower().startswith(_LINK_SCHEME)


def split_payment_link(link: str) -> tuple[str, list[tuple[str, str]]]:
    """Return the address of a `bitcoin:` link, and its parameters with names in lower case."""
    target, _, query = joined(link)[len(_LINK_SCHEME) :].partition("?")
    # A link that was copied from a page's HTML has &amp; between its parameters.
    parameters = [
        (name.lower().removeprefix("amp;"), value)
        for name, value in parse_qsl(query, keep_blank_values=True)
    ]
    return target.strip("/"), parameters  # Windows adds a slash at the end


def read_pasted_address(text: str) -> str:
    """Read an address, or the address in a `bitcoin:` link (BIP 21).

    `parse_bip21_amount` reads the link's amount. Raises `InvalidInput` if the link has a `req-`
    parameter, because BIP 21 forbids ignoring such parameters.
    """
    if not is_payment_link(text):
        return joined(text)
    target, parameters = split_payment_link(text)
    if any(name.startswith("req-") for name, _ in parameters):
        raise InvalidInput(
            f"unsupported payment link: got {text[:SHOWN]!r}, "
            "expected a link to an address and no more",
            hint="the link has an unsupported required parameter: ask the receiver before you pay",
        )
    return target
