"""Finds writes that bypass a dataclass's `__setattr__`. A stored record would lose them."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dataclasses import is_dataclass
from types import FunctionType
from typing import TypeGuard

from grail.contract.app_class.layout import Layout
from grail.contract.language.doubts import Doubt
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.reflection.source_match import FunctionNode

_CONSTRUCTORS = frozenset({"__new__", "__init__", "__post_init__", "__setattr__"})
_BYPASSES = frozenset({"__setattr__", "__dict__"})
_DICT_WRITES = frozenset({"update", "__setitem__"})
_COPIES = frozenset({"copy", "deepcopy", "replace", "__new__"})

_PROBLEM = "a stored record may lose a write through `{}`"
_HINT = "assign the part; for a frozen record, store dataclasses.replace(record, ...)"


def check_methods(layout: Layout) -> None:
    """Raise `InvalidInput` for such a write that stands directly in a method or its helper."""
    for function in layout.code.named:
        code = function.__code__
        if _BYPASSES.isdisjoint(summarize_bytecode(code).names) or code.co_name in _CONSTRUCTORS:
            continue
        tree = source.parse_function(function)
        if tree and _list_dataclasses(layout):
            for node in filter(_bypasses_assignment, ast.walk(tree)):
                problem = _PROBLEM.format(ast.unparse(node))
                raise Doubt((code.co_filename, node.lineno), problem, _HINT).make_error()


def find_lost_writes(layout: Layout) -> Iterator[tuple[tuple[str, int], str]]:
    """Yield a line and a warning for each such write, also by an alias or in a record's method.

    These are no errors, because the object may not be a stored one.
    """
    records = _list_dataclasses(layout)
    if not records:
        return
    for function in layout.code.functions:
        code = function.__code__
        tree = source.parse_function(function)
        if tree is not None:
            for node in _find_writes(function, tree, records):
                problem = _PROBLEM.format(ast.unparse(node))
                yield (code.co_filename, node.lineno), f"{problem}. Hint: {_HINT}"
        elif "__setattr__" in summarize_bytecode(code).names and code.co_name not in _CONSTRUCTORS:
            problem = _PROBLEM.format("__setattr__")
            yield (code.co_filename, code.co_firstlineno), f"{problem}. Hint: {_HINT}"


def _list_dataclasses(layout: Layout) -> list[type]:
    return [
        stored_type.RECORD
        for stored_type in layout.forms
        if is_dataclass(getattr(stored_type, "RECORD", None))
    ]


def _bypasses_assignment(node: ast.AST) -> TypeGuard[ast.expr]:
    match node:
        case (
            ast.Attribute(attr="__setattr__")
            | ast.Attribute(ast.Attribute(attr="__dict__"), "update" | "__setitem__")
            | ast.Subscript(ast.Attribute(attr="__dict__"), ctx=ast.Store())
        ):
            return True
    return False


def _collect_assignments(tree: ast.AST) -> dict[str, ast.expr]:
    """Map each variable to an expression that is assigned to it."""
    assignments = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Assign):
            for target in node.targets:
                if isinstance(target, ast.Name):
                    assignments[target.id] = node.value
    return assignments


def _find_writes(
    function: FunctionType, tree: FunctionNode, records: list[type]
) -> Iterator[ast.expr]:
    """Yield the writes of one function, except those to an object that cannot be stored yet."""
    assignments = _collect_assignments(tree)
    unstored_names = {name for name, value in assignments.items() if _is_copy(value)}
    owner = function.__qualname__.rpartition(".")[0]
    is_record_method = any(
        base.__qualname__ == owner for record in records for base in record.__mro__
    )
    if function.__name__ in _CONSTRUCTORS or (owner and not is_record_method):
        unstored_names.add("self")

    def resolve_alias(node: ast.expr) -> ast.expr:
        return assignments.get(node.id, node) if isinstance(node, ast.Name) else node

    for node in ast.walk(tree):
        match node:
            case ast.Call(ast.Attribute(write_node, method)) if method in _DICT_WRITES:
                target = _find_dict_owner(resolve_alias(write_node))
            case ast.Subscript(write_node, ctx=ast.Store()) | ast.AugAssign(
                write_node, ast.BitOr()
            ):
                target = _find_dict_owner(resolve_alias(write_node))
            case ast.Call(write_node, [first_argument, *_]):
                target = _find_setattr_target(function, resolve_alias(write_node), first_argument)
            case _:
                continue
        if target is not None and ast.unparse(target) not in unstored_names:
            yield write_node


def _is_copy(node: ast.expr) -> bool:
    match node:
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name)):
            return name in _COPIES
    return False


def _find_dict_owner(node: ast.expr) -> ast.expr | None:
    match node:
        case ast.Attribute(owner, "__dict__") | ast.Call(ast.Name("vars"), [owner]):
            return owner
    return None


def _find_setattr_target(
    function: FunctionType, callee: ast.expr, first_argument: ast.expr
) -> ast.expr | None:
    match callee:
        case ast.Attribute(ast.Call(ast.Name("super")), "__setattr__"):
            return ast.Name("self")
        case ast.Attribute(ast.Name("self"), "__setattr__"):
            return None  # the same as an assignment
        case ast.Attribute(attr="__setattr__"):
            return first_argument
        case ast.Name(name) if source.resolve_name(function, name) is object.__setattr__:
            return first_argument
    return None
