"""Summarises the copy of an app's class, to tell without the compiler that its rules are unchanged.

Like an app's id, the summary ignores invariants and prints, with the helpers and globals that only
they use, and comments, lines and the names of locals. Types and docstrings are in the `outline`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from enum import Enum
from functools import cached_property
from numbers import Number
from types import BuiltinFunctionType, FunctionType, ModuleType, SimpleNamespace
from typing import Any

from grail.contract import source
from grail.contract.debug import printing
from grail.contract.declarations.methods import is_invariant
from grail.contract.held import Held
from grail.contract.plain.constants import SCALARS, content, is_data, is_table
from grail.contract.plain.deep_copy import list_wrapped
from grail.contract.plain.frozen import Code, is_python_class, is_reserved, list_named
from grail.contract.reflection.instructions import normalize, summary


def fingerprint(roots: Sequence[object], code: Code, classes: Iterable[type]) -> list[object]:
    """Return a value to compare with `==`. The modules of the `classes` count as the author's."""
    return _Summary(code.texts, source.modules_of(classes)).describe_all(roots)


class _Summary:
    """Describes each value once. Values refer to each other by number, so cycles do no harm."""

    def __init__(self, texts: Mapping[str, str], modules: set[str | None]) -> None:
        self._texts = texts
        self._modules = modules
        self._numbers: dict[int, int] = {}
        self._values: list[object] = []

    def describe_all(self, roots: Sequence[object]) -> list[object]:
        self._values.append(roots)
        return [self._describe(value) for value in self._values]  # the list grows meanwhile

    def _refer(self, value: Any) -> object:
        if type(value) is tuple:
            return list(map(self._refer, value))
        is_number = isinstance(value, Number) and not isinstance(value, Enum)
        if is_number or type(value) in (*SCALARS, range):
            return value if type(value) is int else repr(value)  # as a string, a NaN equals itself
        if id(value) not in self._numbers:
            self._numbers[id(value)] = len(self._values)
            self._values.append(value)
        return "value", self._numbers[id(value)]

    def _is_authors(self, value: Any) -> bool:
        return source.is_authors(value.__module__, self._modules)

    def _describe(self, value: Any) -> object:
        if isinstance(value, FunctionType) and self._is_authors(value):
            return self._describe_function(value)
        # A subclass of `Held` is no copy: it is a child's class, which has its own fingerprint.
        is_class = isinstance(value, type) and is_python_class(value)
        if is_class and self._is_authors(value) and not issubclass(value, Held):
            return self._describe_class(value)
        if isinstance(value, type | FunctionType | BuiltinFunctionType | ModuleType):
            return getattr(value, "__module__", None), value.__name__
        if is_table(value) and is_data(value):
            return content(value)
        return self._refer((type(value), list_wrapped(value), *self._list_contents(value)))

    def _list_contents(self, value: Any) -> list[object]:
        contents: list[object] = []
        if isinstance(value, Enum):
            contents += value._name_, value._value_
        elif isinstance(value, Mapping):
            contents += value.items()
        elif isinstance(value, set | frozenset):
            contents += sorted(value, key=repr)
        elif isinstance(value, list | tuple) or is_table(value):
            contents += value
        if isinstance(value, SimpleNamespace) or self._is_authors(type(value)):
            for name, attribute in source.attributes(value).items():
                is_cache = isinstance(source.vars_of(type(value), name), cached_property)
                if not is_cache and not is_reserved(name):
                    contents.append((name, attribute))
        return contents

    def _describe_class(self, kind: type) -> object:
        members = [
            (name, member)
            for name, member in sorted(vars(kind).items())
            if _may_be_rule(name, member)
        ]
        if issubclass(kind, Enum):
            members += kind.__members__.items()
        return self._refer((kind.__bases__, *members))

    def _describe_function(self, function: FunctionType) -> object:
        text = self._texts.get(function.__code__.co_filename, "")
        code = printing.remove_looks(function.__code__, text)
        used = summary(code)
        variables = (source.value_of(function, name) for name in (*used.globals, *code.co_freevars))
        values = (each for value in variables for each in list_named(value, used.names))
        defaults = function.__defaults__, function.__kwdefaults__
        return normalize(code), self._refer((defaults, *values))


def _may_be_rule(name: str, member: object) -> bool:
    function = source.function_in(member)
    if function is None:
        return not is_reserved(name)
    is_for_display = name == "__repr__"
    return not (is_invariant(function) or is_for_display or function.__name__ == "__annotate__")
