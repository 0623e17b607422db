"""`AppCode`: the functions that belong to an app, and what they use.

The compiler, the simulation, the audit and coverage all ask it, so it makes no difference to them
whether a statement stands in an action, a helper, a base class, a decorator or another module.
"""

from __future__ import annotations

import inspect
import re
import sys
import typing
from collections.abc import Collection, Iterable, Iterator, Sequence
from enum import Enum
from functools import cached_property, partial, partialmethod
from types import FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

from grail.contract import source
from grail.contract.declarations.app_values import names_an_app
from grail.contract.declarations.methods import is_action, is_invariant, names_of
from grail.contract.list_fields import annotations_of
from grail.contract.reflection.instructions import Path, summary
from grail.contract.reflection.source_text import restore

POOL, TX = 0, 1
"""The positions of `self` and `tx` among an action's parameters."""

_BY_TEXT = frozenset({"getattr", "hasattr", "attrgetter", "methodcaller"})
"""Functions that take the name of an attribute as a text."""

_OUTSIDE_CALLS = frozenset({"__init_subclass__", "__set_name__", "__repr__", "__str__"})
_CONSTRUCTORS = frozenset({"__new__", "__init__", "__post_init__"})
_SCALARS = frozenset({int, str, bool, bytes, float, type(None)})


class AppCode:
    """An app's functions as they are now. `held.code_of` makes it.

    Each of these has the one before it:

    - `named`: the methods of the app and its coins, and the functions that they use by name, each
      with its class or None. Their syntax is checked.
    - `functions`: all that a call may run, also through objects, classes, `super()` and imports.
    - `reachable`: also the methods of those classes that no code names.

    Invariants, Python's standard library and the SDK are left out.
    """

    def __init__(self, app: type, coins: Sequence[type], inherited: Collection[str]) -> None:
        """`inherited` has the attributes of every app that are no hooks."""
        self.app, self.classes = app, (app, *coins)
        self.named = self._find_named(inherited)
        self._walk = _Walk(self).run([*self.named, *self.classes])
        self.functions = self._walk.functions

    def _find_named(self, inherited: Collection[str]) -> dict[FunctionType, type | None]:
        waiting: list[tuple[type | None, object]] = []
        for held in self.classes:
            members = _members(held)
            waiting += [(held, members[n]) for n in sorted(members) if n not in inherited]
        named: dict[FunctionType, type | None] = {}
        while waiting:
            owner, value = waiting.pop()
            function = source.function_in(value)
            if function is None or function in named or not _may_be_rule(function):
                continue
            if owner is None and source.is_installed(function.__code__.co_filename):
                continue  # a test runner may add its own functions to the app's module
            restore(function, self.app)
            named[function] = owner
            waiting.append((owner, getattr(function, "__wrapped__", None)))
            waiting += [(None, each) for each in source.used_by(function)]
        return named

    @cached_property
    def _whole_walk(self) -> _Walk:
        return _Walk(self, takes_all=True).run([*self.named, *self.classes])

    @property
    def reachable(self) -> list[FunctionType]:
        """The `functions`, and the other methods of the classes that they use."""
        return self._whole_walk.functions

    @property
    def objects(self) -> list[object]:
        """All that the `functions` can reach, except numbers and strings."""
        return list(self._walk.seen.values())

    @property
    def sets(self) -> list[object]:
        """The sets that the `reachable` functions can reach."""
        return [v for v in self._whole_walk.seen.values() if isinstance(v, set | frozenset)]

    @property
    def other_apps(self) -> list[type]:
        """The classes of other apps that the `functions` can reach, apart from annotations."""
        return self._walk.other_apps

    @cached_property
    def enums(self) -> list[type[Enum]]:
        """The enums that the `functions` or the annotations reach."""
        classes = (each for each in self.objects if isinstance(each, type))
        return [each for each in classes if issubclass(each, Enum)]

    @property
    def has_enums(self) -> bool:
        """Whether there are `enums`."""
        return bool(self.enums)

    @property
    def files(self) -> set[str]:
        """The files and cells of the `functions`."""
        return {each.__code__.co_filename for each in self.functions}

    def called_by(self, *methods: str) -> list[FunctionType]:
        """Return the functions that these methods of the app may run, with the methods."""
        members = _members(self.app)
        return _Walk(self).run([*map(members.get, methods), *self.classes]).functions

    def uses(self, *attributes: str) -> bool:
        """Return whether a function uses one of these attributes, of any object."""
        return not self._walk.attributes.isdisjoint(attributes)

    def reads(self, at: int, attribute: str) -> bool:
        """Return whether a method of the app reads an attribute of its `POOL` or of its `TX`."""
        return any(
            path[:2] == (variable, attribute)
            for method in self._methods
            for variable in _positional(method)[at : at + 1]
            for path in summary(method.__code__).paths
        )

    def may_read(self, at: int, attribute: str) -> bool:
        """As `reads`, but also if the value is passed on, and other code has such an attribute."""
        if self.reads(at, attribute):
            return True
        if not self.uses(attribute) or not self._passes_on(at):
            return False
        return self.asks_for(attribute) or any(
            attribute in path[1:] and not self._is_known(function, path)
            for function in self.functions
            for path in summary(function.__code__).paths
        )

    def asks_for(self, attribute: str) -> bool:
        """Return whether a function may give this name to `hasattr`, `getattr` or the like."""
        return self.uses(attribute) and self._walk.has_lookup and attribute in self._walk.texts

    @cached_property
    def _methods(self) -> list[FunctionType]:
        """The app's methods and properties, without their decorators."""
        members = (m.fget if isinstance(m, property) else m for m in _members(self.app).values())
        methods = (m for m in members if isinstance(m, FunctionType) and _may_be_rule(m))
        return [each for each in map(inspect.unwrap, methods) if isinstance(each, FunctionType)]

    def _passes_on(self, at: int) -> bool:
        """Return whether code outside `_methods`, or another variable, may get this parameter."""
        members = _members(self.app).values()
        plain = (m for m in members if not isinstance(m, staticmethod | classmethod | type))
        if any(isinstance(m, cached_property | partialmethod) or _wrapped(m) for m in plain):
            return True
        for method in self._methods:
            code = summary(method.__code__)
            is_variadic = method.__code__.co_flags & inspect.CO_VARARGS
            if is_variadic or "super" in code.globals or names_of(method)[at:][:1] in code.paths:
                return True
        return False

    def _is_known(self, function: FunctionType, path: Path) -> bool:
        """Return whether a path begins at a value that the SDK itself passes to a method."""
        if function in self._methods and is_action(function):
            return path[0] in names_of(function)
        is_of_coin = any(_members(c).get(function.__name__) is function for c in self.classes[1:])
        return (is_of_coin or function in self._methods) and path[:1] == names_of(function)[:1]


