"""Compiles a function again from its source, with a changed syntax tree.

The file may have been edited since Python compiled the function. So the source counts only if it
compiles to the function's own bytecode.
"""

from __future__ import annotations

import ast
import sys
import warnings
from collections.abc import Callable, Iterator
from types import CodeType
from typing import Any, TypeVar

from grail.contract import source
from grail.contract.reflection.instructions import summary
from grail.contract.reflection.source_text import bytecode, compiled, module_of, text_of

Node = TypeVar("Node", bound=ast.AST)

_PLACEHOLDER = "\0the hook"


text_of_file = text_of


def hook(method: str, *arguments: ast.expr | int, at: ast.AST) -> ast.Call:
    """Return a call of a method of the `target` that `recompiled` gets, at the place of a node."""
    given = [ast.Constant(each) if isinstance(each, int) else each for each in arguments]
    function = ast.Attribute(ast.Constant(_PLACEHOLDER), method, ast.Load())
    return placed(ast.Call(function, given, []), at)


def is_hook(node: ast.AST) -> bool:
    """Return whether `hook` has made this node."""
    match node:
        case ast.Call(func=ast.Attribute(value=ast.Constant(value))):
            return value is _PLACEHOLDER
    return False


def placed(node: Node, at: ast.AST) -> Node:
    """Give a new node, and the new nodes inside it, the place of another."""
    return ast.fix_missing_locations(ast.copy_location(node, at))


def recompiled(
    code: CodeType,
    text: str,
    change: Callable[[ast.FunctionDef], object],
    target: object,
    *,
    as_imported: bool = True,
) -> CodeType | None:
    """Return a function's code after `change`, or None if the file's `text` lacks its source.

    `target` becomes a constant of the new code, so the function needs no new global. With
    `as_imported`, an `assert` that pytest has rewritten is rewritten again.
    """
    try:
        with warnings.catch_warnings(action="ignore"):  # Python has warned of this text before
            module = module_of(text, code)
            named = (n for n in ast.walk(module) if isinstance(n, ast.FunctionDef))
            candidates = [node for node in named if node.name == code.co_name]
            candidates.sort(key=lambda node: abs(_first_line(node) - code.co_firstlineno))
            node = next((n for n in candidates if _is_source(code, text, module, n)), None)
            if node is None:
                return None
            change(node)
            new = _code_at(node, _rewritten(module, code, text) if as_imported else module, code)
    except (SyntaxError, ValueError):
        return None
    if new is None or new.co_freevars != code.co_freevars:
        return None
    return with_target(new, target)


def _first_line(node: ast.FunctionDef) -> int:
    return min([node.lineno, *(each.lineno for each in node.decorator_list)])


def _is_source(code: CodeType, text: str, module: ast.Module, node: ast.FunctionDef) -> bool:
    wanted = bytecode(code)
    made = (_code_at(*form, code) for form in _forms(code, text, module, node))
    return any(each is not None and bytecode(each) == wanted for each in made)


def _forms(
    code: CodeType, text: str, module: ast.Module, node: ast.FunctionDef
) -> Iterator[tuple[ast.FunctionDef, ast.Module]]:
    """Yield the forms in which a function gets compiled: by import, IPython and `%autoreload`."""
    yield node, _rewritten(ast.parse(text), code, text) if is_rewritten(code) else module
    yield node, ast.Module([each for each in module.body if node in ast.walk(each)], [])
    wrapper = ast.parse("class Reloaded: pass")
    wrapper.body[0].body = [node]  # type: ignore[attr-defined]  # a `ClassDef`
    alone: Any = ast.parse(ast.unparse(wrapper))
    yield alone.body[0].body[0], alone


def is_rewritten(code: CodeType) -> bool:
    """Return whether pytest has rewritten an `assert` of a function."""
    return "@pytest_ar" in summary(code).names


def _rewritten(module: ast.Module, code: CodeType, text: str) -> ast.Module:
    if is_rewritten(code) and (pytest := sys.modules.get("_pytest.assertion.rewrite")):
        pytest.rewrite_asserts(module, text.encode(), code.co_filename)
    return module


def _code_at(node: ast.FunctionDef, module: ast.Module, like: CodeType) -> CodeType | None:
    whole = compiled(module, like)
    place = node.name, _first_line(node)
    return next((c for c in source.codes(whole) if (c.co_name, c.co_firstlineno) == place), None)


def with_target(code: CodeType, target: object) -> CodeType:
    """Return compiled code in which each `hook` calls this target."""

    def constant(value: object) -> object:
        if isinstance(value, CodeType):
            return with_target(value, target)
        return target if isinstance(value, str) and value == _PLACEHOLDER else value

    return code.replace(co_consts=tuple(map(constant, code.co_consts)))
