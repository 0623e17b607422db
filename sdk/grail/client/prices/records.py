"""Standing prices, their changes, and the file that stores them. It has no secrets."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from typing import Annotated, NamedTuple

import msgspec

from grail.client.prices.declarations import Pair
from grail.errors import DecodeError, TooNew
from grail.protocol.charms.app import Contract
from grail.storage.store import APPS

FORMAT = 1

MAX_STORED_CHANGES = 1_000
"""A chain keeps this many of an app's newest changes."""

SUFFIX = ".prices"

_Count = Annotated[int, msgspec.Meta(ge=0)]


class StandingPrice(NamedTuple):
    """The worth of 10^8 units of `base` in units of `quote`, until the oracle sets another.

    `token` is the base token's stored number. `key` is the oracle's key, as the app stores it.
    """

    base: str
    quote: str
    value: Annotated[int, msgspec.Meta(gt=0)]
    token: _Count
    wallet: Annotated[str, msgspec.Meta(pattern=r"^[^/\\]+$")]
    key: _Count

    @property
    def pair(self) -> Pair:
        """The fields with the price's tokens."""
        return Pair(self.base, self.quote)


class PriceChange(NamedTuple):
    """All of an app's prices after a `set_price`.

    `actions` counts the app's states until then. A height would not order the changes, because one
    block can hold a loan, a crash and a liquidation.
    """

    actions: _Count
    height: _Count
    prices: tuple[StandingPrice, ...]

    @property
    def values(self) -> dict[Pair, int]:
        """The value of each price."""
        return {price.pair: price.value for price in self.prices}


def count_changes_before(changes: Sequence[PriceChange], state_number: int, height: int) -> int:
    """Count the changes before the action that made a state, and that was built at `height`.

    After a reorganisation, a later action may get the number of a removed one. Its height tells.
    """
    return max(
        bisect_left(changes, state_number, key=lambda change: change.actions),
        bisect_left(changes, height, key=lambda change: change.height),
    )


def find_prices_at(
    changes: Sequence[PriceChange], state_number: int, height: int
) -> tuple[StandingPrice, ...]:
    """Return the prices that stood at an action, given as for `count_changes_before`."""
    count = count_changes_before(changes, state_number, height)
    return changes[count - 1].prices if count else ()


class _Header(msgspec.Struct):
    format: int


class _PriceFile(_Header):
    changes: list[PriceChange]


def make_file_name(app: Contract) -> str:
    """Return the name of the file with an app's prices."""
    return f"{APPS}/{bytes(app).hex()}{SUFFIX}"


def encode_changes(changes: Sequence[PriceChange]) -> bytes:
    """Return the file with the newest of these changes."""
    return msgspec.json.encode(_PriceFile(FORMAT, [*changes[-MAX_STORED_CHANGES:]]))


def decode_changes(raw: bytes, location: str) -> list[PriceChange]:
    """Read a file. Raises `TooNew`, or another `DecodeError` if it is damaged."""
    try:
        TooNew.check(location, msgspec.json.decode(raw, type=_Header).format, FORMAT)
        return msgspec.json.decode(raw, type=_PriceFile).changes
    except (msgspec.DecodeError, UnicodeError, RecursionError) as exc:
        raise DecodeError(
            f"{location}: the file of standing prices is damaged: {exc}",
            hint="delete the file, and set the prices again",
        ) from None
