"""Resolves the unit of an amount such as `1.5 USD` by this machine's names for tokens."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from grail.display.amounts import BTC, SATS_DENOMINATION, AmountText, Denomination, amount
from grail.display.user_input import as_given, pasted
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.wallet.names import Labels

_UNITS = Denomination("units", 0)

BITCOIN_UNITS = {"btc": BTC, "sats": SATS_DENOMINATION, "sat": SATS_DENOMINATION}

MAX_LISTED_TOKENS = 5


class ParsedAmount(NamedTuple):
    """Smallest units, and their token: zkBTC also for plain sats, and None for `100 units`."""

    units: int
    token: App | None


def read_amount_text(text: object) -> AmountText:
    """Split a user's amount. Raises `InvalidInput` unless it has a number and a unit."""
    written = AmountText.from_text(pasted(text)) if isinstance(text, str) else None
    if written is None:
        raise InvalidInput(
            f"got {as_given(text)}, expected a string with a number and its unit",
            hint='write it as in "1.5 USD", "0.01 BTC" or "100 units"',
        )
    return written


def parse_amount(
    labels: Labels, text: AmountText, expected: Collection[App] | None = None
) -> ParsedAmount:
    """Convert an amount to units. Raises `InvalidInput`, also if its token is not `expected`."""
    token, denomination = _resolve_unit(labels, text)
    if token is not None and expected is not None and token not in expected:
        names = sorted({_format_unit_name(labels, candidate) for candidate in expected})
        raise InvalidInput(
            f"got an amount of {_format_unit_name(labels, token)}, "
            f"expected {' or '.join(names[:MAX_LISTED_TOKENS]) or 'units'}",
            hint='name the right token, or write the smallest units as in "100 units"',
        )
    return ParsedAmount(denomination.parse_number(text.number), token)


@contextmanager
def keep_released_message(labels: Labels, message: str) -> Iterator[None]:
    """Unless a token has decimals, move an error about an amount into the hint of `message`.

    Earlier releases rejected every number with a unit, and programs may match their messages.
    """
    try:
        yield
    except InvalidInput as exc:
        if labels.decimals:
            raise
        raise InvalidInput(message, hint=f"{exc}; {exc.hint}") from None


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
    token = token or labels.find(text.unit)
    if text.raw.startswith("sat") and token != labels.zkbtc:
        raise InvalidInput(
            f"got {text}, but only zkBTC counts in sats",
            hint=f'for its smallest units, write "{text.number} units of {text.unit}"',
        )
    if text.raw:
        return token, _UNITS
    if token == labels.zkbtc:
        raise InvalidInput(
            f"{text} has two meanings", hint=f'write "{text.number} BTC" or "{text.number} sats"'
        )
    labels.check_decimals_known(token)
    return token, labels.denomination(token)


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
