"""`app.events(name)`: the events of an app's history, on chains and in simulations."""

from __future__ import annotations

from collections.abc import Callable

from grail.client.app_history import History
from grail.client.maps.views import Event
from grail.contract.compiled.description import Description
from grail.display import Listed
from grail.display.user_input import as_given, whole
from grail.errors import InvalidInput, WrongArguments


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
                f"got {as_given(name, 60)}, expected the name of an event",
                hint='write app.events("Paid"), or app.events(limit=5) for the latest five',
            )
        if limit is not None and (limit := whole(limit, "events")) < 1:
            raise InvalidInput(
                f"limit: got {limit}, expected at least 1", hint="omit limit to get all events"
            )
        selected = []
        heights = {}
        for call in read_history(since=since, confirmations=confirmations):
            for event in call.events:
                if name in (None, event.name):
                    selected.append(event)
                    heights[id(event)] = "unconfirmed" if call.height is None else call.height
        if name is not None and not selected:
            check_name(name)
        return Listed(
            "events" if name is None else f"{name} events",
            ("height", "event"),
            lambda event: (heights.get(id(event), ""), repr(event)),
            selected[-limit:] if limit else selected,
        )

    return events


def check_event_name(description: Description, app_name: str, name: str) -> None:
    """Reject a misspelt name, which would otherwise look like an event that never happened."""
    journal = description.journal
    names = sorted({event.name for event in journal.events}) if journal else []
    if name not in names:
        raise InvalidInput(
            f"{app_name} has no event {name!r:.80}", hint=f"available: {', '.join(names) or 'none'}"
        )
