"""How a server that signs for many users decides when each of their calls is sent."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Protocol

from grail.draft.draft import Purse
from grail.payments.operation import Operation
from grail.payments.receipt import Receipt
from grail.types import Txid

SendAttempt = Callable[[], Awaitable[Receipt]]
"""Sends a call without waiting for a block. All attempts share the limits, and only one pays."""


class ScheduledCall(Protocol):
    """A call of `send`, as far as a scheduler needs it."""

    operation: Operation
    intent: bytes
    attempt_txids: set[Txid]

    def step(self, name: str, /) -> None:
        """Report which step begins."""

    @property
    def is_repeat(self) -> bool:
        """Whether an earlier call with the same intent has stored a transaction."""

    def check_limits(self) -> None:
        """Raise `Refused` if the user's limits no longer allow the call."""

    def select_funding(self) -> Purse:
        """Return the coins that may pay for an attempt."""


Scheduler = Callable[[ScheduledCall, SendAttempt], Awaitable[Receipt]]
