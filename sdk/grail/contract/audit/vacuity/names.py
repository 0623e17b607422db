"""Records the names of actions and events that an invariant uses.

They are recorded where values are compared, so they may come from helpers, variables and tables.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from types import FunctionType, ModuleType
from typing import Any, Self

from grail.contract.audit.view_values import TextValue
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode


@dataclass
class UsedNames:
    """The names that one invariant has used."""

    actions: set[str] = field(default_factory=set)
    """The strings that it has compared with `step.action`."""
    fragments: set[str] = field(default_factory=set)
    """The strings that it has searched for in `step.action`."""
    events: set[str] = field(default_factory=set)

    def find_unknown_actions(self, actions: Collection[str]) -> list[str]:
        """Return the names and fragments that match none of these actions."""
        unmatched = {part for part in self.fragments if not any(part in name for name in actions)}
        return sorted((self.actions - {"", *actions}) | unmatched)


class ActionName(str):
    """A `step.action` that records what it is compared with."""

    __slots__ = ("used",)

    used: UsedNames

    def __new__(cls, action: str, used: UsedNames) -> Self:
        """Comparisons are recorded in `used`."""
        name = super().__new__(cls, action)
        name.used = used
        return name

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)

    def record_names(self, names: Iterable[object]) -> None:
        """Record a collection that is searched. A set compares only items of the same hash."""
        for name in names:
            self._record_name(name)

    __hash__ = str.__hash__

    def __eq__(self, other: object) -> bool:
        self._record_name(other)
        return super().__eq__(other)

    def __ne__(self, other: object) -> bool:
        self._record_name(other)
        return super().__ne__(other)

    def __contains__(self, part: Any) -> bool:
        self._record_fragments(part)
        return super().__contains__(part)

    def startswith(self, prefix: Any, /, *bounds: Any) -> bool:
        """Record the prefixes as used fragments, and return whether the name starts with one."""
        self._record_fragments(prefix)
        return super().startswith(prefix, *bounds)

    def endswith(self, suffix: Any, /, *bounds: Any) -> bool:
        """Record the suffixes as used fragments, and return whether the name ends with one."""
        self._record_fragments(suffix)
        return super().endswith(suffix, *bounds)

    def _record_name(self, other: object) -> None:
        if isinstance(other, str) and not isinstance(other, TextValue):
            self.used.actions.add(str.__str__(other))
        elif callable(other):  # `step.action == self.withdraw` is never true
            self.used.actions.add("<a method, and not its name>")

    def _record_fragments(self, parts: object) -> None:
        for part in parts if isinstance(parts, tuple) else (parts,):
            if isinstance(part, str):
                self.used.fragments.add(str.__str__(part))


def find_reachable_values(app: type, invariant: object) -> list[Any]:
    """Return the functions and constants that an invariant may use, at any depth."""
    modules = source.find_defining_modules([app])
    seen: dict[int, object] = {}
    pending: list[Any] = [invariant]
    while pending:
        value = pending.pop()
        value = source.unwrap_function(value) or value
        if id(value) in seen or isinstance(value, type | ModuleType):
            continue
        seen[id(value)] = value
        if isinstance(value, dict):
            pending += [*value, *value.values()]
        elif isinstance(value, tuple | list | set | frozenset):
            pending += value
        elif isinstance(value, FunctionType):
            if source.is_user_module(value.__module__, modules):
                pending += _find_used_values(app, value)
        elif source.is_user_module(type(value).__module__, modules):
            pending += source.get_instance_attributes(value).values()
    return list(seen.values())


def _find_used_values(app: type, function: FunctionType) -> list[object]:
    code = summarize_bytecode(function.__code__)
    variables = list(source.iter_referenced_values(function))
    classes = [app, *(value for value in variables if isinstance(value, type))]
    members = [source.get_static_attribute(owner, name) for owner in classes for name in code.names]
    return [*code.constants, *variables, *members, function.__defaults__, function.__kwdefaults__]
