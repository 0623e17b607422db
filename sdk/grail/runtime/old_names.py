"""Hooks that lead from a module, class or function to its old names in `grail.compat`.

A hook loads that package only when a program uses an old name. Type checkers do not see old names.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial, wraps
from importlib import import_module
from importlib.machinery import PathFinder
from inspect import getattr_static, iscoroutinefunction, signature
from types import ModuleType
from typing import Any, TypeVar, cast

C = TypeVar("C", bound=type)
F = TypeVar("F", bound=Callable[..., Any])


def _lookup() -> Any:
    return import_module("grail.compat.lookup")


def _has_tables() -> bool:
    """Whether `grail.compat` is installed. An enclave's image does not have it."""
    return PathFinder.find_spec("compat", sys.modules["grail"].__path__) is not None


def old_names(module: str) -> None:
    """Let the module answer to its old names."""
    vars(sys.modules[module])["__getattr__"] = partial(missing, sys.modules[module])


def missing(module: ModuleType, name: str) -> object:
    """The object that `name` meant in `module`. Raises `AttributeError` if it is no old name."""
    # `from package import module` asks for the attribute before it imports the module.
    is_module = PathFinder.find_spec(name, vars(module).get("__path__", []))
    if name.startswith("_") or is_module or not _has_tables():
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
    return _lookup().name_in(module.__name__, name)


def old_members(names: str) -> Callable[[C], C]:
    """Let a class answer to these old names of methods and attributes, separated by spaces."""

    def add(owner: C) -> C:
        for name in names.split():
            setattr(owner, name, OldMember(owner, name))
        return owner

    return add


class HidesOldMembers(type):
    """The metaclass of a class whose old names `help` and completion leave out."""

    def __dir__(cls) -> list[str]:
        names = super().__dir__()
        return [name for name in names if not isinstance(getattr_static(cls, name), OldMember)]


class OldMember:
    """A descriptor for one old name in a class."""

    def __init__(self, owner: type, name: str) -> None:
        self._owner, self._name = owner, name

    def __get__(self, instance: object, kind: type) -> object:
        # Tools such as `help` read every attribute of a class. That is no use of an old method.
        if instance is None and not self._name.isupper():
            return self
        return _lookup().member_of(self._owner, self._name, instance, kind)

    def __call__(self, *args: object, **kwargs: object) -> object:
        """Call the member through its class, as a classmethod is called."""
        return _lookup().member_of(self._owner, self._name, None, self._owner)(*args, **kwargs)


def old_arguments(new: F) -> F:
    """Let a function, method or class also take the arguments of earlier versions.

    A call goes to the shim only if it fits the old parameters and not today's.
    """
    return _with_shim(new, lambda _: False)


def old_argument(place: int, kind: type) -> Callable[[F], F]:
    """Like `old_arguments`. A call is also old if it has a `kind` at this place; `self` is at 0."""
    return lambda new: _with_shim(
        new, lambda args: any(isinstance(a, kind) for a in args[place : place + 1])
    )


def _with_shim(new: F, is_old: Callable[[tuple[Any, ...]], bool]) -> F:
    function = vars(new)["__init__"] if isinstance(new, type) else new

    def shim(args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        with suppress(TypeError):
            signature(function).bind(*args, **kwargs)
            if not is_old(args):
                return None
        return _lookup().shim_for(new, args, kwargs)

    def call(*args: Any, **kwargs: Any) -> Any:
        if is_old(args) and (old := shim(args, kwargs)):
            return old(*args, **kwargs)
        try:
            return function(*args, **kwargs)  # much faster than to compare the arguments first
        except TypeError:
            if (old := shim(args, kwargs)) is None:
                raise
        return old(*args, **kwargs)

    async def call_and_wait(*args: Any, **kwargs: Any) -> Any:
        return await (shim(args, kwargs) or function)(*args, **kwargs)

    hooked = wraps(function)(call_and_wait if iscoroutinefunction(function) else call)
    if isinstance(new, type):
        type.__setattr__(new, "__init__", hooked)
        return new
    return cast("F", hooked)
