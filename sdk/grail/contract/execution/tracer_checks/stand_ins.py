"""Mocks of type checks and clocks, with which a second trace shows whether their result matters.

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

from grail.contract.datatypes.values import Condition, Number, Text
from grail.contract.reflection import source

EXAMPLE_VALUES: dict[type, object] = {Number: 1, Condition: True, Text: ""}
"""For each kind of placeholder, a value of the kind that it stands for."""

CLOCK_OFFSETS = (
    timedelta(days=-15_000),
    timedelta(days=15_003, hours=7),
    timedelta(hours=37, seconds=71),
)
"""By how much the clocks are set off, in one trace each."""

Replacement = tuple[dict[str, Any], str, object]
"""A module's globals, a name, and its stand-in."""


@contextmanager
def patch_globals(replacements: Iterable[Replacement]) -> Iterator[None]:
    """Run a block with these stand-ins."""
    patches = {
        (id(scope), name): (scope, name, stand_in) for scope, name, stand_in in replacements
    }.values()
    originals = []
    for scope, name, _ in patches:
        # A builtin is not among the globals, so there is nothing to restore for it.
        binding = {name: scope[name]} if name in scope else {}
        originals.append((scope, name, binding))
    try:
        for scope, name, stand_in in patches:
            scope[name] = stand_in
        yield
    finally:
        for scope, name, original in originals:
            scope.pop(name, None)
            scope.update(original)


@contextmanager
def preserve_random_state() -> Iterator[None]:
    """Restore the state of the `random` module after a block."""
    state = random.getstate()
    try:
        yield
    finally:
        random.setstate(state)


class TypeCheckMocks:
    """Evaluates type checks on a placeholder as Python would on a concrete value."""

    def __init__(self) -> None:
        self.only_numbers = True
        """Whether all placeholders were numbers, which are `int`s in a run as plain Python too."""

    def _to_example_value(self, value: object) -> object:
        kind = next(
            (candidate for candidate in EXAMPLE_VALUES if isinstance(value, candidate)), None
        )
        self.only_numbers &= kind in {None, Number}
        return value if kind is None else EXAMPLE_VALUES[kind]

    def mock_builtin(self, name: str) -> Callable[..., object]:
        """Return the stand-in for `isinstance`, `hasattr` or `type`."""
        builtin: Any = {"isinstance": isinstance, "hasattr": hasattr, "type": type}[name]
        return lambda value, *rest: builtin(self._to_example_value(value), *rest)


class Shifted:
    """A proxy for a module, class or function, which adds an offset to its clocks."""

    def __init__(self, target: Any, shift: timedelta) -> None:
        self._target = target
        self._shift = shift

    def __getattr__(self, name: str) -> Any:
        """Return an attribute, which may lead to a clock."""
        attribute = getattr(self._target, name)
        is_date = isinstance(attribute, type) and issubclass(attribute, date)
        may_lead_to_clock = (
            is_date or isinstance(attribute, ModuleType) or is_nondeterministic(attribute)
        )
        return Shifted(attribute, self._shift) if may_lead_to_clock else attribute

    def __call__(self, *args: object, **kwargs: object) -> Any:
        """Call the target."""
        result = self._target(*args, **kwargs)
        if not is_nondeterministic(self._target):
            return result
        if source.get_stdlib_module(self._target) == "time":
            seconds = int(self._shift.total_seconds())
            return result + seconds * (10**9 if isinstance(result, int) else 1)
        return result + self._shift if isinstance(result, date) else result


def uses_global_random(function: object) -> bool:
    """Return whether this is a function of the module `random`, which all use one generator."""
    return getattr(function, "__self__", None) is getattr(random.random, "__self__")  # noqa: B009 -- for mypy


def is_nondeterministic(function: object) -> bool:
    """Return whether a function reads a clock or randomness. A seeded generator does not."""
    owner = getattr(function, "__self__", None)
    name = getattr(function, "__name__", "")
    if isinstance(owner, random.Random):
        return uses_global_random(function) or isinstance(owner, random.SystemRandom)
    if isinstance(owner, type) and issubclass(owner, date):
        return name in {"now", "utcnow", "today"}
    library = source.get_stdlib_module(function) if callable(function) else ""
    functions = {("time", "time"), ("uuid", "uuid1"), ("uuid", "uuid4"), ("posix", "urandom")}
    return library == "secrets" or (library, name.removesuffix("_ns")) in functions
