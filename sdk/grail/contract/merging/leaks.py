"""Finds a side's changes that `states` cannot undo, and that would so leak into the other side.

Such state is in attributes of functions, classes and modules, in globals, in defaults and in
caches. A side that only reads it merges. If a side changes it, its branch forks.
"""

from __future__ import annotations

import gc
import operator
import sys
import threading
from array import array
from collections import deque
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache, cached_property, partial, partialmethod
from types import (
    BuiltinMethodType,
    CellType,
    FunctionType,
    MappingProxyType,
    MethodType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NoReturn

from grail.contract import source
from grail.contract.held import Held
from grail.contract.merging.guards import Guard
from grail.contract.merging.plan import CannotMerge
from grail.contract.merging.states import Lost
from grail.contract.reflection.instructions import summary

_SCALARS = frozenset({int, bool, float, str, bytes, type(None)})
_MUTABLE = list, dict, set, deque, CellType, SimpleNamespace
_WRAPPERS = (
    *(tuple, frozenset, MappingProxyType, MethodType, BuiltinMethodType, partial, partialmethod),
    *(property, cached_property, staticmethod, classmethod),
)
_CACHE = type(cache(int))


class Cached(Lost):
    """In a coin: the value of a `cached_property` that a side has read first.

    It holds only under that side's guard. Any operation on this object makes the branch fork.
    """

    def __init__(self, value: object, guard: Guard) -> None:
        super().__init__(guard.sites)
        self.__value, self.__guard = value, guard

    def unwrapped(self) -> tuple[Any, Guard]:
        """Return the value and its guard."""
        return self.__value, self.__guard

    def must_fork(self, *_: object, **__: object) -> NoReturn:
        """Raise `CannotMerge`."""
        raise CannotMerge(self.sites, "a cached_property that only one side reads first")

    __getattr__ = must_fork


def _add_operators() -> None:
    binary = "add sub mul floordiv mod divmod pow lshift rshift and or xor"
    other = "bool eq ne lt le gt ge neg pos abs invert index len iter getitem setitem call hash"
    for word in (*binary.split(), *(f"r{each}" for each in binary.split()), *other.split()):
        setattr(Cached, f"__{word}__", Cached.must_fork)


_add_operators()


@dataclass
class _Cache:
    """A `functools.cache` with its last counts, and the guards that have used and filled it."""

    function: Any
    info: Any
    first_miss: int
    users: list[Guard] = field(default_factory=list)
    fillers: list[Guard] = field(default_factory=list)


class Watch:
    """Watches the objects that the author's code can reach.

    An object has changed if it refers to other objects than before. The garbage collector lists
    those for any type, and so quickly that every side can be checked.
    """

    def __init__(self) -> None:
        self._seen: dict[int, object] = {}
        self._modules: set[str | None] = set()
        self._watched: list[tuple[object, list[object]]] = []
        self._objects: list[object] = []
        self._referents: list[object] = []
        self._caches: list[_Cache] = []
        self._hidden: dict[int, object] = {}
        """What buffers and context variables held last. The garbage collector does not see it."""

    def add(self, roots: Iterable[object], saved: Container[int] = ()) -> None:
        """Watch all that these objects reach, except the variables whose `id` is `saved`."""
        waiting = [*roots]
        while waiting:
            each = waiting.pop()
            is_saved = type(each) is CellType and id(each) in saved
            if type(each) not in _SCALARS and id(each) not in self._seen and not is_saved:
                self._seen[id(each)] = each
                waiting += self._parts(each)

    def add_classes(self, classes: Sequence[type]) -> None:
        """Watch the classes of an app's coins, even if they are installed."""
        self._modules |= source.modules_of(classes)
        self.add(classes)

    def add_code(self, function: FunctionType) -> None:
        """Watch the globals of a function that the app calls, even if it is installed."""
        if id(function.__code__) not in self._seen:
            self._seen[id(function.__code__)] = function.__code__
            self._modules.add(function.__module__)
            self.add(self._globals(function))

    def changed(self) -> list[object]:
        """Return the objects that have changed since the last call."""
        last, self._hidden = self._hidden, {n: _hidden(self._seen[n]) for n in self._hidden}
        changed = [self._seen[key] for key, held in last.items() if held != self._hidden[key]]
        if _are_same(now := gc.get_referents(*self._objects), self._referents):
            return changed
        self._referents = now
        for thing, before in [*self._watched]:
            if not _are_same(referents := gc.get_referents(thing), before):
                changed.append(thing)
                known, before[:] = {*map(id, before)}, referents
                self.add(each for each in referents if id(each) not in known)
        return changed

    def stale_hits(self, guard: Guard | None, holds: Callable[[Guard], bool]) -> Iterator[Guard]:
        """Yield each guard whose use of a `functools.cache` has now had an effect outside it."""
        for each in self._caches:
            before, now = each.info, each.function.cache_info()
            each.info = now
            if now.hits != before.hits:
                yield from (filler for filler in each.fillers if not holds(filler))
            if guard is not None and now != before:
                each.users.append(guard)
                each.fillers += [guard] * (now.misses != before.misses)
            has_evicted = now.maxsize and now.misses - each.first_miss > now.maxsize
            yield from each.users if has_evicted or now.currsize < before.currsize else ()

    def _watch(self, thing: object) -> list[object]:
        referents = gc.get_referents(thing)
        self._watched.append((thing, referents))
        self._objects.append(thing)
        self._referents += referents
        return referents

    def _is_authors(self, module: str) -> bool:
        return source.is_authors(module, self._modules)

    def _parts(self, thing: Any) -> Iterable[object]:
        kind = type(thing)
        if kind is FunctionType:
            own = vars(thing), thing.__defaults__, thing.__kwdefaults__, thing.__closure__
            return (*own, *self._globals(thing)) if self._is_authors(thing.__module__) else ()
        if kind is _CACHE:
            self._caches.append(_Cache(thing, thing.cache_info(), thing.cache_info().misses))
            return (thing.__wrapped__,)
        if issubclass(kind, type):
            return (vars(thing), *thing.__bases__) if self._is_authors(thing.__module__) else ()
        if issubclass(kind, ModuleType):
            if self._is_authors(thing.__name__):
                self._watch(vars(thing))
            return ()
        if kind in {bytearray, array, ContextVar} or kind.__name__ == "ndarray":
            self._hidden[id(thing)] = _hidden(thing)
            return (thing.get(None),) if kind is ContextVar else ()
        if issubclass(kind, threading.local):
            return (vars(thing),)
        if issubclass(kind, Held):
            return (kind,)
        if issubclass(kind, _MUTABLE) or self._is_authors(kind.__module__):
            attributes = vars(thing) if kind.__dictoffset__ else None  # Python makes it on demand
            return attributes, *self._watch(thing)
        is_wrapper = issubclass(kind, _WRAPPERS) or kind.__module__ in {"collections", "weakref"}
        return gc.get_referents(thing) if is_wrapper else ()

    def _globals(self, function: FunctionType) -> Iterator[object]:
        code, namespace = summary(function.__code__), function.__globals__
        if code.stored_globals:
            self._watch(namespace)
        imported = (sys.modules.get(each.module) for each in code.imports)
        for each in (*map(namespace.get, code.globals), *imported):
            yield each
            if isinstance(each, ModuleType) and self._is_authors(each.__name__):
                yield from map(vars(each).get, code.names)


def _hidden(thing: Any) -> object:
    if isinstance(thing, ContextVar):
        return id(thing.get(None))
    return bytes(thing) if isinstance(thing, bytearray) else thing.tobytes()


def _are_same(one: list[object], other: list[object]) -> bool:
    return len(one) == len(other) and all(map(operator.is_, one, other))
