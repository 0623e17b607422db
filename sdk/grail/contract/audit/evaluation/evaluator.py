"""Makes the copies of an invariant and its helpers, in which `~` is "not" and numbers are `int`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property, lru_cache, partial
from inspect import CO_VARARGS, CO_VARKEYWORDS
from operator import attrgetter, inv, invert
from types import BuiltinFunctionType, CodeType, FunctionType, MethodType
from typing import Any

from grail.contract.audit.evaluation.operands import (
    LOOKUP_METHODS,
    CheckedMethod,
    CheckedTruthTest,
    OperandChecker,
)
from grail.contract.audit.map_views import LAZY_TYPES, unwrap_map
from grail.contract.audit.views import (
    ClassAttribute,
    MapAttribute,
    View,
    ViewMethod,
    find_descriptor,
    to_builtin_value,
)
from grail.contract.datatypes.values import Condition, Number, Signed, Wide, as_condition, where
from grail.contract.reflection import source
from grail.contract.reflection.bytecode_hooks import HookedOperation, HookSite, insert_hooks
from grail.contract.reflection.instructions import iter_code_objects
from grail.runtime.code_origin import (
    APP_CODE,
    Origin,
    find_origin,
    list_packages,
)

MAX_CLASSES = 16
"""Maximum number of classes that a site remembers. A view's class keeps a whole mutant alive."""

_CACHED_FUNCTION = type(lru_cache(int))
_CIRCUIT_TYPES = frozenset({Number, Wide, Signed, Condition})
_ADAPTED_TYPES = _CIRCUIT_TYPES | {FunctionType, MethodType, ViewMethod}
_ADAPTED_ARGUMENTS = LAZY_TYPES | {
    FunctionType,
    MethodType,
    BuiltinFunctionType,
    partial,
    _CACHED_FUNCTION,
}
_ORDINARY_CALLEES = frozenset({BuiltinFunctionType, CheckedMethod, type})


