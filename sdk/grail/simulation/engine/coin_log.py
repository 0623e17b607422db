"""An undo log of an app's guarded coins, from which metrics read the coins of past states."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from grail.contract.execution.plain.coins import Coin

MAX_ENTRIES = 2_000
"""The log forgets all but this many of the newest calls that took or opened a coin."""


class CoinLogEntry(NamedTuple):
    """The coins that a call or a cheat took and left, after the app's first `actions` actions."""

    actions: int
    before: Sequence[Coin]
    after: Sequence[Coin]


def record_coins(logs: dict[bytes, deque[CoinLogEntry]], app: bytes, entry: CoinLogEntry) -> None:
    """Add an entry to an app's log. Adding it twice, as after an interrupt, does no harm."""
    if app not in logs:
        logs[app] = deque(maxlen=MAX_ENTRIES)
    logs[app].append(entry)
