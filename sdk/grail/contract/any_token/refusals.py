"""The words with which circuits and simulations refuse a call with coins of any token."""

from __future__ import annotations

from typing import NoReturn

from grail.contract.values import misused
from grail.errors import InvalidInput

UNNAMED_PAYMENT = "this payment is in a token that no coin of the call names"

ADDED_TO_PAYMENT = "a payment holds a token that the action does not pay"
NO_SUCH = "there is no such token"
"""For the token as which a map's missing key reads."""

OWN_SHARES = "an app's coins cannot hold the app's own token"


def unnamed(holder: str) -> str:
    """Return the message for a coin that would keep a token which it does not name."""
    return f"{holder} would keep a token that none of its fields names"


def replaced(holder: str) -> str:
    """Return the message for a new coin whose fields the operators do not read."""
    return f"{holder} takes the place of a closed one, so it can hold only that one's tokens"


def holder(name: str, *, is_pool: bool) -> str:
    """Return what these messages call a coin of the class with this name."""
    return "the pool" if is_pool else f"the {name}"


def with_escrows(action: str) -> InvalidInput:
    """Return the error for an action that could take a coin's token out of an escrow unseen."""
    return InvalidInput(
        f"{action} takes escrows, and may also move a token that no Token field of the pool names",
        hint="settle the escrows in an action without coins of any token, and without calls "
        "through an interface. A pool with an app as a value in a field cannot take escrows",
    )


def several_keys() -> NoReturn:
    """Raise `InvalidInput` for a dict of tokens that may be equal."""
    misused(
        "this dict has tokens that may be equal, and would then lose an amount",
        "open the coin with one token, then call tx.pay_in(token, amount, to=coin)",
    )
