"""Says that the handle of a simulated app is old, as `client.apps.old_handles` does elsewhere.

A check takes as long as a call. So a handle is checked at its first use, and again after each
deploy and in each run of a cell. Calls in between use the handle's cached actions.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from grail.client.apps.old_handles import LastNote, format_lost_name, notify_outdated_once
from grail.display import notebook
from grail.simulation.world import Deployed, World

_checked: WeakSet[Any] = WeakSet()
_told: WeakKeyDictionary[Deployed, LastNote] = WeakKeyDictionary()


def why_old(world: World, app: Deployed) -> str:
    """Why an app's handle is old, as a sentence; or an empty text."""
    token = app.directory.tokens[app.contract.token.fe]
    name = world.shown(token.fe)
    is_renamed = "/" not in name and name != token.name
    return format_lost_name(token.name) if is_renamed else app.as_deployed.change()


def tell(handle: object, world: World, app: Deployed) -> None:
    """Give the note if the app is old. `check_again` will call the handle's `_forget`."""
    _checked.add(handle)
    events = getattr(notebook.shell(), "events", None)
    if events is not None and check_again not in events.callbacks["pre_run_cell"]:
        events.register("pre_run_cell", check_again)
    if why := why_old(world, app):
        _told[app] = notify_outdated_once(world.app_name(app), why, _told.get(app))


def check_again(*_: object) -> None:
    """Make each handle check at its next use whether it is old."""
    with suppress(KeyError):  # other threads may add handles meanwhile
        while True:
            _checked.pop()._forget()  # noqa: SLF001 -- public names belong to the app's methods
