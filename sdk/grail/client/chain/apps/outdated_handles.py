"""Remembers the classes that a session has deployed, and finds the handles that are outdated."""

from __future__ import annotations

from dataclasses import dataclass, field
from weakref import WeakKeyDictionary

from grail.client.chain.app_reader import AppReader
from grail.client.guards.old_handles import (
    DeployedClass,
    LastNote,
    format_lost_name,
    notify_outdated_once,
)
from grail.protocol.charms.app import App, Contract
from grail.wallet.names import Labels


@dataclass
class _AppRegistry:
    """What this process knows about the apps of one network."""

    classes: dict[Contract, DeployedClass] = field(default_factory=dict)
    lost_names: dict[Contract, str] = field(default_factory=dict)
    last_notes: dict[Contract, LastNote] = field(default_factory=dict)


_registries: WeakKeyDictionary[Labels, _AppRegistry] = WeakKeyDictionary()


def record_deployed_class(app: AppReader, deployed_class: DeployedClass) -> None:
    """Remember the class of a new app."""
    registry = _registries.setdefault(app.labels, _AppRegistry())
    registry.classes[app.contract] = deployed_class
    registry.lost_names.pop(app.contract, None)  # an app that was undone may have had this id
    app.session.known_apps.record_exchange_class(app.contract, app.description)


def release_name(labels: Labels, name: str, token: App) -> None:
    """Free a name for a newer app, and remember that the app of this token had it."""
    labels.pass_on(name)
    _registries.setdefault(labels, _AppRegistry()).lost_names[token.contract] = name


def explain_outdated(app: AppReader) -> str:
    """Return why a handle is outdated, as a sentence; or an empty string."""
    registry = _registries.get(app.labels, _AppRegistry())
    name = registry.lost_names.get(app.contract)
    if name is not None and app.name != name:
        return format_lost_name(name)
    deployed_class = registry.classes.get(app.contract)
    opened_with = app.description.python
    # A new definition that opens the app has the same rules, as after an edit of its metrics.
    if deployed_class is None or (
        opened_with and deployed_class.is_redefined_as(opened_with.layout.app)
    ):
        return ""
    return deployed_class.change()


def notify_if_outdated(app: AppReader) -> None:
    """Say that a handle is old, once in each run of a cell; in a terminal, once."""
    if reason := explain_outdated(app):
        last_notes = _registries[app.labels].last_notes
        last_notes[app.contract] = notify_outdated_once(
            app.name, reason, last_notes.get(app.contract)
        )
