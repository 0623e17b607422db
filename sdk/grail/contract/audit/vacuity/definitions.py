"""Finds invariants that never run, because of where they are defined."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from functools import lru_cache
from types import FunctionType

from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import MainUtxo, get_class_attributes
from grail.contract.audit.vacuity.names import find_reachable_values
from grail.contract.checks.ignored_code import find_lost_decorators
from grail.contract.datatypes.declarations.methods import is_invariant
from grail.contract.language.doubts import Doubt
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.reflection.source_match import get_first_line, parse_text
from grail.contract.reflection.source_text import read_source_text


def find_ignored_invariants(layout: Layout) -> Iterator[Doubt]:
    """Yield a warning for each `@invariant` that is not among the app's invariants."""
    yield from find_lost_decorators(layout.code, ["invariant"])
    yield from find_misplaced_invariants(layout)


def find_misplaced_invariants(layout: Layout) -> Iterator[Doubt]:
    """Yield a warning for each invariant in another class, or with the name of another one."""
    app = layout.app
    yield from _find_in_other_classes(layout)
    yield from _find_hidden_by_siblings(app)
    for base in app.__mro__:
        for member in vars(base).values():
            if isinstance(member, FunctionType) and source.is_outside_sdk(member):
                yield from _find_redefined(member)


def _find_called_names(app: type, invariants: object) -> set[str]:
    values = find_reachable_values(app, invariants)
    functions = [value for value in values if isinstance(value, FunctionType)]
    return {name for function in functions for name in summarize_bytecode(function.__code__).names}


def _find_in_other_classes(layout: Layout) -> Iterator[Doubt]:
    """Find the invariants of coins, orders and records that no invariant of the app calls."""
    app = layout.app
    members = list(get_class_attributes(app).values())
    called = _find_called_names(app, list(filter(is_invariant, members)))
    records = [getattr(form, "RECORD", None) for form in layout.forms]
    for owner in (*members, *records):
        if not isinstance(owner, type) or issubclass(owner, MainUtxo):
            continue
        for name, member in inspect.getmembers_static(owner):
            function = source.unwrap_function(member)
            if is_invariant(function) and name not in called:
                yield Doubt(
                    source.locate_function(function),
                    f"{owner.__name__}.{name} is not checked: only an app's class has invariants",
                    f"move it into {app.__name__}; step.coins(...) returns the coins of a class",
                )


def _find_hidden_by_siblings(app: type[MainUtxo]) -> Iterator[Doubt]:
    """Find invariants of one name in unrelated bases. A subclass overrides on purpose."""
    for name, member in get_class_attributes(app).items():
        first, *later = [base for base in app.__mro__ if name in vars(base)]
        for base in later:
            hidden = source.unwrap_function(vars(base)[name])
            if not is_invariant(hidden) or not is_invariant(member) or hidden is member:
                continue
            if base not in first.__mro__ and name not in _find_called_names(app, member):
                yield Doubt(
                    source.locate_function(hidden),
                    f"{base.__name__}.{name} is not checked: {first.__name__}.{name} hides it",
                    "rename one of them",
                )


def _find_redefined(method: FunctionType) -> Iterator[Doubt]:
    """Find the invariants that this method has replaced in the body of its own class."""
    function = inspect.unwrap(method)
    if not isinstance(function, FunctionType):
        return
    file, line = source.locate_function(function)
    text = read_source_text(function.__code__, function.__globals__)
    for earlier in _index_redefinitions(text).get(line, ()):
        marks = [ast.unparse(decorator) for decorator in earlier.decorator_list]
        has_mark = any(mark.rpartition(".")[2] == "invariant" for mark in marks)
        if has_mark or (marks and is_invariant(method)):  # the decorator may have an alias
            yield Doubt(
                (file, get_first_line(earlier)),
                f"{earlier.name} is not checked: line {line} defines this name again",
                "rename one of them",
            )


@lru_cache(8)
def _index_redefinitions(text: str) -> dict[int, list[ast.FunctionDef]]:
    """Return the earlier methods of the same name and class, by the first line of a method."""
    index = {}
    for node in ast.walk(parse_text(text)):
        if isinstance(node, ast.ClassDef):
            methods = [each for each in node.body if isinstance(each, ast.FunctionDef)]
            for position, method in enumerate(methods):
                earlier = [each for each in methods[:position] if each.name == method.name]
                index[get_first_line(method)] = earlier
    return index
