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
from grail.contract.language.known_values import to_python
from grail.contract.plain.constants import SCALARS, is_plain_data, is_table, make_comparable_copy
from grail.contract.plain.deep_copy import list_wrapped_values
from grail.contract.plain.frozen import Code, expand_module_attributes, is_python_class, is_reserved
from grail.contract.reflection.instructions import normalize, summarize_bytecode


def compute_fingerprint(
    roots: Sequence[object], code: Code, classes: Iterable[type]
) -> list[object]:
    """Return a value to compare with `==`. The modules of the `classes` count as the author's."""
    return _FingerprintBuilder(code.texts, source.find_defining_modules(classes)).describe_all(
        roots
    )


class _FingerprintBuilder:
    """Describes each value once. Values refer to each other by number, so cycles do no harm."""

    def __init__(self, texts: Mapping[str, str], modules: set[str | None]) -> None:
        self._texts = texts
        self._modules = modules
        self._numbers: dict[int, int] = {}
        self._values: list[object] = []

    def describe_all(self, roots: Sequence[object]) -> list[object]:
        self._values.append(roots)
        return [self._describe_value(value) for value in self._values]  # the list grows meanwhile

    def _make_reference(self, value: Any) -> object:
        if type(value) is tuple:
            return list(map(self._make_reference, value))
        if (known := to_python(value)) is not value:
            return type(value).__name__, known
        is_number = isinstance(value, Number) and not isinstance(value, Enum)
        if is_number or type(value) in (*SCALARS, range):
            return value if type(value) is int else repr(value)  # as a string, a NaN equals itself
        if id(value) not in self._numbers:
            self._numbers[id(value)] = len(self._values)
            self._values.append(value)
        return "value", self._numbers[id(value)]

    def _is_user_defined(self, value: Any) -> bool:
        return source.is_user_module(value.__module__, self._modules)

    def _describe_value(self, value: Any) -> object:
        if isinstance(value, FunctionType) and self._is_user_defined(value):
            return self._describe_function(value)
        # A subclass of `Held` is no copy: it is a child's class, which has its own fingerprint.
        is_class = isinstance(value, type) and is_python_class(value)
        if is_class and self._is_user_defined(value) and not issubclass(value, Held):
            return self._describe_class(value)
        if isinstance(value, type | FunctionType | BuiltinFunctionType | ModuleType):
            return getattr(value, "__module__", None), value.__name__
        if is_table(value) and is_plain_data(value):
            return make_comparable_copy(value)
        return self._make_reference(
            (type(value), list_wrapped_values(value), *self._list_contents(value))
        )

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
        if isinstance(value, SimpleNamespace) or self._is_user_defined(type(value)):
            for name, attribute in source.get_instance_attributes(value).items():
                is_cache = isinstance(
                    source.get_static_attribute(type(value), name), cached_property
                )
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
        return self._make_reference((kind.__bases__, *members))

    def _describe_function(self, function: FunctionType) -> object:
        text = self._texts.get(function.__code__.co_filename, "")
        code = printing.strip_debug_statements(function.__code__, text)
        code_summary = summarize_bytecode(code)
        variables = (
            source.resolve_name(function, name)
            for name in (*code_summary.globals, *code.co_freevars)
        )
        values = (
            referenced
            for value in variables
            for referenced in expand_module_attributes(value, code_summary.names)
        )
        defaults = function.__defaults__, function.__kwdefaults__
        return normalize(code), self._make_reference((defaults, *values))


def _may_be_rule(name: str, member: object) -> bool:
    function = source.unwrap_function(member)
    if function is None:
        return not is_reserved(name)
    is_for_display = name == "__repr__"
    return not (is_invariant(function) or is_for_display or function.__name__ == "__annotate__")
