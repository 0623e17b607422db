"""Reports an outdated app handle: its class was edited, or its name went to a newer app.

Both happen when a cell of a notebook runs again. The handle still works, and may be meant, as when
two versions are compared. So it gives a note and no warning, which a test could turn into an error.
"""

from __future__ import annotations

import sys

from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.execution.plain.summary import summarize_class
from grail.display import notebook

LastNote = tuple[int, str]
"""The last note about an app: the execution count of its cell, and why the app is old."""


class DeployedClass:
    """A class as it was when it was deployed."""

    def __init__(self, app: type[MainUtxo]) -> None:
        self._app = app
        self.summary = summarize_class(app)
        self._was_named = self._look_up_by_name() is app

    def _look_up_by_name(self) -> object:
        module = sys.modules.get(self._app.__module__)
        return getattr(module, "__dict__", {}).get(self._app.__name__)

    def is_redefined_as(self, app: type) -> bool:
        """Whether this other class now has the name of the deployed one."""
        return app is not self._app and app is self._look_up_by_name()

    def change(self) -> str:
        """Describe how the class is known to have changed since its deploy, or return ""."""
        current_class = self._look_up_by_name()
        if self._was_named and isinstance(current_class, type) and current_class is not self._app:
            change = "redefined"
        elif summarize_class(self._app) != self.summary:
            change = "edited"
        else:
            return ""
        name = self._app.__name__
        note = (
            f"the class {name} was {change} after this app was deployed. The app "
            "keeps the old rules: deploy the class to use the new ones"
        )
        if change == "redefined":
            note += f". If you changed only metrics, open the app with net.app(NAME, {name})"
        return note


def format_lost_name(name: str) -> str:
    """The sentence for an app whose name a newer app has taken."""
    return f"the name {name} now refers to a newer deployment; open it with net.app({name!r})"


def notify_outdated_once(name: str, reason: str, last_note: LastNote | None) -> LastNote:
    """Show the note unless it repeats `last_note`, and return it."""
    note = getattr(notebook.get_ipython_shell(), "execution_count", 0), reason
    if note != last_note:
        notebook.show_note(f"{name} is outdated: {reason}")
    return note
