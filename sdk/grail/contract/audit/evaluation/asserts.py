"""Recognizes an invariant that is written with `assert`, and so holds if it returns None."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Callable
from functools import lru_cache
from types import CodeType

from grail.contract.reflection.instructions import can_return_value, has_assert, iter_code_objects
from grail.contract.reflection.source_match import is_rewritten_by_pytest
from grail.contract.reflection.source_text import find_source


def has_only_asserts(invariant: Callable[..., object]) -> bool:
    """Return whether an invariant has an `assert`, and no `return` with a value anywhere."""
    code = inspect.unwrap(invariant).__code__
    return _has_only_asserts(code, code.co_filename)


@lru_cache(256)
def _has_only_asserts(code: CodeType, _file: str) -> bool:
    # The source may be missing, and the bytecode lacks dead code and `assert True`. So read both.
    verified = find_source(code)
    nodes = list(ast.walk(verified.tree)) if verified else []
    results = [node.value for node in nodes if isinstance(node, ast.Return) and node.value]
    if any(ast.unparse(result) != "None" for result in results):
        return False
    functions = [each for each in iter_code_objects(code) if each.co_name.isidentifier()]
    if any(map(can_return_value, functions)):
        return False
    if is_rewritten_by_pytest(code) or has_assert(code):
        return True
    return any(isinstance(node, ast.Assert) for node in nodes)
