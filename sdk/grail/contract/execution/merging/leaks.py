"""Finds changes on one side of a branch that `states` cannot undo, and that would leak.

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

from grail.contract.app_class.utxo_classes import Held
from grail.contract.execution.merging.guards import Guard
from grail.contract.execution.merging.plan import CannotMerge
from grail.contract.execution.merging.states import Unmergeable
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode

_SCALARS = frozenset({int, bool, float, str, bytes, type(None)})
_MUTABLE_TYPES = list, dict, set, deque, CellType, SimpleNamespace
_WRAPPERS = (
    *(tuple, frozenset, MappingProxyType, MethodType, BuiltinMethodType, partial, partialmethod),
    *(property, cached_property, staticmethod, classmethod),
)
_CACHE_TYPE = type(cache(int))


class Cached(Unmergeable):
    """The value of a coin's `cached_property` that one side of a branch has read first.

    It holds only under that side's guard. Any operation on this object makes the branch fork.
    """

    def __init__(self, value: object, guard: Guard) -> None:
        super().__init__(guard.sites)
        self.__value = value
        self.__guard = guard

    def unwrap_value(self) -> tuple[Any, Guard]:
        """Return the value and its guard."""
        return self.__value, self.__guard

    def force_fork(self, *_: object, **__: object) -> NoReturn:
        """Raise `CannotMerge`."""
        raise CannotMerge(self.sites, "a cached_property that is first read in only one branch")

    __getattr__ = force_fork


def _add_operators() -> None:
    binary = "add sub mul floordiv mod divmod pow lshift rshift and or xor"
    other = "bool eq ne lt le gt ge neg pos abs invert index len iter getitem setitem call hash"
    for op_name in (*binary.split(), *(f"r{name}" for name in binary.split()), *other.split()):
        setattr(Cached, f"__{op_name}__", Cached.force_fork)


_add_operators()


@dataclass
class _WatchedCache:
    """A `functools.cache` with its last counts, and the guards that have used and filled it."""

    function: Any
    info: Any
    first_miss: int
    users: list[Guard] = field(default_factory=list)
    fillers: list[Guard] = field(default_factory=list)


class LeakDetector:
    """Watches the objects that the author's code can reach.

    An object has changed if it refers to other objects than before. The garbage collector lists
    those for any type, and so quickly that every side can be checked.
    """

    def __init__(self) -> None:
        self._seen: dict[int, object] = {}
        self._modules: set[str | None] = set()
        self._called_modules: set[str] = set()  # apart, since the rest of a library is not watched
        self._watched: list[tuple[object, list[object]]] = []
        self._objects: list[object] = []
        self._referents: list[object] = []
        self._caches: list[_WatchedCache] = []
        self._opaque_contents: dict[int, object] = {}
        """What buffers and context variables held last. The garbage collector does not see it."""

    def add(self, roots: Iterable[object], saved_ids: Container[int] = ()) -> None:
        """Watch all objects reachable from `roots`, except the variables in `saved_ids`."""
        pending = list(roots)
        while pending:
            obj = pending.pop()
            is_saved = type(obj) is CellType and id(obj) in saved_ids
            if type(obj) not in _SCALARS and id(obj) not in self._seen and not is_saved:
                self._seen[id(obj)] = obj
                pending += self._visit_object(obj)

    def add_classes(self, classes: Sequence[type]) -> None:
        """Watch the classes of an app's coins, even if they are installed."""
        self._modules |= source.find_defining_modules(classes)
        self.add(classes)

    def add_function_globals(self, function: FunctionType) -> None:
        """Watch the globals of a function that the app calls, even if it is installed."""
        if id(function.__code__) not in self._seen:
            self._seen[id(function.__code__)] = function.__code__
            self._called_modules.add(function.__module__)
            self.add(self._iter_used_globals(function))

    def poll_changed_objects(self) -> list[object]:
        """Return the objects that have changed since the last call."""
        old_contents = self._opaque_contents
        self._opaque_contents = {
            n: _read_opaque_contents(self._seen[n]) for n in self._opaque_contents
        }
        changed_objects = [
            self._seen[key]
            for key, contents in old_contents.items()
            if contents != self._opaque_contents[key]
        ]
        all_referents = gc.get_referents(*self._objects)
        if _are_items_identical(all_referents, self._referents):
            return changed_objects
        self._referents = all_referents
        for obj, old_referents in list(self._watched):
            referents = gc.get_referents(obj)
            if not _are_items_identical(referents, old_referents):
                changed_objects.append(obj)
                known_ids = set(map(id, old_referents))
                old_referents[:] = referents
                self.add(referent for referent in referents if id(referent) not in known_ids)
        return changed_objects

    def find_cache_leaks(
        self, guard: Guard | None, is_implied: Callable[[Guard], bool]
    ) -> Iterator[Guard]:
        """Yield each guard whose use of a `functools.cache` has now had an effect outside it."""
        for watched_cache in self._caches:
            old_info = watched_cache.info
            new_info = watched_cache.function.cache_info()
            watched_cache.info = new_info
            if new_info.hits != old_info.hits:
                yield from (filler for filler in watched_cache.fillers if not is_implied(filler))
            if guard is not None and new_info != old_info:
                watched_cache.users.append(guard)
                if new_info.misses != old_info.misses:
                    watched_cache.fillers.append(guard)
            miss_count = new_info.misses - watched_cache.first_miss
            has_evicted = new_info.maxsize and miss_count > new_info.maxsize
            if has_evicted or new_info.currsize < old_info.currsize:
                yield from watched_cache.users

    def _track_referents(self, obj: object) -> list[object]:
        referents = gc.get_referents(obj)
        self._watched.append((obj, referents))
        self._objects.append(obj)
        self._referents += referents
        return referents

    def _is_user_module(self, module: str) -> bool:
        return module in self._called_modules or source.is_user_module(module, self._modules)

    def _visit_object(self, obj: Any) -> Iterable[object]:
        kind = type(obj)
        if kind is FunctionType:
            function_state = vars(obj), obj.__defaults__, obj.__kwdefaults__, obj.__closure__
            if not self._is_user_module(obj.__module__):
                return ()
            return (*function_state, *self._iter_used_globals(obj))
        if kind is _CACHE_TYPE:
            self._caches.append(_WatchedCache(obj, obj.cache_info(), obj.cache_info().misses))
            return (obj.__wrapped__,)
        if issubclass(kind, type):
            return (vars(obj), *obj.__bases__) if self._is_user_module(obj.__module__) else ()
        if issubclass(kind, ModuleType):
            if self._is_user_module(obj.__name__):
                self._track_referents(vars(obj))
            return ()
        if kind in {bytearray, array, ContextVar} or kind.__name__ == "ndarray":
            self._opaque_contents[id(obj)] = _read_opaque_contents(obj)
            return (obj.get(None),) if kind is ContextVar else ()
        if issubclass(kind, threading.local):
            return (vars(obj),)
        if issubclass(kind, Held):
            return (kind,)
        if issubclass(kind, _MUTABLE_TYPES) or self._is_user_module(kind.__module__):
            attributes = vars(obj) if kind.__dictoffset__ else None  # Python makes it on demand
            return attributes, *self._track_referents(obj)
        is_wrapper = issubclass(kind, _WRAPPERS) or kind.__module__ in {"collections", "weakref"}
        return gc.get_referents(obj) if is_wrapper else ()

    def _iter_used_globals(self, function: FunctionType) -> Iterator[object]:
        code = summarize_bytecode(function.__code__)
        namespace = function.__globals__
        if code.stored_globals:
            self._track_referents(namespace)
        imported_modules = (sys.modules.get(import_.module) for import_ in code.imports)
        for value in (*map(namespace.get, code.globals), *imported_modules):
            yield value
            if isinstance(value, ModuleType) and self._is_user_module(value.__name__):
                yield from map(vars(value).get, code.names)


def _read_opaque_contents(obj: Any) -> object:
    if isinstance(obj, ContextVar):
        return id(obj.get(None))
    return bytes(obj) if isinstance(obj, bytearray) else obj.tobytes()


def _are_items_identical(left: list[object], right: list[object]) -> bool:
    return len(left) == len(right) and all(map(operator.is_, left, right))