class _Walk:
    """Follows what functions use. A class's member is followed once some function names it."""

    def __init__(self, code: AppCode, *, takes_all: bool = False) -> None:
        self._code, self._takes_all = code, takes_all
        self._modules = source.modules_of(code.classes)
        self._waiting: list[Any] = []
        self._unnamed: list[tuple[str, object]] = []
        self._classes: list[type] = []
        self._supers: list[tuple[object, str]] = []
        self.seen: dict[int, object] = {}
        self.functions: list[FunctionType] = []
        self.other_apps: list[type] = []
        self.attributes: set[str] = set()
        self.texts: set[str] = set()
        self.has_lookup = False

    def run(self, roots: Sequence[object]) -> _Walk:
        self._waiting += roots
        while self._waiting:
            values, self._waiting = self._waiting, []
            for value in values:
                if type(value) is str:
                    self.texts.add(value)
                elif type(value) not in _SCALARS and id(value) not in self.seen:
                    self.seen[id(value)] = value
                    self._waiting += self._parts(value)
            self._waiting += [v for v in self._newly_named() if id(v) not in self.seen]
        return self

    def _newly_named(self) -> Iterator[object]:
        self.attributes |= self.texts if self.has_lookup else set()
        members, self._unnamed = self._unnamed, []
        for name, member in members:
            if name in self.attributes:
                yield member
            else:
                self._unnamed.append((name, member))
        for owner, name in self._supers:
            for order in (each.__mro__ for each in self._classes if owner in each.__mro__):
                later = (vars(b)[name] for b in order[order.index(owner) + 1 :] if name in vars(b))
                if type(member := next(later, None)) not in _SCALARS:
                    yield member

    def _is_authors(self, value: Any) -> bool:
        return source.is_authors(value.__module__, self._modules)

    def _parts(self, value: Any) -> Iterable[object]:
        if isinstance(value, FunctionType):
            return self._of_function(value)
        if isinstance(value, type):
            return self._of_class(value)
        if isinstance(value, staticmethod | classmethod | MethodType):
            return value.__func__, getattr(value, "__self__", None)
        if isinstance(value, property):
            return value.fget, value.fset
        if isinstance(value, cached_property):
            return (value.func,)
        if isinstance(value, partial | partialmethod):
            return value.func, value.args, value.keywords
        if isinstance(value, list | tuple | dict):
            return type(value), *(value.values() if isinstance(value, dict) else value)
        if isinstance(value, ModuleType):
            if source.is_authors(value.__name__, self._modules):
                self._unnamed += [(n, v) for n, v in vars(value).items() if not n.startswith("__")]
            return ()
        if self._is_authors(type(value)) or isinstance(value, SimpleNamespace):
            attributes = source.attributes(value)
            self._unnamed += attributes.items()
            return type(value), attributes if self._takes_all else None
        return (_wrapped(value),)  # as under `functools.cache`

    def _of_function(self, function: FunctionType) -> Iterator[object]:
        if function not in self._code.named:
            is_for_apps = self._is_authors(function) or "tx" in _positional(function)
            if not is_for_apps or not _may_be_rule(function) or source.is_generated(function):
                return
            restore(function, self._code.app)
        self.functions.append(function)
        code = summary(function.__code__)
        self.attributes |= code.attributes
        self.has_lookup |= not _BY_TEXT.isdisjoint(code.names)
        if "super" in code.globals:
            owner = source.value_of(function, "__class__")
            self._supers += [(owner, path[1]) for path in code.paths if not path[0] and path[1:]]
        yield from (each for each in code.constants if isinstance(each, str | tuple))
        yield from (*source.used_by(function), *source.imported_by(function, self._modules))
        yield from (function.__defaults__, function.__kwdefaults__, _wrapped(function))
        yield from _members_named(function)
        yield from self._records(function, function.__globals__)

    def _of_class(self, kind: type) -> Iterator[object]:
        is_own = kind in self._code.classes
        if names_an_app(kind) and kind not in self._code.app.__mro__:
            self.other_apps.append(kind)
        if not is_own and not self._is_authors(kind):
            return
        bases = [each for each in kind.__mro__ if each is kind or self._is_authors(each)]
        is_base = any(kind in each.__mro__ for each in self._code.classes)
        if self._takes_all:
            yield from (member for base in bases for member in vars(base).values())
        elif not is_own and (is_base or names_an_app(kind)):
            return  # `super()` and `_members_named` lead to the methods of these that run
        self._classes.append(kind)
        idle = _OUTSIDE_CALLS | (_CONSTRUCTORS if kind is self._code.app else frozenset())
        for name, member in _members(kind).items():
            if not name.startswith("__"):
                self._unnamed.append((name, member))
            elif name not in idle and source.function_in(member):
                yield member
        for base in bases:
            yield from self._records(
                base, getattr(sys.modules.get(base.__module__), "__dict__", {})
            )

    def _records(self, annotated: object, scope: dict[str, Any]) -> Iterator[type]:
        """Yield the classes in annotations, such as those of a map's values or of a message."""
        hints, names = [*annotations_of(annotated).values()], set[str]()
        for hint in hints:
            if isinstance(text := getattr(hint, "__forward_arg__", hint), str):
                for dotted in sorted({*re.findall(r"[\w.]+", text)} - names):
                    names.add(dotted)
                    first, *rest = dotted.split(".")
                    root = getattr(self._code.app, first, scope.get(first))
                    hints.append(_followed(root, rest))
            elif not isinstance(hint, type):
                hints += typing.get_args(hint)
            elif not names_an_app(hint) and not hasattr(hint, "holds"):
                yield hint


def _members(kind: type) -> dict[str, Any]:
    return {name: value for base in kind.__mro__[-2::-1] for name, value in vars(base).items()}


def _members_named(function: FunctionType) -> Iterator[object]:
    """Yield what a function names through classes and modules, as in `Base.before(self, tx)`."""
    code = summary(function.__code__)
    for first, *rest in code.paths:
        if first in code.globals or first in function.__code__.co_freevars:
            yield _followed(source.value_of(function, first), rest)


def _followed(value: object, attributes: Sequence[str]) -> object:
    for name in attributes:
        if not isinstance(value, type | ModuleType):
            break
        value = (_members(value) if isinstance(value, type) else vars(value)).get(name)
    return value


def _wrapped(value: object) -> object:
    return getattr(value, "__dict__", {}).get("__wrapped__") if callable(value) else None


def _positional(function: FunctionType) -> tuple[str, ...]:
    return function.__code__.co_varnames[: function.__code__.co_argcount]


def _may_be_rule(function: FunctionType) -> bool:
    is_annotations = function.__name__ == "__annotate__"  # Python 3.14 keeps them in a function
    return source.is_outside_sdk(function) and not is_invariant(function) and not is_annotations
