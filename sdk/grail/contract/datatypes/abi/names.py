"""Protocols with which the ABI types look up a network's owners and tokens."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from grail.contract.datatypes.abi.author_classes import NO_CLASSES, AuthorClasses
from grail.user_input.amount_text import AmountText

NameLookup = Callable[[str, int], str]
"""Returns the name of an id, given its type's name and its number; or an empty text."""


class Resolver(Protocol):
    """Resolves user input to stored numbers. Each method raises `InvalidInput`."""

    def owner(self, value: Any, /) -> int:
        """Return the number of a wallet, an app, a name, an address or `NOBODY`."""

    def token(self, value: Any, /) -> int:
        """Return the number of a token, of its name or of its id."""

    def app(self, value: Any, /) -> int:
        """Return the number of an app, of its name or of its own token."""

    def exchange(self, value: Any, /) -> int:
        """As `app`, but return the number of the adapter if the exchange needs one."""

    def units(self, text: AmountText, /) -> int:
        """Return the smallest units of an amount such as `1.5 USD`."""

    def oracle_key(self, value: object, /) -> object:
        """Return the key of an oracle. Any other value, such as a key itself, is returned as is."""

    def seal(self, number: int, salt: int, /) -> int:
        """Return the commitment to a secret number."""


class Names(Protocol):
    """Looks up the display names of owners and tokens by their stored numbers.

    It may also have `classes` and `adapted_exchange`: see the functions below.
    """

    def owner(self, number: int, /) -> str | None:
        """Return an owner as users see it, or None for an unknown one."""

    def token(self, number: int, /) -> str | None:
        """Return a token as users see it, or None for an unknown one."""


def get_author_classes(names: Names | None) -> AuthorClasses:
    """Return the enums and record classes with which `names` decodes values."""
    return getattr(names, "classes", NO_CLASSES)


def name_adapted_exchange(names: Names | None, number: int) -> str | None:
    """Return an adapter as users see it, or None for any other app."""
    look_up = getattr(names, "adapted_exchange", None)
    return None if look_up is None else look_up(number)
