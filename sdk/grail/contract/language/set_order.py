"""Refuses an app whose rules or messages depend on the order of a set.

Python gives a set of texts another order in each process, and so the class would get another id.
Most uses of a set ignore its order. To tell them apart, the app is traced twice more, with its sets
sorted upwards and downwards. So the verdict is the same in every process.
"""

from __future__ import annotations

import ast
import dataclasses
import dis
import sys
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from enum import Enum
from functools import lru_cache
from types import CodeType, FunctionType, MethodType
from typing import Any

from grail.contract import source
from grail.contract.debug import printing
from grail.contract.debug.recompile import hook, recompiled, text_of_file
from grail.contract.held import Layout, is_invariant, maps_of
from grail.contract.values import Id
from grail.errors import GrailError, InvalidInput
from grail.zk import location

Line = tuple[str, int]

_is_downwards: ContextVar[Callable[[Line], bool]] = ContextVar("is_downwards")
"""During a check, says in which direction a line of the app goes through a set."""

_BUILD_SET = dis.opmap["BUILD_SET"]
_MAKE_SETS = frozenset({"set", "frozenset", "keys"})
_MAY_BE_SETS = (ast.Name, ast.Attribute, ast.Subscript, ast.Call, ast.BinOp, ast.Set, ast.SetComp)


def check(layout: Layout, outline: Callable[[], object]) -> None:
    """Raise `InvalidInput` with the line at which the order of a set changes the app.

    `outline` traces all methods, and returns what they do. It is skipped if the app has no set.
    """
    reached = [*_reached(layout)]
    if not any(map(_has_set, reached)):
        return
    codes = {each: each.__code__ for each in reached if isinstance(each, FunctionType)}
    try:
        for function, code in codes.items():
            function.__code__ = _sorting(code, code.co_filename, text_of_file(code))
        line = _line_that_matters(outline)
    finally:
        for function, code in codes.items():
            function.__code__ = code
    if line is not None:
        raise InvalidInput(
            f"{location.place(*line)}: this depends on the order of a set, which differs from one "
            "process to the next, so the app would have no fixed id",
            hint="write sorted(..) around the set, or use a tuple",
        )


def _line_that_matters(outline: Callable[[], object]) -> Line | None:
    lines: list[Line] = []

    def traced(downwards: Iterable[Line] | None) -> object:
        def is_downwards(line: Line) -> bool:
            if line not in lines:
                lines.append(line)
            return downwards is None or line in downwards

        token = _is_downwards.set(is_downwards)
        try:
            return outline()
        except GrailError as error:
            return type(error)
        finally:
            _is_downwards.reset(token)

    upwards = traced(())
    if not lines or traced(None) == upwards:
        return None
    return next((line for line in lines if traced([line]) != upwards), lines[0])


# ---------------------------------------------------------------------- which apps have sets


def _reached(layout: Layout) -> Iterator[object]:
    """Yield the app's own functions and the sets that it can reach, also through other objects."""
    named = {function for _, function in source.functions(layout.app)}
    waiting: list[Any] = [
        *named,
        *layout.classes,
        *(m.record for m in maps_of(layout.app).values()),
    ]
    seen: dict[int, object] = {}
    while waiting:
        each = waiting.pop()
        if id(each) in seen or type(each) in {int, str}:
            continue
        seen[id(each)] = each
        if isinstance(each, FunctionType):
            if each in named or (_is_own(each.__module__) and not is_invariant(each)):
                yield each
                waiting += [*source.used_by(each), each.__defaults__, each.__kwdefaults__]
        elif isinstance(each, staticmethod | classmethod | MethodType):
            waiting += [each.__func__, getattr(each, "__self__", None)]
        elif isinstance(each, property):
            waiting.append(each.fget)
        elif isinstance(each, set | frozenset):
            yield each
        elif isinstance(each, list | tuple | dict):
            waiting += [type(each), *(each.values() if isinstance(each, dict) else each)]
        elif isinstance(each, type):
            if each in layout.classes or _is_own(each.__module__):
                waiting += [*each.__bases__, *vars(each).values()]
        elif _is_own(type(each).__module__) or type(each).__name__ == "SimpleNamespace":
            waiting += [type(each), *getattr(each, "__dict__", {}).values()]


def _is_own(module: str | None) -> bool:
    name = module or ""
    file = getattr(sys.modules.get(name), "__file__", None) or ""
    is_installed = "site-packages" in file or name in sys.builtin_module_names
    return not is_installed and not source.is_foreign(name, file)


def _has_set(value: object) -> bool:
    if not isinstance(value, FunctionType):
        return _varies(value)
    return any(
        _BUILD_SET in code.co_code[::2]
        or _MAKE_SETS.intersection(code.co_names)
        or any(isinstance(each, frozenset) and _varies(each) for each in code.co_consts)
        for code in source.codes(value.__code__)
    )


def _varies(value: object) -> bool:
    """Return whether the hash of a value, or of an item of it, differs between processes."""
    if isinstance(value, set | frozenset):
        return any(map(_varies, _items(value)))
    if isinstance(value, tuple):
        return any(map(_varies, value))
    if isinstance(value, Id):
        return value.ref is not None and _varies(value.ref)
    if type(value).__hash__ is object.__hash__:
        return True
    if dataclasses.is_dataclass(value):
        return any(_varies(getattr(value, each.name)) for each in dataclasses.fields(value))
    return value is None or isinstance(value, str | bytes) or type(value).__hash__ is Enum.__hash__


# ---------------------------------------------------------------------- sets with a chosen order


def _items(items: Any) -> Iterator[Any]:
    return set.__iter__(items) if isinstance(items, set) else frozenset.__iter__(items)


class _InOrder:
    """Gives a set the order that the running check has chosen."""

    def __iter__(self) -> Iterator[Any]:
        items, is_downwards = [*_items(self)], _is_downwards.get(None)
        if is_downwards and len(items) > 1 and any(map(_varies, items)):
            items.sort(key=repr, reverse=is_downwards(location.app_line()))
        return iter(items)

    def __repr__(self) -> str:
        return repr([*self])


class _Set(_InOrder, set[Any]):
    def pop(self) -> Any:
        for first in self:
            self.remove(first)
            return first
        return super().pop()


class _Frozen(_InOrder, frozenset[Any]):
    pass


class _Hooks:
    """What the changed code of a function calls. Its prints stay guarded."""

    show, allowed = staticmethod(printing.Guard.show), staticmethod(printing.Guard.allowed)

    @staticmethod
    def in_order(value: Any) -> Any:
        if type(value) not in (set, frozenset) or not _is_downwards.get(None):
            return value
        return _Set(value) if isinstance(value, set) else _Frozen(value)


class _Wrapping(ast.NodeTransformer):
    """Passes each value that may be a set through `_Hooks.in_order`."""

    def visit(self, node: ast.AST) -> Any:
        if isinstance(node, ast.pattern):
            return node
        self.generic_visit(node)
        is_read = isinstance(getattr(node, "ctx", ast.Load()), ast.Load)
        return (
            hook("in_order", node, at=node) if isinstance(node, _MAY_BE_SETS) and is_read else node
        )


@lru_cache(256)
def _sorting(code: CodeType, _file: str, text: str) -> CodeType:
    """Return a function's code with sets in order, or unchanged if it has no source."""
    guard = printing.guard_of(code)

    def change(tree: ast.FunctionDef) -> None:
        if guard is not None:
            printing.Looks(tree, guard.effects).guard()
        tree.body = [*map(_Wrapping().visit, tree.body)]

    return recompiled(printing.original_of(code), text, change, _Hooks, as_imported=False) or code