class InvariantEvaluator:
    """Adapts each of the author's functions when an invariant reaches it."""

    def __init__(self, app: type, checker: OperandChecker | None = None) -> None:
        """A `checker` sees the operands. It never changes a result."""
        modules = source.find_defining_modules([app])
        self._packages = list_packages(modules)
        self._checker = checker
        # Hashing code is slow, so the key is its `id`, which the value keeps in use.
        self._codes: dict[int, tuple[CodeType, CodeType]] = {}
        self._hooked: set[int] = set()
        self._copies: dict[object, Any] = {}

    def adapt(self, value: Any) -> Any:
        """Return a value as an invariant uses it."""
        kind = type(value)
        if kind not in _ADAPTED_TYPES:
            return value
        if kind is FunctionType:
            return self._adapt_function(value)
        if kind is MethodType:
            function = self.adapt(value.__func__)
            return value if function is value.__func__ else MethodType(function, value.__self__)
        if kind is ViewMethod:
            return value.with_function(self.adapt(value.function))
        return to_builtin_value(value)

    def _adapt_function(self, function: FunctionType) -> Any:
        if function is where:
            return _choose_value
        original, code = self._codes.get(id(function.__code__)) or self._adapt_code(function)
        if code is original:
            return function
        copy = self._copies.get(function)
        if copy is None or copy.__code__ is not code:  # `%autoreload` replaces a function's code
            copy = FunctionType(
                code, function.__globals__, function.__name__, None, function.__closure__
            )
            copy.__dict__ = function.__dict__
            self._copies[function] = copy
        copy.__defaults__ = function.__defaults__
        copy.__kwdefaults__ = function.__kwdefaults__
        return copy

    def _adapt_code(self, function: FunctionType) -> tuple[CodeType, CodeType]:
        original = code = function.__code__
        if self._is_by_author(function):
            code = insert_hooks(original, self._make_hook, observes=self._checker is not None)
            for inner in iter_code_objects(code):
                self._codes[id(inner)] = inner, inner
                self._hooked.add(id(inner))
        self._codes[id(original)] = original, code
        return original, code

    def _is_by_author(self, function: FunctionType) -> bool:
        module = str(function.__globals__.get("__name__"))
        file = function.__code__.co_filename
        return find_origin(module, file, self._packages) in (*APP_CODE, Origin.BUILT_IN)

    def _make_hook(self, site: HookSite) -> Callable[[Any], Any]:
        match site.operation:
            case HookedOperation.VALUE:
                return _adapt_value
            case HookedOperation.CALLEE if self._checker:
                watch = partial(self._checker.watch_quantifier, site, self._adapt_callee)
                return self._checker.track_hook(watch)
            case HookedOperation.CALLEE:
                return self._adapt_callee
            case HookedOperation.ARGUMENTS:
                return self._adapt_arguments
            case HookedOperation.ESCAPE:
                return _unwrap_operands
            case HookedOperation.INVERT:
                return _invert
            case HookedOperation.ATTRIBUTE:
                read = self._make_attribute_reader(site.attribute)
                if self._checker and site.attribute in LOOKUP_METHODS:
                    watch = partial(self._checker.watch_lookup_method, site, read)
                    return self._checker.track_hook(watch)
                return read
        assert self._checker is not None
        return self._checker.make_hook(site)

    def _adapt_arguments(self, operands: tuple[Any, ...]) -> Sequence[Any]:
        """Give a callee without hooks real maps, and the copies of the functions that it calls."""
        callee = operands[-1]
        arguments = operands[-2::-1]
        if _ADAPTED_ARGUMENTS.isdisjoint(map(type, arguments)) or self._accepts_proxies(callee):
            return arguments
        if callee is map or callee is filter:
            arguments = (*arguments[:-1], self._adapt_callee(arguments[-1]))
        elif not _is_container_method(callee) and not isinstance(callee, CheckedMethod):
            arguments = tuple(map(self.adapt, arguments))
        return [unwrap_map(argument) for argument in arguments]

    def _accepts_proxies(self, callee: Any) -> bool:
        if type(callee) is CheckedTruthTest:
            return True
        if type(callee) is MethodType:
            callee = callee.__func__
        if type(callee) is ViewMethod:
            callee = callee.function
        if type(callee) is not FunctionType:
            return callee is len or callee is bool or callee is isinstance
        code = callee.__code__
        return id(code) in self._hooked and not code.co_flags & (CO_VARARGS | CO_VARKEYWORDS)

    def _adapt_callee(self, callee: Any) -> Any:
        """Also look into objects that wrap a function. Only a call may lose their attributes."""
        kind = type(callee)
        if kind in _ORDINARY_CALLEES:
            if callee is invert or callee is inv:
                return _invert
            return self._get_attribute if callee is getattr else callee
        if kind is FunctionType:
            return self._adapt_function(callee)
        if kind is MethodType:  # a view's method is adapted when it is read
            return callee if type(callee.__func__) is ViewMethod else self.adapt(callee)
        if kind is partial:
            function = self._adapt_callee(self.adapt(callee.func))
            return partial(function, *callee.args, **callee.keywords)
        if kind is _CACHED_FUNCTION:
            return self._adapt_cached_function(callee)
        method = source.get_static_attribute(kind, "__call__")
        if isinstance(method, FunctionType) and not hasattr(kind, "__getitem__"):
            return MethodType(self.adapt(method), callee)
        return callee

    def _adapt_cached_function(self, cached: Any) -> Any:
        function = self.adapt(cached.__wrapped__)
        if function is cached.__wrapped__:
            return cached
        # The copy gets its own cache, so that the compiler never finds its results.
        if cached not in self._copies:
            self._copies[cached] = lru_cache(**cached.cache_parameters())(function)
        return self._copies[cached]

    def _get_attribute(self, owner: object, name: str, /, *default: object) -> Any:
        try:
            return self._make_attribute_reader(str(name))(owner)
        except AttributeError:
            if not default:
                raise
            return default[0]

    def _make_attribute_reader(self, name: str) -> Callable[[Any], Any]:
        # The audit reads millions of attributes, so each site decides once for each class.
        getters: dict[type, Callable[[Any], Any]] = {}

        def read_attribute(owner: Any) -> Any:
            getter = getters.get(type(owner))
            if getter is None:
                if len(getters) >= MAX_CLASSES:
                    getters.clear()
                getter = getters[type(owner)] = self._make_getter(owner, name)
            return getter(owner)

        return read_attribute

    def _make_getter(self, owner: object, name: str) -> Any:
        """Return the function that reads and adapts an attribute, for objects of one class."""
        member: Any = find_descriptor(owner, name) if isinstance(owner, View) else None
        member = member or source.get_static_attribute(type(owner), name)
        read: Any = attrgetter(name)
        if type(member) is MapAttribute:
            return member.read_lazily
        if type(member) is ViewMethod:
            return self.adapt(member).__get__
        if type(member) is FunctionType and not self._is_by_author(member):
            return read
        if type(member) is cached_property:
            adapted = cached_property(self.adapt(member.func))
            adapted.attrname = member.attrname
            read = adapted.__get__
        elif type(member) in (property, ClassAttribute):
            read = self.adapt(member.fget)
            if read is member.fget and type(member) is property:  # a field, or a part of `step`
                return read if isinstance(owner, View) else attrgetter(name)
            if not isinstance(owner, View) and hasattr(type(owner), "__getattr__"):
                read = partial(_read_with_fallback, read, name)

        def read_adapted(instance: object) -> Any:
            value = read(instance)
            return to_builtin_value(value) if type(value) in _CIRCUIT_TYPES else value

        return read_adapted


def _adapt_value(value: Any) -> Any:
    """A function keeps its identity until it is called, since it may be a key of a table."""
    return to_builtin_value(value) if type(value) in _CIRCUIT_TYPES else value


def _is_container_method(callee: Any) -> bool:
    """Return whether a callee only stores or searches for its arguments."""
    if type(callee) is not BuiltinFunctionType or callee.__name__ == "sort":
        return False
    return isinstance(callee.__self__, list | tuple | dict | set | frozenset)


def _read_with_fallback(read: Callable[[Any], Any], name: str, owner: Any) -> Any:
    try:
        return read(owner)
    except AttributeError:
        return owner.__getattr__(name)


def _unwrap_operands(operands: tuple[Any, ...]) -> Sequence[Any]:
    for operand in operands:
        if type(operand) in LAZY_TYPES:
            return [unwrap_map(each) for each in reversed(operands)]
    return operands[::-1]


def _invert(value: Any) -> Any:
    """Return `~value` as an action computes it. Python's `~True` is -2, which is true."""
    return not value if type(value) is bool else ~value


def _choose_value(condition: object, if_true: object, if_false: object) -> object:
    """Replace `grail.where`, which would take a hash or a `Bytes32` for a number."""
    return if_true if as_condition(condition) else if_false
