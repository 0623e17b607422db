"""Copies objects with state, so that a test network can go back to an earlier moment."""

from __future__ import annotations

from copy import copy
from typing import Self


class Immutable:
    """The base of a frozen class whose objects `copy.deepcopy` shares instead of copying them.

    It is for objects of which a snapshot has many, and for those that hold something that cannot
    be copied, such as a compiled circuit.
    """

    __slots__ = ()

    def __deepcopy__(self, _memo: object) -> Self:
        return self


def copied[T](thing: T, **own: object) -> T:
    """A shallow copy in which the attributes in `own` have new values."""
    made = copy(thing)
    for name, value in own.items():
        if not hasattr(made, name):
            raise AttributeError(f"{type(thing).__name__} has no {name}")
        setattr(made, name, value)
    return made
