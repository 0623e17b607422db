"""What the types need from a network: its owners and tokens."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

NameOf = Callable[[str, int], str]
"""Returns the name of an id, given its type's name and its number; or an empty text."""


class Resolver(Protocol):
    """Finds the stored numbers of what a user names. Each method raises `InvalidInput`."""

    def owner(self, given: Any, /) -> int:
        """Return the number of a wallet, an app, a name, an address or `NOBODY`."""

    def token(self, given: Any, /) -> int:
        """Return the number of a token, of its name or of its id."""

    def app(self, given: Any, /) -> int:
        """Return the number of an app, of its name or of its own token."""

    def seal(self, number: int, salt: int, /) -> int:
        """Return the commitment to a secret number."""


class Names(Protocol):
    """Names the stored numbers of owners and tokens."""

    def owner(self, number: int, /) -> str | None:
        """Return an owner as users see it, or None for an unknown one."""

    def token(self, number: int, /) -> str | None:
        """Return a token as users see it, or None for an unknown one."""
