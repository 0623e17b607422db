"""`EventQueue`: the events that one handler still has to get in the current round."""

from __future__ import annotations

from collections.abc import Iterator

from grail.keeper.handlers import Delivery, Handler, Subscription


class EventQueue:
    """Reads one event ahead, so that a keeper can merge the queues of an app's handlers.

    - `head`: the next event after `read_ahead`, or None if there is none.
    - `is_postponed`: whether the handler has met a full chain in this round.
    """

    def __init__(self, handler: Handler, events: Subscription) -> None:
        self.handler = handler
        self.events = events
        self.head: Delivery | None = None
        self.is_postponed = False
        self._remaining: Iterator[Delivery] = iter(())

    def open(self, tip: int) -> None:
        """Queue the events that are due at the height `tip`."""
        self._remaining = self.events.iter_due_events(tip)

    def read_ahead(self) -> None:
        """Read the next event into an empty `head`. A postponed handler skips its retries."""
        if self.head is not None:
            return
        for delivery in self._remaining:
            if not (self.is_postponed and delivery.is_retry):
                self.head = delivery
                return

    @property
    def position(self) -> tuple[int, int]:
        """The position of `head` in the chain."""
        assert self.head is not None
        return self.head.position

    def pop(self) -> Delivery:
        """Remove and return `head`."""
        delivery = self.head
        assert delivery is not None
        self.head = None
        return delivery
