"""Says that the handle of an app is old: its class was edited, or its name went to a newer app.

Both happen when a cell of a notebook runs again. The handle still works, and may be meant, as when
two versions are compared. So it gives a note and no warning, which a test could turn into an error.
"""

from __future__ import annotations

import sys
from dataclasses import dataclass, field
from weakref import WeakKeyDictionary

from grail.client.app_reader import AppReader
from grail.contract.plain.constants import content, is_data
from grail.display import notebook
from grail.protocol.charms.app import App, Contract
from grail.wallet.names import Labels

Told = tuple[int, str]
"""The last note about an app: the execution count of its cell, and why the app is old."""


class DeployedClass:
    """A class as it was when it was deployed."""

    def __init__(self, app: type) -> None:
        self._app, self._attributes = app, _attributes(app)
        self._was_named = self._named() is app

    def _named(self) -> object:
        module = sys.modules.get(self._app.__module__)
        return getattr(module, "__dict__", {}).get(self._app.__name__)

    def change(self) -> str:
        """What has happened to the class since, as a sentence; or an empty text."""
        named = self._named()
        if self._was_named and isinstance(named, type) and named is not self._app:
            change = "defined again"
        elif _attributes(self._app) != self._attributes:
            change = "edited"
        else:
            return ""
        return (
            f"the class {self._app.__name__} was {change} after this app was deployed. The app "
            "keeps the old rules: deploy the class to use the new ones"
        )


def _attributes(app: type) -> dict[tuple[type, str], object]:
    """The methods and plain values of a class and its bases. `%autoreload` replaces their code."""
    found: dict[tuple[type, str], object] = {}
    for base in app.__mro__[:-1]:
        for name, value in vars(base).items():
            if hasattr(value, "__code__"):
                found[base, name] = value.__code__
            elif not name.startswith("__") and (isinstance(value, int | str) or is_data(value)):
                found[base, name] = content(value)
    return found


@dataclass
class _Known:
    """What this process knows about the apps of one network."""

    classes: dict[Contract, DeployedClass] = field(default_factory=dict)
    lost_names: dict[Contract, str] = field(default_factory=dict)
    told: dict[Contract, Told] = field(default_factory=dict)


_known: WeakKeyDictionary[Labels, _Known] = WeakKeyDictionary()


def deployed(app: AppReader, of: DeployedClass) -> None:
    """Remember the class of a new app."""
    known = _known.setdefault(app.labels, _Known())
    known.classes[app.contract] = of
    known.lost_names.pop(app.contract, None)  # an app that was undone may have had this id


def pass_name_on(labels: Labels, name: str, token: App) -> None:
    """Free a name for a newer app, and remember that the app of this token had it."""
    labels.pass_on(name)
    _known.setdefault(labels, _Known()).lost_names[token.contract] = name


def lost_name(name: str) -> str:
    """The sentence for an app whose name a newer app has taken."""
    return f"its name {name} has gone to a newer app: net.app({name!r}) gives that one"


def why_old(app: AppReader) -> str:
    """Why a handle is old, as a sentence; or an empty text."""
    known = _known.get(app.labels, _Known())
    name = known.lost_names.get(app.contract)
    if name is not None and app.name != name:
        return lost_name(name)
    of = known.classes.get(app.contract)
    return "" if of is None else of.change()


def tell(app: AppReader) -> None:
    """Say that a handle is old, once in each run of a cell; in a terminal, once."""
    if why := why_old(app):
        told = _known[app.labels].told
        told[app.contract] = tell_once(app.name, why, told.get(app.contract))


def tell_once(name: str, why: str, last: Told | None) -> Told:
    """Give the note unless it repeats the `last` one, and return it."""
    now = getattr(notebook.shell(), "execution_count", 0), why
    if now != last:
        notebook.note(f"{name} is old: {why}")
    return now
