"""Compiles a function again from its source, with a changed syntax tree.

The file may have been edited since Python compiled the function. So the source counts only if it
compiles to the function's own bytecode.
"""

from __future__ import annotations

import ast
import warnings
from collections.abc import Callable
from types import CodeType

from grail.contract.reflection.instructions import iter_code_objects
from grail.contract.reflection.source_match import (
    compile_module,
    find_definition,
    get_first_line,
    is_rewritten_by_pytest,
    match_source,
    parse_around_line,
    rewrite_asserts,
)

_PLACEHOLDER = "\0the hook"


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


def copy_locations[Node: ast.AST](node: Node, anchor: ast.AST) -> Node:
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
    if (verified := match_source(code, text)) is None:
        return None
    try:
        with warnings.catch_warnings(action="ignore"):  # Python has warned of this text before
            # Compiling the whole file for each of its functions would take quadratic time.
            located = verified.relocated or code
            module = parse_around_line(text, located.co_firstlineno, code)
            node = find_definition(module, located)
            if not isinstance(node, ast.FunctionDef):
                return None
            transform(node)
            if as_imported and is_rewritten_by_pytest(code):
                rewrite_asserts(module, text, code.co_filename)
            new_code = _compile_function(node, module, code)
    except (SyntaxError, ValueError):
        return None
    if new_code is None or new_code.co_freevars != code.co_freevars:
        return None
    return bind_hook_target(new_code, target)


def _compile_function(
    node: ast.FunctionDef, module: ast.Module, original: CodeType
) -> CodeType | None:
    module_code = compile_module(module, original)
    name_and_line = node.name, get_first_line(node)
    return next(
        (
            c
            for c in iter_code_objects(module_code)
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
