"""The few operations of `forms` that differ between a traced run and a plain one."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from enum import Enum, Flag
from typing import Any

from grail.contract.language.running import in_python, merging
from grail.contract.maps.hashes import checked_elements
from grail.contract.values import Condition
from grail.zk.circuit import Field

ORIGINAL = "__original__"
"""In a class that the SDK has derived or copied from an author's: the author's class."""


def original(kind: type) -> Any:
    """Return the class that the author wrote."""
    return vars(kind).get(ORIGINAL, kind)


def in_this_run(kind: type) -> Any:
    """Return an author's class as the running method knows it. A plain run has a copy."""
    plain = in_python.get()
    return kind if plain is None else plain.types.copy_of(kind)


def member_in(enum: Any, member: Enum) -> Any:
    """Return the same member of a copy of its enum, or of the original."""
    return enum(member.value) if isinstance(member, Flag) else enum[member._name_]


def is_instance(value: object, kind: type) -> bool:
    """Return whether a value has this class, or a copy or an earlier definition of it."""
    own = original(type(value))
    return own is kind or (own.__module__, own.__qualname__) == (kind.__module__, kind.__qualname__)


def assigned(type_: Any, value: object) -> Any:
    """Convert a value as a field of this type does."""
    plain = in_python.get()
    return (type_ if plain is None else plain.types[type_]).assigned(value)


def elements(types: Iterable[Any], values: Iterable[Any]) -> list[Any]:
    """Return what is stored for results of `assigned`: integers, or values of a circuit."""
    if (plain := in_python.get()) is None:
        return checked_elements(values)
    return [plain.types[type_].stored(value) for type_, value in zip(types, values, strict=True)]


def branch(test: Any, then: Callable[[], Any], otherwise: Callable[[], Any]) -> Any:
    """`then() if test else otherwise()`, merged if the method's branches merge."""
    is_open = isinstance(test, Condition) and test.answer is None and not test.element.is_constant
    if is_open and (flow := merging.get()) is not None:
        return flow.branch(test, then, otherwise)
    return then() if test else otherwise()


def wires(value: Field) -> frozenset[tuple[int, int]]:
    """Return a key that two values share if they are the same sum of wires."""
    return frozenset(value.terms.items())
