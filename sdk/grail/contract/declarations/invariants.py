"""Decides which invariants a class has, including those that it inherits."""

from __future__ import annotations

from collections.abc import Callable
from inspect import getattr_static
from typing import TypeVar

from grail.contract.declarations.methods import is_invariant

MethodT = TypeVar("MethodT", bound=Callable[..., object])


def skip_if_overridden(*members: str) -> Callable[[MethodT], MethodT]:
    """Mark an invariant as following from these members, so a subclass that overrides one skips it.

    An invariant that is added to a released app needs this: existing subclasses never promised it.
    """

    def mark_invariant(method: MethodT) -> MethodT:
        method.__dict__["follows_from"] = members
        return method

    return mark_invariant


def has_invariant(app: type, name: str) -> bool:
    """Return whether a class must keep an invariant of this name."""
    method = getattr(app, name, None)
    if not is_invariant(method):
        return False
    if getattr(method, "__name__", None) != name or hasattr(method, "__wrapped__"):
        return True  # an author's alias or wrapper has the mark too, but is the author's own
    owner = next((base for base in app.__mro__ if name in vars(base)), app)
    members = getattr(method, "follows_from", ())
    return all(
        getattr_static(app, member, None) is getattr_static(owner, member, None)
        for member in members
    )
