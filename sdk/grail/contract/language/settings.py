"""Reads the class attributes with which an app informs wallets and the audit.

An author may use these names for anything else, so only a value of the right type counts.
"""

from __future__ import annotations

from numbers import Integral


def get_locked_shares(app: type) -> int | None:
    """Return the number of shares that nobody holds, or None if the class does not state it."""
    locked = getattr(app, "locked_shares", None)
    return int(locked) if isinstance(locked, Integral) else None


def get_first_price_names(app: type) -> tuple[str, ...]:
    """Return the deploy's parameters for a price, the priced token and the other one, if stated."""
    match getattr(app, "first_price", None):
        case str(price), str(base), str(quote):
            return price, base, quote
    return ()
