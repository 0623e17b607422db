"""The messages with which circuits and simulations reject a call with coins of any token."""

from __future__ import annotations

from typing import NoReturn

from grail.contract.language.running import raise_misuse
from grail.errors import InvalidInput

UNNAMED_PAYMENT = "this payment is in a token that no coin of the call names"

ADDED_TO_PAYMENT = "a payment holds a token that the action does not pay"
NO_SUCH_TOKEN = "there is no such token"  # noqa: S105 -- a message, not a password
"""For the token as which a map's missing key reads."""

OWN_SHARES = "an app's coins cannot hold the app's own token"


def format_unnamed_token(holder: str) -> str:
    """Return the message for a coin that would keep a token which it does not name."""
    return f"{holder} would keep a token that none of its fields names"


def format_replaced_coin(holder: str) -> str:
    """Return the message for a new coin whose fields the operators do not read."""
    return f"{holder} takes the place of a closed one, so it can hold only that one's tokens"


def format_holder(name: str, *, is_main_utxo: bool) -> str:
    """Return the label of a coin of this class in these messages."""
    return "the pool" if is_main_utxo else f"the {name}"


def make_escrow_error(action: str) -> InvalidInput:
    """Return the error for an action that could take a coin's token out of an escrow unseen."""
    return InvalidInput(
        f"{action} takes escrows, and may also move a token that no Token field of the pool names",
        hint="settle the escrows in an action without coins of any token, and without calls "
        "through an interface. An app with an app as a value in a field cannot take escrows",
    )


def reject_ambiguous_keys() -> NoReturn:
    """Raise `InvalidInput` for a dict of tokens that may be equal."""
    raise_misuse(
        "two keys of this dict may be the same token, in which case one amount would be lost",
        "open the coin with one token, then call tx.pay_in(token, amount, to=coin)",
    )
