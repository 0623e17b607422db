"""Stand-ins for what a helper asks, with which a second trace shows whether the answer matters.

They replace names in the helper's module: `isinstance` then answers as Python does for a value, and
a clock shows another time.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from datetime import date, timedelta
from types import ModuleType
from typing import Any

from grail.contract import source
from grail.contract.values import Condition, Number, Text

PLAIN: dict[type, object] = {Number: 1, Condition: True, Text: ""}
"""For each kind of placeholder, a value of the kind that it stands for."""

SHIFTS = (timedelta(days=-15_000), timedelta(days=15_003, hours=7), timedelta(hours=37, seconds=71))
"""By how much the clocks are set off, in one trace each."""

Replacement = tuple[dict[str, Any], str, object]
"""A module's globals, a name, and its stand-in."""


@contextmanager
def replaced(replacements: Iterable[Replacement]) -> Iterator[None]:
    """Run a block with these stand-ins."""
    wanted = {(id(scope), name): (scope, name, new) for scope, name, new in replacements}.values()
    before = [
        (scope, name, {name: scope[name]} if name in scope else {}) for scope, name, _ in wanted
    ]
    try:
        for scope, name, new in wanted:
            scope[name] = new
        yield
    finally:
        for scope, name, old in before:
            scope.pop(name, None)
            scope.update(old)


@contextmanager
def chance_kept() -> Iterator[None]:
    """Let the user's `random` go on after a block as if the block had drawn nothing."""
    state = random.getstate()
    try:
        yield
    finally:
        random.setstate(state)


class AsPython:
    """Answers questions about a placeholder as Python does for a value."""

    def __init__(self) -> None:
        self.only_numbers = True
        """Whether all placeholders were numbers, which are `int`s in a run as plain Python too."""

    def _plain(self, value: object) -> object:
        kind = next((each for each in PLAIN if isinstance(value, each)), None)
        self.only_numbers &= kind in {None, Number}
        return value if kind is None else PLAIN[kind]

    def stand_in(self, name: str) -> Callable[..., object]:
        """Return the stand-in for `isinstance`, `hasattr` or `type`."""
        ask: Any = {"isinstance": isinstance, "hasattr": hasattr, "type": type}[name]
        return lambda value, *rest: ask(self._plain(value), *rest)


class Shifted:
    """Stands for a module, a class or a function, whose clocks it sets off."""

    def __init__(self, target: Any, shift: timedelta) -> None:
        self._target, self._shift = target, shift

    def __getattr__(self, name: str) -> Any:
        """Return an attribute, which may lead to a clock."""
        found = getattr(self._target, name)
        is_date = isinstance(found, type) and issubclass(found, date)
        leads = is_date or isinstance(found, ModuleType) or changes(found)
        return Shifted(found, self._shift) if leads else found

    def __call__(self, *given: object, **named: object) -> Any:
        """Call the target."""
        result = self._target(*given, **named)
        if not changes(self._target):
            return result
        if source.library_of(self._target) == "time":
            seconds = int(self._shift.total_seconds())
            return result + seconds * (10**9 if isinstance(result, int) else 1)
        return result + self._shift if isinstance(result, date) else result


def is_shared_chance(called: object) -> bool:
    """Return whether this is a function of the module `random`, which all use one generator."""
    return getattr(called, "__self__", None) is getattr(random.random, "__self__")  # noqa: B009 -- for mypy


def changes(called: object) -> bool:
    """Return whether a function reads a clock or chance. A generator with its own seed does not."""
    owner, name = getattr(called, "__self__", None), getattr(called, "__name__", "")
    if isinstance(owner, random.Random):
        return is_shared_chance(called) or isinstance(owner, random.SystemRandom)
    if isinstance(owner, type) and issubclass(owner, date):
        return name in {"now", "utcnow", "today"}
    library = source.library_of(called) if callable(called) else ""
    return library == "secrets" or (library, name.removesuffix("_ns")) in {
        *(("time", "time"), ("uuid", "uuid1"), ("uuid", "uuid4"), ("posix", "urandom"))
    }
