"""Recognizes an invariant that is written with `assert`, and so holds if it returns None."""

from __future__ import annotations

import ast
import dis
import inspect
from collections.abc import Callable
from functools import lru_cache
from itertools import pairwise
from types import CodeType

from grail.contract import source
from grail.contract.debug.recompile import is_rewritten_by_pytest
from grail.contract.reflection.source_text import text_of


def has_only_asserts(invariant: Callable[..., object]) -> bool:
    """Return whether an invariant has an `assert`, and no `return` with a value anywhere."""
    code = inspect.unwrap(invariant).__code__
    return _has_only_asserts(code, code.co_filename)


@lru_cache(256)
def _has_only_asserts(code: CodeType, _file: str) -> bool:
    # The source may be missing, and the bytecode lacks dead code and `assert True`. So read both.
    tree = source.parse_function_at(text_of(code), code.co_firstlineno - 1)
    nodes = list(ast.walk(tree)) if tree and getattr(tree, "name", "") == code.co_name else []
    results = [node.value for node in nodes if isinstance(node, ast.Return) and node.value]
    if any(ast.unparse(result) != "None" for result in results):
        return False
    functions = [each for each in source.iter_code_objects(code) if each.co_name.isidentifier()]
    if any(map(_returns_value, functions)):
        return False
    return _has_assert(code) or any(isinstance(node, ast.Assert) for node in nodes)


def _has_assert(code: CodeType) -> bool:
    return is_rewritten_by_pytest(code) or any(
        step.opname == "LOAD_ASSERTION_ERROR"
        or (step.opname, step.argrepr) == ("LOAD_COMMON_CONSTANT", "AssertionError")
        for step in dis.get_instructions(code)
    )


def _returns_value(code: CodeType) -> bool:
    for previous, step in pairwise(dis.get_instructions(code)):
        if step.opname == "RETURN_CONST" and step.argval is not None:
            return True
        follows_none = previous.opname == "LOAD_CONST" and previous.argval is None
        if step.opname == "RETURN_VALUE" and (step.is_jump_target or not follows_none):
            return True
    return False
