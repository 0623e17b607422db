"""What a keeper needs of a network. A chain and a simulation each implement it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from typing import Literal, Protocol

from grail.calls.block_hooks import BlockHooks
from grail.client.app_history import AppEvent
from grail.errors import InvalidInput
from grail.keeper.progress import ProgressFile

Log = Callable[[str], None]

PaymentState = Literal["final", "waiting", "displaced", "dead"]


class Feed(Protocol):
    """The calls of one app, as of the last `Backend.refresh`. A text stands for each call."""

    id: str
    name: str

    def after(self, call: str, height: int, confirmations: int) -> list[tuple[str, int]]:
        """The calls after `call`, or else above `height`, with their heights; the oldest first."""

    def newest(self) -> str:
        """The newest call in a block, or "" if there is none."""

    def depth(self, call: str) -> int | None:
        """The confirmations of a call; None if the network no longer has it."""

    def action(self, call: str) -> AppEvent | None:
        """What a call did; None if another app has only read this one."""


class Backend(Protocol):
    """The network of a keeper's wallet."""

    owner: object
    hooks: BlockHooks
    progress: ProgressFile

    @property
    def height(self) -> int:
        """The height of the newest known block."""

    def refresh(self) -> None:
        """Read new blocks."""

    def poll(self) -> object:
        """Ask the node for the id of its newest block. None if it does not answer."""

    def lock(self) -> AbstractContextManager[object]:
        """Exclude the keepers of other programs from the wallet. Raises `InvalidInput`."""

    def feed(self, app: object, event: str) -> Feed:
        """Return an app's calls. Raises `InvalidInput` if it is known to lack this event."""

    def sending(self, sent: Log, keyed: Log | None = None) -> AbstractContextManager[object]:
        """Mark the transactions of the `with` block as the keeper's own.

        `sent` gets a line for each. `keyed` gets each idempotency key before it is used.
        """

    def unfinished(self) -> list[str]:
        """The keeper's own transactions that interrupted calls have left pending."""

    def finish(self, txid: str) -> None:
        """Send one of these, or cancel it if it cannot be sent any more."""

    def payment(self, key: str, confirmations: int) -> PaymentState:
        """The state of the payment with a key of `sending`."""


def wallet_in_use(name: str) -> InvalidInput:
    """Return the error for a second keeper of one wallet."""
    return InvalidInput(
        f"another keeper is using the wallet {name}",
        hint="stop that one first, or give each keeper a wallet of its own",
    )


def unknown_event(app: str, event: str, names: Sequence[str]) -> InvalidInput:
    """Return the error for an event that is not among the `names` of an app's events."""
    hint = f"it emits: {', '.join(names) or 'nothing'}"
    return InvalidInput(f"{app} has no event {event!r:.60}", hint=hint)
