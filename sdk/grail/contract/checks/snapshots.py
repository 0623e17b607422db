"""Comparable copies of a class's members, which `%autoreload` changes in place."""

from __future__ import annotations

import inspect
from functools import lru_cache
from types import CodeType, FunctionType

from grail.contract.datatypes.declarations.methods import is_action, is_invariant
from grail.contract.execution.plain.constants import is_plain_data, make_comparable_copy
from grail.contract.reflection import source
from grail.contract.reflection.instructions import normalize
from grail.contract.reflection.source_text import unwrap_code


def snapshot_members(cls: type) -> dict[str, object]:
    """Return a class's own methods, plain values and the names of its inner classes."""
    members: dict[str, object] = {}
    for name, value in vars(cls).items():
        function = source.unwrap_function(value)
        if function and name != "__annotate_func__":  # of Python 3.14
            members[name] = _snapshot_method(function)
        elif isinstance(value, type):
            members[name] = value.__name__
        elif not name.startswith("__") and (isinstance(value, int | str) or is_plain_data(value)):
            members[name] = make_comparable_copy(value)
    return members


def _snapshot_method(method: FunctionType) -> object:
    inner = source.unwrap_function(inspect.unwrap(method)) or method
    defaults = *(inner.__defaults__ or ()), *(inner.__kwdefaults__ or {}).values()
    parts = method, inner, *filter(is_plain_data, defaults)
    return list(map(snapshot_value, parts)), method.__doc__, is_action(method), is_invariant(method)


def snapshot_value(value: object) -> object:
    """Return what a function or a code object does, or a copy of plain data."""
    code = getattr(value, "__code__", value)
    return _snapshot_code(code) if isinstance(code, CodeType) else make_comparable_copy(value)


@lru_cache(1024)
def _snapshot_code(code: CodeType) -> object:
    """Leave out the lines, which an edit further up in the file moves."""
    return code.co_name, normalize(unwrap_code(code))
