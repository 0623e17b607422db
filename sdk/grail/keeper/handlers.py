"""A keeper's handlers, and the delivery of an app's events to them."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from types import CodeType
from typing import Any, NamedTuple

from grail.calls.user_warnings import warn
from grail.client.maps.views import Event
from grail.client.results.app_history import AppEvent
from grail.display import notebook
from grail.errors import InvalidInput, Reorganised, WrongArguments
from grail.keeper.backend import Backend, Feed
from grail.keeper.progress import Cursor
from grail.user_input.short_repr import format_input

BLOCKS_PER_DAY = 144
"""Blocks that a handler reads again after a deep reorganisation, and its longest back-off."""

MAX_DELIVERED = 200
"""Calls that a handler without keys remembers. It never reads again what it has forgotten."""

QUICK_TRIES = 6
"""A failed event is tried again after each block this often. Then the pauses double."""

_CALL_ATTRIBUTES = ("sender", "height", "action", "txid", "stage")


@dataclass(frozen=True, repr=False)
class KeeperEvent(Event):
    """An event for a handler, with its call's `sender`, `height`, `action`, `txid` and `stage`.

    A value of the event with one of these names comes first.
    """

    _action: AppEvent

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or name == "values":
            raise AttributeError(name)
        if name in self.values:
            return self.values[name]
        if name in _CALL_ATTRIBUTES:
            return getattr(self._action, name)
        raise AttributeError(f"{self.name} has no {name!r}: it has {', '.join(self.values)}")

    def __dir__(self) -> list[str]:
        return sorted({*super().__dir__(), *self.values, *_CALL_ATTRIBUTES})


class Delivery(NamedTuple):
    """An event that is due.

    `position` sorts the events of one `Subscription.stream` in the chain's order. It has the call,
    as a negative index into the app's confirmed calls, and then the event's index in that call.
    `is_retry` means that the handler has already read past the event's call.
    """

    id: str
    event: KeeperEvent
    position: tuple[int, int]
    is_retry: bool


@dataclass(eq=False)
class Handler:
    """A function that a keeper calls, with the counts of its calls, transactions and errors."""

    name: str
    function: Callable[..., object]
    events: Subscription | None = None
    calls: int = 0
    sent: int = 0
    errors: int = 0

    @property
    def trigger(self) -> str:
        """When the handler runs, in words."""
        if (events := self.events) is None:
            return "each block"
        return f"{events.event} of {events.feed.name}, {events.confirmations} deep"

    def redefines(self, old: Handler) -> bool:
        """Whether this is the same handler again, or a new `def` of it, as in a notebook.

        Functions that one loop or one factory makes share their code, and are separate handlers.
        So are two functions named `_` in one file or cell.
        """
        if (self.events and self.events.id) != (old.events and old.events.id):
            return False
        new_function = inspect.unwrap(self.function)
        old_function = inspect.unwrap(old.function)
        if (
            not (inspect.isfunction(new_function) and inspect.isfunction(old_function))
            or new_function is old_function
        ):
            return bool(new_function == old_function)
        if self.name == "_" and _are_in_one_file(new_function.__code__, old_function.__code__):
            return False
        has_same_name = (new_function.__module__, new_function.__qualname__) == (
            old_function.__module__,
            old_function.__qualname__,
        )
        return (
            has_same_name
            and new_function.__code__ is not old_function.__code__
            and self.name != "<lambda>"
        )


def _are_in_one_file(first: CodeType, second: CodeType) -> bool:
    """Whether two functions are defined at different lines of the same file or cell."""
    return first.co_filename == second.co_filename and first.co_firstlineno != second.co_firstlineno


def check_name_clash(new: Handler, replaced: Sequence[Handler]) -> None:
    """Raise `InvalidInput` if a script's handler would replace another one of that script.

    A new cell may mean to replace a handler named `_`, so that only gives a warning.
    """
    function = inspect.unwrap(new.function)
    if not replaced or not inspect.isfunction(function):
        return
    code = function.__code__
    old_codes = [inspect.unwrap(old.function).__code__ for old in replaced]
    if code in old_codes:  # the same cell has run again
        return
    if notebook.get_ipython_shell() is None and _are_in_one_file(code, old_codes[0]):
        raise InvalidInput(
            f"two handlers are named {new.name}, in lines {old_codes[0].co_firstlineno} and "
            f"{code.co_firstlineno}: the second would stop the first",
            hint="rename one of them to run both, or delete the first",
        )
    if new.name == "_":
        message = (
            f"the handler {new.name} replaces an earlier one of that name, which no longer runs. "
            "To run both, give them different names"
        )
        warn(UserWarning(message))


def get_function_name(function: object) -> str:
    """Return the name of a function, also of a `partial` one."""
    return getattr(getattr(function, "func", function), "__name__", type(function).__name__)


def check_handler_signature(function: Any, *arguments: str) -> None:
    """Raise `WrongArguments` unless a call with these arguments runs the function's body."""
    laziness_tests = (
        inspect.iscoroutinefunction,
        inspect.isgeneratorfunction,
        inspect.isasyncgenfunction,
    )
    hint = f"write it as `def handler({', '.join(arguments)}):`, without async or yield"
    if not callable(function) or any(test(function) for test in laziness_tests):
        raise WrongArguments(
            f"got {format_input(function, 60)}, expected a plain function", hint=hint
        )
    try:
        inspect.signature(function).bind(*arguments[:1], **dict.fromkeys(arguments[1:]))
    except TypeError as exc:
        raise WrongArguments(f"{get_function_name(function)}: {exc}", hint=hint) from None


