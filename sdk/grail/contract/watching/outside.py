"""Finds changes to lists, dicts and sets that exist outside an app, such as its module's constants.

Such a change is not stored on chain, and would leak from one run of a method into the next. The
syntax check sees only the changes that name the object. This module also sees a change through an
alias, a parameter or a field.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import FrameType
from typing import Any
from weakref import WeakKeyDictionary

from grail.contract import source
from grail.contract.held import Layout, attributes_of
from grail.contract.language.edition import Correction
from grail.contract.reflection import debuggers
from grail.errors import InvalidInput
from grail.zk import location

Container = list[Any] | dict[Any, Any] | set[Any]


class ChangedOutside(InvalidInput):
    """A method has changed an object outside its app. The change has been undone."""

    kind = "container"

    @classmethod
    def at(cls, place: str, kind: str) -> ChangedOutside:
        """Return the error for a change of a list, dict or set at this place."""
        error = cls(
            f"{place}: this changes a {kind} outside the app, which is not stored on chain",
            hint=f"work on a copy, {kind}(..), or use a field of the app",
        )
        error.kind = kind
        return error


class Outside:
    """The containers outside an app that its functions can reach, with their present contents."""

    def __init__(self, layout: Layout) -> None:
        if layout not in _found:
            _found[layout] = _containers(layout)
        self._code, self._containers = layout.code, _found[layout]
        self._before = [(each, _items(each)) for each in self._containers.values()]

    def __contains__(self, value: object) -> bool:
        return id(value) in self._containers

    def _changed(self) -> Iterator[tuple[Container, list[Any]]]:
        for each, before in self._before:
            now = _items(each)
            if len(now) != len(before) or not all(map(operator.is_, now, before)):
                yield each, before

    def undo(self) -> str:
        """Restore the contents. Returns the type of a container that had changed, or ""."""
        changed = [*self._changed()]
        for each, before in changed:
            each.clear()
            if isinstance(each, dict):
                each.update(
                    zip(before[: len(before) // 2], before[len(before) // 2 :], strict=True)
                )
            else:
                (each.extend if isinstance(each, list) else each.update)(before)
        return type(changed[0][0]).__name__ if changed else ""

    @contextmanager
    def unchanged(self, place: str) -> Iterator[None]:
        """Raise `ChangedOutside` with this place if the block changes a container."""
        try:
            yield
        finally:
            if Correction.OUTSIDE_STATE.applies and (kind := self.undo()):
                raise ChangedOutside.at(place, kind)

    def line_of_change(self, run: Callable[[], None]) -> str:
        """Repeat a run that raises `ChangedOutside`, line by line. Returns its line."""
        last, found = ("", 0), False

        def trace(frame: FrameType, event: str, _: object) -> Any:
            nonlocal last, found
            if found or frame.f_code.co_filename not in files:
                return None
            found = any(True for _ in self._changed())
            if not found:
                at = frame.f_back if event == "return" and frame.f_back else frame
                if at.f_code.co_filename in files:
                    last = at.f_code.co_filename, at.f_lineno
            return trace

        files = self._code.files
        with debuggers.tracing(trace), suppress(ChangedOutside):
            run()
        return location.place(*last)


_found: WeakKeyDictionary[Layout, dict[int, Container]] = WeakKeyDictionary()


def _items(container: Container) -> list[Any]:
    return [*container, *container.values()] if isinstance(container, dict) else [*container]


def _containers(layout: Layout) -> dict[int, Container]:
    """Return by `id` the containers in globals, closures, defaults and class attributes."""
    waiting: list[object] = []
    for held in layout.classes:
        waiting += [value for name, value in attributes_of(held).items() if name[:2] != "__"]
    for function in layout.code.named:
        waiting += [*source.used_by(function), function.__defaults__, function.__kwdefaults__]
    found: dict[int, Container] = {}
    while waiting:
        each = waiting.pop()
        if isinstance(each, tuple):
            waiting += each
        elif isinstance(each, list | dict | set) and id(each) not in found:
            found[id(each)] = each
            waiting += _items(each)
    return found
