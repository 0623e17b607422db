"""Replaces the standard library's `dataclass`, and creates classes in an eighth of the time.

A program that opens a network loads approximately 300 dataclasses. For each of them, the standard
library compiles up to six functions. This module compiles only `__init__`, and only when it is
first used. The other functions are closures over the names of the fields.

In all other respects, the classes are ordinary dataclasses. The standard library's `fields`,
`replace` and `asdict` accept them, and they can inherit from the standard library's dataclasses,
and vice versa.
"""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable
from dataclasses import MISSING, Field, FrozenInstanceError, asdict, field, fields, replace
from functools import partial
from operator import attrgetter
from reprlib import recursive_repr
from types import FunctionType, MemberDescriptorType
from typing import TYPE_CHECKING, Any

__all__ = ["asdict", "dataclass", "field", "fields", "replace"]

if TYPE_CHECKING:
    from dataclasses import dataclass
else:

    def dataclass(cls: type | None = None, /, **options: bool) -> Any:
        """Do the same as `dataclasses.dataclass`."""
        if cls is None:
            return partial(dataclass, **options)
        if not options.keys() <= {"frozen", "slots", "eq", "repr"}:
            return dataclasses.dataclass(cls, **options)
        return _frozen(cls, **options) if options.get("frozen") else _mutable(cls, **options)


def _mutable(cls: type, *, slots: bool = False, eq: bool = True, **others: bool) -> Any:
    cls.__doc__ = cls.__doc__ or cls.__name__  # or `dataclass` would compute a docstring
    made: Any = dataclasses.dataclass(cls, init=False, repr=False, eq=False, slots=slots)
    own = fields(made)
    methods: dict[str, Any] = {"__init__": _Initializer(made, own)}
    if others.get("repr", True):
        methods["__repr__"] = _text
    if eq:  # objects that can change, and are compared by value, have no hash
        methods |= _comparison(own) | {"__hash__": None}
    return _with_methods(made, methods)


def _frozen(cls: type, *, slots: bool = False, eq: bool = True, **others: bool) -> Any:
    cls.__doc__ = cls.__doc__ or cls.__name__  # or `dataclass` would compute a docstring
    # `frozen=True` compiles methods, which is slow. So pass it only if a parent is frozen: the
    # standard library then demands it. In any case, mark the class as frozen afterwards.
    below = any(_parameters(each) and _parameters(each).frozen for each in cls.__mro__[1:])
    made: Any = dataclasses.dataclass(
        cls, init=False, repr=False, eq=False, frozen=below, slots=slots
    )
    _parameters(made).frozen = True
    own = fields(made)
    methods: dict[str, Any] = {"__init__": _Initializer(made, own), "__deepcopy__": _itself}
    methods |= _guards(made, {each.name for each in own})
    if slots:  # `copy` and `pickle` cannot set a frozen object's fields
        methods |= {"__getstate__": _state, "__setstate__": _restore}
    if others.get("repr", True):
        methods["__repr__"] = _text
    if eq:
        methods |= _comparison(own)
    return _with_methods(made, methods)


def _with_methods(made: type, methods: dict[str, Any]) -> type:
    for name, method in methods.items():
        if vars(made).get(name) is None:  # methods that the class defines are kept
            setattr(made, name, method)
    return made


def _parameters(cls: type) -> Any:
    return vars(cls).get("__dataclass_params__")


class _New:
    """Appears in a signature as the default of a field with a default factory."""

    def __repr__(self) -> str:
        return "<factory>"


class _Initializer:
    """Takes the place of `__init__` until it is first used, and compiles it then."""

    def __init__(self, cls: Any, own: tuple[Field[Any], ...]) -> None:
        self._cls = cls
        self._own = own

    def __get__(self, made: object, owner: type | None = None) -> Callable[..., None]:
        self._cls.__init__ = compiled = _compiled(self._cls, self._own)
        return compiled.__get__(made, owner)


def _compiled(cls: type, own: tuple[Field[Any], ...]) -> FunctionType:
    """Compile `__init__`, with the same signature as in the standard library."""
    known: dict[str, object] = {"put": object.__setattr__, "NEW": _New()}
    plain, by_name, body = ["self"], ["*"], list[str]()
    for each in own:
        name, default, value = each.name, "", each.name
        if each.default is not MISSING:
            known[f"default_{name}"] = each.default
            default = value = f"default_{name}"
        elif each.default_factory is not MISSING:
            known[f"new_{name}"] = each.default_factory
            default, value = "NEW", f"new_{name}()"
        if each.init:
            (by_name if each.kw_only else plain).append(name + (default and f"={default}"))
            value = f"{value} if {name} is NEW else {name}" if default == "NEW" else name
        if each.init or default:  # otherwise `__post_init__` sets the field
            slot = getattr(cls, name, None)
            if not _parameters(cls).frozen:
                body.append(f"self.{name} = {value}")
            elif isinstance(slot, MemberDescriptorType):  # a third faster than `__setattr__`
                known[f"put_{name}"] = slot.__set__
                body.append(f"put_{name}(self, {value})")
            else:
                body.append(f"put(self, {name!r}, {value})")
    if hasattr(cls, "__post_init__"):
        body.append("self.__post_init__()")
    signature = ", ".join(plain if by_name == ["*"] else plain + by_name)
    lines = "".join(f"  {line}\n" for line in body or ["pass"])
    text = f"def make({', '.join(known)}):\n def __init__({signature}):\n{lines} return __init__"
    found: dict[str, Any] = {}
    exec(text, vars(sys.modules[cls.__module__]), found)  # noqa: S102 -- `dataclasses` does so
    made: FunctionType = found["make"](**known)
    made.__qualname__ = f"{cls.__qualname__}.__init__"
    made.__annotations__ = {e.name: e.type for e in own if e.init} | {"return": None}
    return made


def _guards(cls: Any, names: set[str]) -> dict[str, Callable[..., None]]:
    def put(self: object, name: str, value: object) -> None:
        if type(self) is cls or name in names:
            raise FrozenInstanceError(f"cannot assign to field {name!r}")
        super(cls, self).__setattr__(name, value)

    def delete(self: object, name: str) -> None:
        if type(self) is cls or name in names:
            raise FrozenInstanceError(f"cannot delete field {name!r}")
        super(cls, self).__delattr__(name)

    return {"__setattr__": put, "__delattr__": delete}


def _comparison(own: tuple[Field[Any], ...]) -> dict[str, Callable[..., Any]]:
    compared = _reader([each.name for each in own if each.compare])
    hashed = _reader([e.name for e in own if (e.compare if e.hash is None else e.hash)])

    def equal(self: object, other: object) -> object:
        if other.__class__ is not self.__class__:
            return NotImplemented
        return compared(self) == compared(other)

    def number(self: object) -> int:
        return hash(hashed(self))

    return {"__eq__": equal, "__hash__": number}


def _reader(names: list[str]) -> Callable[[object], object]:
    return attrgetter(*names) if names else lambda _: ()


@recursive_repr()
def _text(self: Any) -> str:
    shown = (f"{each.name}={getattr(self, each.name)!r}" for each in fields(self) if each.repr)
    return f"{self.__class__.__qualname__}({', '.join(shown)})"


def _itself(self: Any, _memo: object) -> Any:
    """A deep copy of a frozen object is the object itself, since nothing in it changes."""
    return self


def _state(self: Any) -> list[object]:
    return [getattr(self, each.name) for each in fields(self)]


def _restore(self: Any, state: list[object]) -> None:
    for each, value in zip(fields(self), state, strict=True):
        object.__setattr__(self, each.name, value)