def _split_event_id(event_id: str) -> tuple[str, int]:
    call, _, index = event_id.rpartition("/")
    return call, int(index)


@dataclass(eq=False)
class Subscription:
    """Decides which events a handler gets. An event's id is `CALL/INDEX`.

    A handler with the parameter `once` is `keyed`: it gets an event until it has returned, and its
    payments are final. Any other handler gets each event at most once.
    """

    backend: Backend
    name: str
    feed: Feed
    event: str
    confirmations: int
    since: int | None
    keyed: bool
    _failed: dict[str, tuple[int, int]] = field(default_factory=dict)  # tries, and the next height

    @property
    def id(self) -> str:
        """What the handler's cursor is stored under."""
        return f"{self.name} {self.feed.id} {self.event}"

    @property
    def stream(self) -> tuple[str, int]:
        """The app and the confirmations. Handlers that share these get events in one order."""
        return self.feed.id, self.confirmations

    @property
    def cursor(self) -> Cursor:
        """The handler's stored position in its app's history."""
        return self.backend.progress.state.cursors[self.id]

    def begin(self) -> None:
        """Give a new handler its cursor. An earlier `since` rewinds a keyed handler's cursor."""
        cursors = self.backend.progress.state.cursors
        height = self.backend.height
        self._failed.clear()
        if self.since is not None:
            cursor = cursors.setdefault(self.id, Cursor(self.since, self.since))
            if self.keyed and self.since < cursor.start:
                cursor.start, cursor.height, cursor.call = self.since, self.since, ""
        elif self.id not in cursors:
            cursors[self.id] = Cursor(height, height, self.feed.find_newest_call())

    def key(self, event_id: str) -> str:
        """Return the idempotency key of an event."""
        return f"{self.name[:40]}-{sha256(f'{self.id} {event_id}'.encode()).hexdigest()[:32]}"

    def rewind_after_reorg(self) -> None:
        """Move the cursor back if its call is gone. Raises `Reorganised` if it had been handled."""
        cursor = self.cursor
        if not cursor.call or self.feed.get_confirmations(cursor.call) is not None:
            return
        call = cursor.call
        height = cursor.height
        cursor.call, cursor.height = "", max(cursor.start, height - BLOCKS_PER_DAY)
        if height > cursor.start:
            raise Reorganised(
                f"the call {call} of {self.feed.name} was read in block {height:,}, and "
                f"is now reverted. The handler reads again from block {cursor.height + 1:,}",
                hint="check what the handler paid for reverted events, and increase confirmations=",
            )

    def iter_due_events(self, tip: int) -> Iterator[Delivery]:
        """Yield the events to handle at the height `tip`: first the repeats, then the new ones."""
        cursor = self.cursor
        feed = self.feed
        self._reconcile_payments()
        calls = self._list_confirmed_calls(cursor.call, cursor.height, tip)
        yield from self._iter_deliveries(self._locate_repeats(tip))
        for index, (call, height) in enumerate(calls, -len(calls)):
            action = feed.load_action(call)
            if not feed.get_confirmations(call):  # a reorganisation during this round
                return
            events = enumerate(action.events if action else ())
            ids = [
                f"{call}/{event_index}" for event_index, event in events if event.name == self.event
            ]
            new_ids = [
                event_id
                for event_id in ids
                if event_id not in cursor.due and call not in cursor.delivered
            ]
            if new_ids and not self.keyed:
                cursor.delivered[call] = height
                if len(cursor.delivered) > MAX_DELIVERED:
                    oldest = cursor.delivered.pop(next(iter(cursor.delivered)))
                    cursor.start = max(cursor.start, oldest)
            cursor.due += new_ids
            cursor.call = call
            cursor.height = height
            yield from self._iter_deliveries([(index, event_id) for event_id in new_ids], action)

    def _locate_repeats(self, tip: int) -> list[tuple[int, str]]:
        """Return the call's index and the id of each event to repeat now, in the chain's order."""
        depths = {}
        for event_id in [*self.cursor.due]:
            if self._failed.get(event_id, (0, 0))[1] > self.backend.height:
                continue
            depth = self.feed.get_confirmations(_split_event_id(event_id)[0])
            if depth is None:
                self.done(event_id)
            else:
                depths[event_id] = depth
        if not depths:
            return []
        recent_calls = self._list_confirmed_calls("", tip - max(depths.values()), tip)
        indices = {call: index for index, (call, _) in enumerate(recent_calls, -len(recent_calls))}
        repeats = []
        for event_id in depths:
            call, event_index = _split_event_id(event_id)
            if call in indices:  # or else a reorganisation has taken some of its confirmations
                repeats.append((indices[call], event_index, event_id))
        return [(call_index, event_id) for call_index, _, event_id in sorted(repeats)]

    def _list_confirmed_calls(self, call: str, height: int, tip: int) -> list[tuple[str, int]]:
        """Like `Feed.list_calls_after`, with the confirmations that calls had at `tip`."""
        # Blocks may arrive during a round, but all positions must count from the same last call.
        max_height = tip + 1 - self.confirmations
        calls = self.feed.list_calls_after(call, height, self.confirmations)
        return [(later_call, block) for later_call, block in calls if block <= max_height]

    def _iter_deliveries(
        self, events: Sequence[tuple[int, str]], known_action: AppEvent | None = None
    ) -> Iterator[Delivery]:
        for call_index, event_id in events:
            call, event_index = _split_event_id(event_id)
            if not self.is_confirmed(event_id):
                continue
            if action := known_action or self.feed.load_action(call):
                emitted = action.events[event_index]
                yield Delivery(
                    event_id,
                    KeeperEvent(  # type: ignore[call-arg]  # mypy misses the InitVar
                        emitted.name,
                        emitted.values,
                        action,
                        _has_decimals="_has_decimals" in vars(emitted),
                    ),
                    position=(call_index, event_index),
                    is_retry=call != self.cursor.call,
                )

    def is_confirmed(self, event_id: str) -> bool:
        """Whether an event still has its confirmations."""
        call, _ = _split_event_id(event_id)
        return (self.feed.get_confirmations(call) or 0) >= self.confirmations

    def _reconcile_payments(self) -> None:
        """Forget the final payments. An event whose payment was displaced is due again."""
        cursor = self.cursor
        for event_id in [event_id for event_id in cursor.payments if event_id not in cursor.due]:
            keys = cursor.payments[event_id]
            states = {key: self.backend.payment(key, self.confirmations) for key in keys}
            if {"displaced", "dead"} & {*states.values()}:
                cursor.due.append(event_id)
            keys[:] = [key for key in keys if states[key] in ("waiting", "displaced")]
            if not keys:
                del cursor.payments[event_id]

    def record_payment(self, event_id: str, key: str) -> None:
        """Record that the handler pays for an event under this key."""
        if key not in (keys := self.cursor.payments.setdefault(event_id, [])):
            keys.append(key)

    def done(self, event_id: str) -> None:
        """Record that an event is no longer due."""
        self.cursor.due.remove(event_id)
        self._failed.pop(event_id, None)

    def mark_failed(self, event_id: str) -> None:
        """Postpone an event with back-off, because its handler has raised an error."""
        tries = self._failed.get(event_id, (0, 0))[0] + 1
        blocks = 0 if tries <= QUICK_TRIES else min(2 ** (tries - QUICK_TRIES), BLOCKS_PER_DAY)
        self._failed[event_id] = tries, self.backend.height + blocks
