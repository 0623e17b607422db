"""`app.events(name)`: the events of an app's history, on chains and in simulations."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from grail.client.maps.views import Event
from grail.client.results.app_history import History
from grail.client.results.record_frames import build_field_columns
from grail.contract.compiled.description import Description
from grail.display import Listed
from grail.display.frames import make_frame, rows_to_columns
from grail.errors import InvalidInput, WrongArguments
from grail.user_input.quantities import read_integer
from grail.user_input.short_repr import format_input

_HEAD = ("height", "event")


class EventList(Listed[Event]):
    """Events, each with the height of its action."""

    def __init__(self, title: str, rows: Sequence[tuple[int | str, Event]]) -> None:
        heights = {id(event): height for height, event in rows}
        super().__init__(
            title,
            _HEAD,
            lambda event: (heights.get(id(event), ""), repr(event)),
            (event for _, event in rows),
        )

    def __reduce__(self) -> tuple[Any, ...]:
        heights = (height for height, _ in self._rows())
        return EventList, (self._said[0], [*zip(heights, self, strict=True)])

    def to_frame(self) -> Any:
        """A pandas DataFrame with a row for each event. Raises `Unavailable` without pandas.

        After `height` and the printed `event`, it has the event's `name` and a column for each
        value, in units. A value with one of these three names has a column such as `Paid.name`.
        """
        columns = rows_to_columns([_flatten_event(event) for event in self])
        return make_frame(_HEAD, self._rows(), columns | build_field_columns(columns))


def _flatten_event(event: Event) -> dict[str, Any]:
    cells = {"name": event.name}
    for name, value in event.as_dict()["values"].items():
        is_taken = name in (*_HEAD, "name")
        cells[f"{event.name}.{name}" if is_taken else name] = value
    return cells


def make_events_method(
    read_history: Callable[..., History], check_name: Callable[[str], None]
) -> Callable[..., Listed[Event]]:
    """Return a handle's `events`. `check_name` raises for an event that the app never emits."""

    def events(
        name: str | None = None,
        *,
        limit: int | None = None,
        since: History | int | None = None,
        confirmations: int = 0,
    ) -> Listed[Event]:
        """The app's events, the oldest first: all, or those with this name.

        `limit` keeps only so many of the newest. `since` and `confirmations` select actions as in
        `history`. Raises `InvalidInput` if the app never emits an event of this name.

        Example:
            total = sum(event.sats for event in jar.events("Gave"))
        """
        if not isinstance(name, str | None):
            raise WrongArguments(
                f"got {format_input(name, 60)}, expected the name of an event",
                hint='write app.events("Paid"), or app.events(limit=5) for the latest five',
            )
        if limit is not None and (limit := read_integer(limit, "events")) < 1:
            raise InvalidInput(
                f"limit: got {limit}, expected at least 1", hint="omit limit to get all events"
            )
        selected: list[tuple[int | str, Event]] = [
            ("unconfirmed" if call.height is None else call.height, event)
            for call in read_history(since=since, confirmations=confirmations)
            for event in call.events
            if name in (None, event.name)
        ]
        if name is not None and not selected:
            check_name(name)
        title = "events" if name is None else f"{name} events"
        return EventList(title, selected[-limit:] if limit else selected)

    return events


def check_event_name(description: Description, app_name: str, name: str) -> None:
    """Reject a misspelt name, which would otherwise look like an event that never happened."""
    journal = description.journal
    names = sorted({event.name for event in journal.events}) if journal else []
    if name not in names:
        raise InvalidInput(
            f"{app_name} has no event {name!r:.80}", hint=f"available: {', '.join(names) or 'none'}"
        )
