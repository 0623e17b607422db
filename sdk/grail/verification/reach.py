"""Analyzes code that the model does not run, where a simulation may differ from a circuit.

- A simulation runs prints, and a circuit skips them. So a print must change nothing.
- A simulation runs a copy of the class, but does not copy all that it uses, such as a `Flag`.
"""

from __future__ import annotations

import ast
import builtins
import sys
from collections.abc import Callable, Iterable, Iterator
from enum import Enum
from functools import cached_property, partial
from inspect import getmro
from types import FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any, cast

from grail.contract.app_class.call import Call
from grail.contract.datatypes.composites.runs import get_original_class
from grail.contract.execution.debug.printed_effects import MUTATING_FUNCTIONS
from grail.contract.execution.plain.app import PlainApp
from grail.contract.reflection import source
from grail.contract.reflection.instructions import iter_code_objects, summarize_bytecode
from grail.verification.containers import SymbolicDict
from grail.verification.loops import Bag, Lazy
from grail.verification.numbers import HEAP_TYPE, is_user_function
from grail.verification.paths import Unreadable
from grail.verification.values import Builtin

_CHANGES = MUTATING_FUNCTIONS | {name for name, member in vars(Call).items() if callable(member)}
_CHANGES |= {name for name in vars(set) if name.endswith("update")}
_READERS = frozenset(
    {"print", "breakpoint", "repr", "str", "format", "hex", "bin", "float", "dict", "isinstance"}
    | {"round", "range", "type", "super"}
)
"""Python's functions that change nothing, beside those that the model knows."""


def _is_user_class(kind: type) -> bool:
    module = kind.__module__
    file = getattr(sys.modules.get(module), "__file__", None) or ""
    return bool(kind.__flags__ & HEAP_TYPE) and not source.is_foreign(module, file)


def _iter_referents(value: Any) -> Iterator[Any]:
    """Yield the objects that a value refers to, except the members of a class or a module."""
    if isinstance(value, FunctionType):
        yield from (value.__defaults__, value.__kwdefaults__)
        if is_user_function(value):
            names = *summarize_bytecode(value.__code__).globals, *value.__code__.co_freevars
            for name in names:
                own = source.resolve_name(value, name)
                yield vars(builtins).get(name) if own is None else own
    elif isinstance(value, partial):
        yield from (value.func, value.args, value.keywords)
    elif isinstance(value, cached_property):
        yield value.func
    elif function := source.unwrap_function(value):
        yield from (function, value.__self__) if isinstance(value, MethodType) else (function,)
    elif isinstance(value, dict | SymbolicDict):
        yield from value.items()
    elif isinstance(value, list | tuple | set | frozenset):
        yield from value
    if isinstance(value, type):
        yield from value if issubclass(value, Enum) else ()
    elif _is_user_class(type(value)) or type(value) is SimpleNamespace:
        yield from (type(value), *source.get_instance_attributes(value).values())


def _iter_members(holder: Any, names: set[str]) -> Iterator[Any]:
    """Yield the members of these names, and the author's own operators."""
    if isinstance(holder, ModuleType):
        yield from (member for name, member in vars(holder).items() if name in names)
        return
    for base in filter(_is_user_class, getmro(holder)):
        is_replaced = get_original_class(holder) is not holder and base is not holder
        for name, member in vars(base).items():
            # Python 3.14 keeps a class's annotations in a function, which no operator calls.
            is_special = name.startswith("__") and name not in ("__annotate__", "__annotate_func__")
            is_operator = is_special and source.unwrap_function(member)
            is_used = name in names or (is_operator and is_user_function(is_operator))
            if is_used and not (is_replaced and name in vars(holder)):
                yield member


def _iter_reachable(roots: Iterable[Any], attributes: Iterable[str] = ()) -> Iterator[Any]:
    """Yield each value that code can get from the roots, by attributes that it names."""
    seen = dict[int, Any]()
    waiting = list(roots)
    names = set(attributes)
    while waiting:
        value = waiting.pop()
        if id(value) not in seen:
            seen[id(value)] = value
            yield value
            waiting += _iter_referents(value)
            if isinstance(value, FunctionType) and is_user_function(value):
                names.update(summarize_bytecode(value.__code__).names)
                waiting += (code.co_consts for code in iter_code_objects(value.__code__))
            elif type(value) is str:  # for `getattr`
                names.add(value)
        if not waiting:
            holders = (value for value in seen.values() if isinstance(value, type | ModuleType))
            for holder in holders:
                members = _iter_members(holder, names)
                waiting.extend(member for member in members if id(member) not in seen)


def list_app_classes(app: PlainApp) -> list[Any]:
    """Return the classes of an app's coins, records and enums."""
    forms = (getattr(form, "RECORD", getattr(form, "ENUM", None)) for form in app.layout.forms)
    return list(
        filter(None, (*app.layout.classes, *forms, *(field.of.record for field in app.maps)))
    )


def doubled(app: PlainApp) -> frozenset[type]:
    """Return the classes of which a simulation can meet both the copy and the original."""
    copy_of = cast(Any, app.types).copy_of
    reached = _iter_reachable(
        map(copy_of, list_app_classes(app)), {*app.methods, *source.APP_HOOKS}
    )
    return frozenset(
        value for value in reached if isinstance(value, type) and copy_of(value) is not value
    )


def _may_change(tree: ast.AST) -> bool:
    """Return whether code may change a value that it has not made."""
    nodes = list(ast.walk(tree))
    counters = {node.target for node in nodes if isinstance(node, ast.AugAssign)}
    constants = (
        node for node in nodes if isinstance(node, ast.Assign) and type(node.value) is ast.Constant
    )
    scalars = {*counters, *(target for node in constants for target in node.targets)}
    stored = (node for node in nodes if isinstance(node, ast.Name) and type(node.ctx) is ast.Store)
    may_be_lists = {node.id for node in stored if node not in scalars}
    may_be_lists |= {node.arg for node in nodes if isinstance(node, ast.arg)}
    may_be_lists |= {node.name for node in nodes if isinstance(node, ast.MatchAs) and node.name}
    for node in nodes:
        match node:
            case ast.Attribute(attr=name) if name in _CHANGES or name.startswith("__"):
                return True
            case ast.Attribute() | ast.Subscript() if type(node.ctx) is not ast.Load:
                return True
            case ast.AugAssign(ast.Name(name)) if name in may_be_lists:
                return True
            case ast.Nonlocal() | ast.Global() | ast.Import() | ast.ImportFrom():
                return True
    return False


def check_print(
    print_node: ast.AST, values: Iterable[Any], is_known: Callable[[Any], object]
) -> None:
    """Raise `Unreadable` unless a print, which has these values at hand, changes nothing."""

    def only_reads(value: Any) -> bool:
        if isinstance(value, Lazy | Bag | Builtin | Iterator):
            return value is sys.stdout or value is sys.stderr
        if isinstance(value, FunctionType) and is_user_function(value):
            tree = source.parse_function(value)
            return tree is not None and not _may_change(tree)
        if isinstance(value, type) and (_is_user_class(value) or issubclass(value, Exception)):
            return True
        if not callable(value) or isinstance(value, staticmethod | partial) or is_known(value):
            return True
        library = source.get_stdlib_module(value)
        return library == "math" or any(value is vars(builtins)[name] for name in _READERS)

    names = (node.attr for node in ast.walk(print_node) if isinstance(node, ast.Attribute))
    if _may_change(print_node) or not all(map(only_reads, _iter_reachable(values, names))):
        raise Unreadable("a print that may change something: compute its values in a line before")
