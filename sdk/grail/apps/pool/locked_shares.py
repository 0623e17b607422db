"""Checks how much of a new pool's reserves its locked shares keep for ever."""

from __future__ import annotations

from grail.calls.user_warnings import warn_once
from grail.errors import InvalidInput

_MORE_UNITS_HINT = (
    "pay in more units of both tokens, so that the pool has at least {shares:,} shares. If a token "
    "has few units, issue it again with more, such as 1,000,000 instead of 100"
)


def check_locked_shares(shares: int, locked: int) -> None:
    """Raise `InvalidInput` if nobody could ever withdraw most of a pool's initial reserves.

    Each pool has a fixed number of `locked` shares, which nobody holds. If the reserves have few
    units, the pool has few `shares`, and a large part of them is locked. Over a tenth gives a
    warning.
    """
    if not locked < shares < 10 * locked:
        return
    percent = 100 * locked // shares
    cause = f"{locked:,} of its {shares:,} shares belong to nobody"
    hint = _MORE_UNITS_HINT.format(shares=10 * locked)
    if shares < 2 * locked:
        message = f"not sent: {percent} % of both tokens would stay in this pool for ever: {cause}"
        raise InvalidInput(message, hint=hint).with_code(
            "mostly_locked", shares=shares, locked_shares=locked
        )
    message = f"{percent} % of both tokens stay in this pool for ever: {cause}; {hint}"
    warn_once(UserWarning(message), stacklevel=2)
