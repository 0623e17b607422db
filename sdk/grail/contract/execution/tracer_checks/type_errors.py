"""Decides whether a `TypeError` is due to a placeholder, or Python raises it for real values too.

The error does not have its operands, and its message is not enough: `re.match(pattern, name)` and
`re.match(pattern, amount)` fail alike in a trace. So the failed expression runs again on examples.
"""

from __future__ import annotations

import ast
import copy
import inspect
import re
from contextlib import suppress
from functools import lru_cache
from types import FrameType
from typing import Any

from grail.contract.datatypes.composites.containers import PackedList
from grail.contract.datatypes.list_fields import Cells
from grail.contract.datatypes.values import Condition, Number
from grail.contract.execution.tracer_checks.python_values import PLACEHOLDERS, list_examples
from grail.contract.reflection.source import iter_subclasses
from grail.contract.reflection.source_text import read_source_text

_NOT_A_CONTAINER = re.compile(r"has no len|not subscriptable|iterable|item assignment")
"""Python's errors for a value that is used as a container. No number or bool is one."""

_Operation = ast.Call | ast.BinOp | ast.UnaryOp | ast.Compare | ast.Subscript
_CONVERTER = "<to example>"


def is_due_to_placeholder(error: TypeError, frame: FrameType) -> bool:
    """Return whether real values may not cause the error that has just reached this frame."""
    named = _list_named_placeholders(error)
    is_container_error = _NOT_A_CONTAINER.search(str(error))
    if is_container_error and all(issubclass(kind, Number | Condition) for kind in named):
        return False
    node = _find_running_operation(frame)
    if node is None:
        return bool(named)
    converter = _ExampleConverter()
    expression = ast.Expression(converter.visit(copy.deepcopy(node)))
    namespace = {**frame.f_globals, **frame.f_locals, _CONVERTER: converter.convert}
    with suppress(Exception):  # such as a ValueError, which shows that the types were right
        try:
            code = compile(ast.fix_missing_locations(expression), "<operation>", "eval")
            eval(code, namespace)  # noqa: S307 -- the app's own
        except TypeError as error_with_examples:
            return bool(_list_named_placeholders(error_with_examples))
    return converter.has_converted or bool(named)


def _list_named_placeholders(error: TypeError) -> list[type]:
    message = str(error)
    return [
        kind
        for base in PLACEHOLDERS
        for kind in (base, *iter_subclasses(base))
        if re.search(rf"(?<!\w){re.escape(kind.__name__)}(?!\w)", message)
    ]


def _find_running_operation(frame: FrameType) -> ast.expr | None:
    """Return the expression that a frame is running, or None for a statement or without source."""
    position = inspect.getframeinfo(frame, context=0).positions
    if position is None or position.lineno is None or position.col_offset is None:
        return None
    operations = _index_operations(read_source_text(frame.f_code, frame.f_globals))
    # In a chain of method calls over several lines, an instruction starts later than its node.
    for node in reversed(operations.get((position.end_lineno, position.end_col_offset), [])):
        if (node.lineno, node.col_offset) <= (position.lineno, position.col_offset):
            return node
    return None


@lru_cache(maxsize=32)
def _index_operations(text: str) -> dict[object, list[ast.expr]]:
    """Return a file's operations by the line and column of their end, the outermost first."""
    operations: dict[object, list[ast.expr]] = {}
    with suppress(SyntaxError):
        for node in ast.walk(ast.parse(text)):
            if isinstance(node, _Operation):
                operations.setdefault((node.end_lineno, node.end_col_offset), []).append(node)
    return operations


class _ExampleConverter(ast.NodeTransformer):
    """Rewrites an expression, so that each placeholder that it reads becomes an example value."""

    has_converted = False

    def visit(self, node: ast.AST) -> Any:
        self.generic_visit(node)
        if isinstance(node, ast.Name | ast.Attribute | ast.Subscript | ast.Call):
            is_target = isinstance(getattr(node, "ctx", None), ast.Store)
            return node if is_target else ast.Call(ast.Name(_CONVERTER, ast.Load()), [node], [])
        return node

    def convert(self, value: Any) -> Any:
        self.has_converted |= isinstance(value, PLACEHOLDERS)
        if isinstance(value, Cells | PackedList) or type(value) is list:
            return [self.convert(item) for item in value]
        if type(value) is tuple:
            return tuple(map(self.convert, value))
        if type(value) is dict:
            return {key: self.convert(item) for key, item in value.items()}
        return next(iter(list_examples(value)), value)
