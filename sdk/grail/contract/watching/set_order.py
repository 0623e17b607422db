"""Refuses an app whose rules or messages depend on the order of a set.

Python gives a set of texts another order in each process, and so the class would get another id.
Most uses of a set ignore its order. To tell them apart, the app is traced twice more, with its sets
sorted upwards and downwards. So the verdict is the same in every process. Where the order changes
only how a rule is written down, as in a sum, the app is compiled with its sets sorted upwards.
"""

from __future__ import annotations

import ast
import dataclasses
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from contextvars import ContextVar
from enum import Enum
from functools import lru_cache
from types import CodeType, FunctionType
from typing import Any

from grail.contract import source
from grail.contract.debug import printing
from grail.contract.debug.recompile import hook, recompiled, text_of_file
from grail.contract.held import Layout
from grail.contract.language.doubts import Doubt
from grail.contract.language.edition import Correction
from grail.contract.reflection import traced_code
from grail.contract.reflection.instructions import summary
from grail.contract.values import Id
from grail.errors import GrailError, InvalidInput
from grail.zk import location

Line = tuple[str, int]

_is_downwards: ContextVar[Callable[[Line], bool]] = ContextVar("is_downwards")
"""During a check, says in which direction a line of the app goes through a set."""

_MAKE_SETS = frozenset({"set", "frozenset", "keys"})
_MAY_BE_SETS = (ast.Name, ast.Attribute, ast.Subscript, ast.Call, ast.BinOp, ast.Set, ast.SetComp)


Outline = tuple[object, object]
"""What an app's methods do, and how their rules are written down."""

_SORT = "write sorted(..) around the set, or use a tuple"


def check(layout: Layout, outline: Callable[[], Outline]) -> list[Doubt]:
    """Raise `InvalidInput` with the line at which the order of a set changes the app.

    `outline` traces all methods. It is skipped if the app has no set. Returns a doubt for each
    function whose sets cannot be put in order.
    """
    reached = [*layout.code.reachable, *layout.code.sets]
    if not any(map(_has_set, reached)):
        return []
    codes = {each: each.__code__ for each in reached if isinstance(each, FunctionType)}
    codes |= printing.list_released_code(layout.code)
    sorting = {function: _sorting(code) for function, code in codes.items()}
    before = traced_code.of_layout.get(layout, {})
    traced_code.of_layout[layout] = sorting
    if not (_has_two_forms(outline) and Correction.SAME_EVERYWHERE.applies):
        traced_code.of_layout[layout] = before
    return [
        Doubt(
            (code.co_filename, code.co_firstlineno),
            f"{code.co_name} has no source, so nothing has checked that it does not depend on the "
            "order of a set, which differs from one process to the next",
            "define it in a file or a cell",
        )
        for function, code in codes.items()
        if sorting[function] is code and any(map(_has_set, (function, *_sets_of(function))))
    ]


def _sets_of(function: FunctionType) -> Iterator[object]:
    return (each for each in source.used_by(function) if isinstance(each, set | frozenset))


def _has_two_forms(outline: Callable[[], Outline]) -> bool:
    """Return whether the order changes how rules are written. Raises if it changes the rules."""
    lines: list[Line] = []

    def traced(downwards: Iterable[Line] | None) -> Outline:
        def is_downwards(line: Line) -> bool:
            if line not in lines:
                lines.append(line)
            return downwards is None or line in downwards

        token = _is_downwards.set(is_downwards)
        try:
            return outline()
        except GrailError as error:
            return type(error), None
        finally:
            _is_downwards.reset(token)

    rules, form = traced(())
    if not lines:
        return False
    other_rules, other_form = traced(None)
    if other_rules == rules:
        return other_form != form
    line = next((line for line in lines if traced([line])[0] != rules), lines[0])
    raise InvalidInput(
        f"{location.place(*line)}: this depends on the order of a set, which differs from one "
        "process to the next, so the app would have no fixed id",
        hint=_SORT,
    )


# ---------------------------------------------------------------------- which apps have sets


def _has_set(value: object) -> bool:
    if not isinstance(value, FunctionType):
        return _varies(value)
    code = summary(value.__code__)
    return (
        "BUILD_SET" in code.opnames
        or not _MAKE_SETS.isdisjoint(code.names)
        or any(isinstance(each, frozenset) and _varies(each) for each in code.constants)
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
    """Gives a set the order that the running check has chosen, or else sorts it upwards."""

    def __iter__(self) -> Iterator[Any]:
        items, is_downwards = [*_items(self)], _is_downwards.get(None)
        if len(items) > 1 and any(map(_varies, items)):
            items.sort(key=repr, reverse=bool(is_downwards and is_downwards(location.app_line())))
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
        """Return a set as one whose order the compiler chooses, and any other value as it is."""
        if type(value) not in (set, frozenset):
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


def _sorting(code: CodeType) -> CodeType:
    """Return a function's code with sets in order. Released versions needed its source for that."""
    found = _from_source(code, code.co_filename, text_of_file(code))
    if found is None and Correction.SAME_EVERYWHERE.applies:
        with suppress(Exception):  # the library may not know a new Python yet; `check` then warns
            from grail.contract.reflection.wrapped_values import wrapped

            found = wrapped(code, _Hooks.in_order)
    return code if found is None else found.replace(co_consts=(*found.co_consts, _Unsorted(code)))


@lru_cache(256)
def _from_source(code: CodeType, _file: str, text: str) -> CodeType | None:
    guard = printing.guard_of(code)

    def change(tree: ast.FunctionDef) -> None:
        if guard is not None:
            printing.Looks(tree, guard.effects).guard()
        sort_sets(tree)

    return recompiled(printing.original_of(code), text, change, _Hooks, as_imported=False)


@dataclasses.dataclass(frozen=True, eq=False)
class _Unsorted:
    """A constant of the code that `_sorting` makes."""

    code: CodeType


def unsorted(code: CodeType) -> CodeType:
    """Return a function's code as it was before its sets were put in order."""
    return next((each.code for each in code.co_consts if isinstance(each, _Unsorted)), code)


def sort_sets(tree: ast.FunctionDef) -> None:
    """Pass each value of a function that may be a set through the hook `in_order`."""
    tree.body = [*map(_Wrapping().visit, tree.body)]


in_order = _Hooks.in_order
