"""Decides which invariants a class has, including those that it inherits."""

from __future__ import annotations

from collections.abc import Callable
from inspect import getattr_static

from grail.contract.datatypes.declarations.methods import is_invariant


def skip_if_overridden[MethodT: Callable[..., object]](
    *members: str,
) -> Callable[[MethodT], MethodT]:
    """Mark an invariant as following from these members, so a subclass that overrides one skips it.

    An invariant that is added to a shipped app needs this, because users' subclasses may not keep
    it. The same holds for a metric, which would misstate their rules.
    """

    def mark_invariant(method: MethodT) -> MethodT:
        method.__dict__["follows_from"] = members
        return method

    return mark_invariant


def has_invariant(app: type, name: str) -> bool:
    """Return whether a class must keep an invariant of this name."""
    return is_invariant(getattr(app, name, None)) and not _list_overridden_members(app, name)


def explain_skipped_invariants(app: type) -> tuple[str, ...]:
    """Return a line for each inherited invariant that a class skips: its name, and the reason."""
    names = [name for name in dir(app) if is_invariant(getattr(app, name, None))]
    return tuple(
        f"{name} is not checked, because {app.__name__} overrides {', '.join(members)}"
        for name in names
        if (members := _list_overridden_members(app, name))
    )


def _list_overridden_members(app: type, name: str) -> list[str]:
    """Return the members that an invariant follows from, and that a class overrides."""
    method = getattr(app, name)
    if getattr(method, "__name__", None) != name or hasattr(method, "__wrapped__"):
        return []  # an author's alias or wrapper has the mark too, but is the author's own
    return list_overridden_premises(app, name, method)


def list_overridden_premises(app: type, name: str, method: object) -> list[str]:
    """Return the members in a method's `skip_if_overridden` that a class overrides."""
    owner = next((base for base in app.__mro__ if name in vars(base)), app)
    return [
        member
        for member in getattr(method, "follows_from", ())
        if getattr_static(app, member, None) is not getattr_static(owner, member, None)
    ]
