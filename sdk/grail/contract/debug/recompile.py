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
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.reflection.source_text import (
    compile_module,
    normalize_bytecode,
    parse_module,
    text_of,
)

Node = TypeVar("Node", bound=ast.AST)

_PLACEHOLDER = "\0the hook"


read_file_source = text_of


def build_hook_call(method: str, *arguments: ast.expr | int, anchor: ast.AST) -> ast.Call:
    """Build a call of a method of `recompile_function`'s `target`, located at `anchor`."""
    argument_nodes = [
        ast.Constant(argument) if isinstance(argument, int) else argument for argument in arguments
    ]
    function = ast.Attribute(ast.Constant(_PLACEHOLDER), method, ast.Load())
    return copy_locations(ast.Call(function, argument_nodes, []), anchor)


def is_hook_call(node: ast.AST) -> bool:
    """Return whether `build_hook_call` has made this node."""
    match node:
        case ast.Call(func=ast.Attribute(value=ast.Constant(value))):
            return value is _PLACEHOLDER
    return False


def copy_locations(node: Node, anchor: ast.AST) -> Node:
    """Give a new node, and the new nodes inside it, the source location of `anchor`."""
    return ast.fix_missing_locations(ast.copy_location(node, anchor))


def recompile_function(
    code: CodeType,
    text: str,
    transform: Callable[[ast.FunctionDef], object],
    target: object,
    *,
    as_imported: bool = True,
) -> CodeType | None:
    """Return a function's code after `transform`, or None if the file's `text` lacks its source.

    `target` becomes a constant of the new code, so the function needs no new global. With
    `as_imported`, an `assert` that pytest has rewritten is rewritten again.
    """
    try:
        with warnings.catch_warnings(action="ignore"):  # Python has warned of this text before
            module = parse_module(text, code)
            definitions = (n for n in ast.walk(module) if isinstance(n, ast.FunctionDef))
            candidates = [node for node in definitions if node.name == code.co_name]
            candidates.sort(key=lambda node: abs(_get_first_line(node) - code.co_firstlineno))
            node = next((n for n in candidates if _matches_bytecode(code, text, module, n)), None)
            if node is None:
                return None
            transform(node)
            new_code = _compile_function(
                node, _rewrite_asserts(module, code, text) if as_imported else module, code
            )
    except (SyntaxError, ValueError):
        return None
    if new_code is None or new_code.co_freevars != code.co_freevars:
        return None
    return bind_hook_target(new_code, target)


def _get_first_line(node: ast.FunctionDef) -> int:
    return min([node.lineno, *(decorator.lineno for decorator in node.decorator_list)])


def _matches_bytecode(code: CodeType, text: str, module: ast.Module, node: ast.FunctionDef) -> bool:
    expected_bytecode = normalize_bytecode(code)
    candidates = (
        _compile_function(*variant, code)
        for variant in _iter_compilation_variants(code, text, module, node)
    )
    return any(
        candidate is not None and normalize_bytecode(candidate) == expected_bytecode
        for candidate in candidates
    )


def _iter_compilation_variants(
    code: CodeType, text: str, module: ast.Module, node: ast.FunctionDef
) -> Iterator[tuple[ast.FunctionDef, ast.Module]]:
    """Yield the trees from which import, IPython and `%autoreload` compile a function."""
    yield (
        node,
        _rewrite_asserts(ast.parse(text), code, text) if is_rewritten_by_pytest(code) else module,
    )
    yield (
        node,
        ast.Module([statement for statement in module.body if node in ast.walk(statement)], []),
    )
    wrapper = ast.parse("class Reloaded: pass")
    wrapper.body[0].body = [node]  # type: ignore[attr-defined]  # a `ClassDef`
    reloaded_module: Any = ast.parse(ast.unparse(wrapper))
    yield reloaded_module.body[0].body[0], reloaded_module


def is_rewritten_by_pytest(code: CodeType) -> bool:
    """Return whether pytest has rewritten an `assert` of a function."""
    return "@pytest_ar" in summarize_bytecode(code).names


def _rewrite_asserts(module: ast.Module, code: CodeType, text: str) -> ast.Module:
    if is_rewritten_by_pytest(code) and (pytest := sys.modules.get("_pytest.assertion.rewrite")):
        pytest.rewrite_asserts(module, text.encode(), code.co_filename)
    return module


def _compile_function(
    node: ast.FunctionDef, module: ast.Module, original: CodeType
) -> CodeType | None:
    module_code = compile_module(module, original)
    name_and_line = node.name, _get_first_line(node)
    return next(
        (
            c
            for c in source.iter_code_objects(module_code)
            if (c.co_name, c.co_firstlineno) == name_and_line
        ),
        None,
    )


def bind_hook_target(code: CodeType, target: object) -> CodeType:
    """Return compiled code in which each hook call goes to this target."""

    def replace_placeholder(value: object) -> object:
        if isinstance(value, CodeType):
            return bind_hook_target(value, target)
        return target if isinstance(value, str) and value == _PLACEHOLDER else value

    return code.replace(co_consts=tuple(map(replace_placeholder, code.co_consts)))
