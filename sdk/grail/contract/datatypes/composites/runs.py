"""The few operations of this package that differ between tracing and concrete execution."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from enum import Enum, Flag
from typing import Any

from grail.contract.datatypes.maps.hashes import to_checked_elements
from grail.contract.datatypes.values import Condition
from grail.contract.language.running import current_flow, current_plain_call
from grail.zk.circuit import Field

ORIGINAL_CLASS_ATTRIBUTE = "__original__"
"""In a class that the SDK has derived or copied from an author's: the author's class."""


def get_original_class(class_: type) -> Any:
    """Return the class that the author wrote."""
    return vars(class_).get(ORIGINAL_CLASS_ATTRIBUTE, class_)


def get_class_for_run(class_: type) -> Any:
    """Return a user's class as the running method sees it. Concrete execution has a copy."""
    plain = current_plain_call.get()
    if plain is None:
        return class_
    types: Any = plain.types  # the table of an app with records or enums also has their copies
    return types.copy_of(class_)


def member_in(enum: Any, member: Enum) -> Any:
    """Return the same member of a copy of its enum, or of the original."""
    return enum(member.value) if isinstance(member, Flag) else enum[member._name_]


def is_instance(value: object, class_: type) -> bool:
    """Return whether a value has this class, or a copy or an earlier definition of it."""
    actual = get_original_class(type(value))
    return actual is class_ or (actual.__module__, actual.__qualname__) == (
        class_.__module__,
        class_.__qualname__,
    )


def are_two_definitions(first: type, second: type) -> bool:
    """Return whether a module has defined one class twice, as when a cell runs again.

    The classes that a function creates share a name too, but their module does not have it.
    """
    first = get_original_class(first)
    second = get_original_class(second)
    name = first.__qualname__
    if first is second or (first.__module__, name) != (second.__module__, second.__qualname__):
        return False
    newest: object = sys.modules.get(first.__module__)
    for part in name.split("."):
        newest = getattr(newest, part, None)
    return isinstance(newest, type)


def convert_for_field(type_: Any, value: object) -> Any:
    """Convert a value as a field of this type does."""
    plain = current_plain_call.get()
    return (type_ if plain is None else plain.types[type_]).assigned(value)


def to_stored_elements(types: Iterable[Any], values: Iterable[Any]) -> list[Any]:
    """Return the integers, or circuit values, that store results of `convert_for_field`."""
    if (plain := current_plain_call.get()) is None:
        return to_checked_elements(values)
    return [plain.types[type_].stored(value) for type_, value in zip(types, values, strict=True)]


def run_branch(test: Any, then: Callable[[], Any], otherwise: Callable[[], Any]) -> Any:
    """`then() if test else otherwise()`, merged if the method's branches merge."""
    is_undecided = (
        isinstance(test, Condition) and test.answer is None and not test.element.is_constant
    )
    if is_undecided and (flow := current_flow.get()) is not None:
        return flow.branch(test, then, otherwise)
    return then() if test else otherwise()


def make_wire_key(value: Field) -> frozenset[tuple[int, int]]:
    """Return a key that two values share if they are the same sum of wires."""
    return frozenset(value.terms.items())
