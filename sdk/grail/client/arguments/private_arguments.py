"""Keeps `Private` arguments out of a wallet's errors and stored calls."""

from __future__ import annotations

import hmac
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from grail.contract.compiled.description import Method
from grail.errors import InvalidInput
from grail.wallet.account import Account

_KEY_PURPOSE = "private arguments"
"""Stands for a class's name in `Account.derive_message_secret`. No class's name has a space."""


@contextmanager
def mask_errors(method: Method, name: str) -> Iterator[None]:
    """Replace an error about the argument `name` if that is private, since errors quote values."""
    try:
        yield
    except InvalidInput:
        if name not in method.private or method.types[name].kind == "note":
            raise
        raise InvalidInput(
            f"{method.name}: {name}: got an invalid value, expected {method.types[name].expected}",
            hint=f"{name} is private, so no error shows it. Check its type, range and length, "
            "and any token, owner or file that it names",
        ) from None


def is_private_input(method: Method, input_name: str) -> bool:
    """Return whether a proof's input belongs to a private parameter, as an item of a list does."""
    return re.split(r"[.\[ ]", input_name)[0] in method.private


def blind_inputs(method: Method, inputs: Mapping[str, int], account: Account) -> Mapping[str, int]:
    """Return inputs that identify a call on disk: each private one is replaced by its HMAC.

    A plain hash would not do, because anybody could find a vote or a bid by guessing. Each HMAC
    covers only its own input, so that a call with a newly signed price is still a repeat.
    """
    if not method.private:
        return inputs
    key = account.blinding_secret(_KEY_PURPOSE)
    return {
        name: int.from_bytes(hmac.digest(key, f"{method.name} {name} {number}".encode(), "sha256"))
        if is_private_input(method, name)
        else number
        for name, number in inputs.items()
    }
