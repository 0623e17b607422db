"""What a keeper needs of a network. A chain and a simulation each implement it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from typing import Literal, Protocol

from grail.calls.block_hooks import BlockHooks
from grail.client.results.app_history import AppEvent
from grail.errors import InvalidInput
from grail.keeper.progress import ProgressFile

LineCallback = Callable[[str], None]

PaymentState = Literal["final", "waiting", "displaced", "dead"]


class Feed(Protocol):
    """The calls of one app, as of the last `Backend.refresh`. A string identifies each call."""

    id: str
    name: str

    def list_calls_after(self, call: str, height: int, confirmations: int) -> list[tuple[str, int]]:
        """The calls after `call`, or else above `height`, with their heights; the oldest first."""

    def find_newest_call(self) -> str:
        """The newest call in a block, or "" if there is none."""

    def get_confirmations(self, call: str) -> int | None:
        """The confirmations of a call; None if the network no longer has it."""

    def load_action(self, call: str) -> AppEvent | None:
        """What a call did; None if another app has only read this one."""


class Backend(Protocol):
    """The network of a keeper's wallet."""

    owner: object
    hooks: BlockHooks
    progress: ProgressFile
    others_can_mine: bool
    fatal_errors: tuple[type[Exception], ...]
    """The errors of a handler that end the round and reach its caller. Others are only logged."""

    @property
    def height(self) -> int:
        """The height of the newest known block."""

    def refresh(self) -> None:
        """Read new blocks."""

    def poll_tip(self) -> object:
        """Ask the node for the id of its newest block. None if it does not answer."""

    def lock(self) -> AbstractContextManager[object]:
        """Exclude the keepers of other programs from the wallet. Raises `InvalidInput`."""

    def open_feed(self, app: object, event: str) -> Feed:
        """Return an app's calls. Raises `InvalidInput` if it is known to lack this event."""

    def track_transactions(
        self, on_sent: LineCallback, on_key: LineCallback | None = None
    ) -> AbstractContextManager[object]:
        """Mark the transactions of the `with` block as the keeper's own.

        `on_sent` gets a line for each. `on_key` gets each idempotency key before it is used.
        """

    def list_pending(self) -> list[str]:
        """The keeper's own transactions that interrupted calls have left pending."""

    def finish_pending(self, txid: str) -> None:
        """Send a pending transaction, or cancel it if it cannot be sent any more."""

    def payment(self, key: str, confirmations: int) -> PaymentState:
        """Return the state of the payment with a key that `track_transactions` reported."""


def make_wallet_in_use_error(name: str) -> InvalidInput:
    """Return the error for a second keeper of one wallet."""
    return InvalidInput(
        f"another keeper is using the wallet {name}",
        hint="stop that one first, or use a separate wallet for each keeper",
    )


def make_unknown_event_error(app: str, event: str, names: Sequence[str]) -> InvalidInput:
    """Return the error for an event that is not among the `names` of an app's events."""
    hint = f"it emits: {', '.join(names) or 'nothing'}"
    return InvalidInput(f"{app} has no event {event!r:.60}", hint=hint)
