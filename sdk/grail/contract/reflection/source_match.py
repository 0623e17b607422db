"""Decides whether a text is the source of a function: it must compile to the function's bytecode.

Nothing here reads a file or runs the text.
"""

from __future__ import annotations
import __future__

import ast
import re
import sys
import textwrap
import warnings
from collections.abc import Iterator
from contextlib import suppress
from copy import copy, deepcopy
from functools import lru_cache
from types import CodeType
from typing import Any, NamedTuple

from grail.contract.reflection.instructions import (
    iter_code_objects,
    list_operations,
    summarize_bytecode,
)

FunctionNode = ast.FunctionDef | ast.Lambda

_PRIVATE_IN_MARIMO = re.compile(r"_cell_[A-Za-z0-9]+(_.*)")
_FUNCTION_NODES = ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda

_AUTORELOAD_CLASS = "__autoreload_class__"


class VerifiedSource(NamedTuple):
    """The verified source of a function."""

    text: str
    """The whole file or cell."""
    tree: FunctionNode
    """All callers share it: copy it before you change it."""
    relocated: CodeType | None
    """The function's code with the positions of this text, if the running code has others."""


def match_source(
    code: CodeType, text: str, qualname: str = "", hook: Any = None
) -> VerifiedSource | None:
    """Find a function in a text. Of equal functions, the one with this `qualname` is preferred.

    `hook` is the loader that has compiled the function, if that loader may change code.
    """
    # Code objects that differ only in their file or qualified name are equal as cache keys.
    return _match_source(code, code.co_filename, text, qualname or code.co_qualname, hook)


@lru_cache(2048)
def _match_source(
    code: CodeType, file: str, text: str, qualname: str, hook: Any
) -> VerifiedSource | None:
    with suppress(SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):
        is_pytest = is_rewritten_by_pytest(code)
        if "marimo" in sys.modules and not is_pytest:
            module = parse_module(text, code)
            compiled = compile_module(module, code)
        else:
            module = parse_text(text)
            compiled = _compile_text(text, file, _get_flags(code), hook, is_pytest=is_pytest)
        candidates = [each for each in iter_code_objects(compiled) if each.co_name == code.co_name]
        candidates.sort(
            key=lambda each: (
                each.co_qualname != qualname,
                abs(each.co_firstlineno - code.co_firstlineno),
                each != code,
            )
        )
        for candidate in candidates:
            if (tree := find_definition(module, candidate)) is None:
                continue
            if candidate == code or list_operations(candidate) == list_operations(code):
                return VerifiedSource(text, tree, None)
            if _has_same_behavior(candidate, code) or _is_autoreloaded(code, module, tree):
                return VerifiedSource(text, tree, candidate)
    return None


def is_module_source(code: CodeType, text: str) -> bool:
    """Return whether a text compiles to the code of a whole module."""
    with suppress(SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):
        compiled = _compile_text(text, code.co_filename, _get_flags(code), None, is_pytest=False)
        return compiled == code or _has_same_behavior(compiled, code)
    return False


@lru_cache(64)
def _compile_text(text: str, file: str, flags: int, hook: Any, *, is_pytest: bool) -> Any:
    if hook is not None:
        return hook.source_to_code(text.encode(), file)
    module = rewrite_asserts(ast.parse(text), text, file) if is_pytest else text
    return compile(module, file, "exec", flags, dont_inherit=True)


def _has_same_behavior(first: CodeType, second: CodeType) -> bool:
    return list_operations(first, positions=False) == list_operations(second, positions=False)


def _is_autoreloaded(code: CodeType, module: ast.Module, tree: FunctionNode) -> bool:
    """Return whether `%autoreload` compiles a function to this code.

    IPython 9 compiles only the edited statement, from `ast.unparse`. Python optimizes within lines,
    so other line breaks give other bytecode.
    """
    for statement in _iter_enclosing_statements(module.body, tree):
        text = ast.unparse(statement)
        if code.co_qualname.startswith(_AUTORELOAD_CLASS):
            text = f"class {_AUTORELOAD_CLASS}:\n{textwrap.indent(text, '    ')}"
        patch = ast.parse(text)
        twin = _list_functions(patch)[_list_functions(statement).index(tree)]
        for candidate in iter_code_objects(compile_module(patch, code)):
            if find_definition(patch, candidate) is twin and _has_same_behavior(candidate, code):
                return True
    return False


def _iter_enclosing_statements(body: list[ast.stmt], tree: FunctionNode) -> Iterator[ast.stmt]:
    for statement in body:
        if statement.lineno <= tree.lineno and tree in _list_functions(statement):
            yield statement
            if not isinstance(statement, ast.FunctionDef):
                yield from _iter_enclosing_statements(getattr(statement, "body", []), tree)


@lru_cache(64)
def _list_functions(root: ast.AST) -> list[Any]:
    return [node for node in ast.walk(root) if isinstance(node, _FUNCTION_NODES)]


def list_functions_at(module: ast.Module, line: int) -> list[FunctionNode]:
    """Return the functions that begin at a line, the outermost first."""
    nodes: list[ast.AST] = [module]
    for node in nodes:  # the list grows meanwhile
        nodes += (child for child in ast.iter_child_nodes(node) if _may_span(child, line))
    functions: list[Any] = [node for node in nodes if isinstance(node, _FUNCTION_NODES)]
    return [node for node in functions if get_first_line(node) == line]


def _may_span(node: ast.AST, line: int) -> bool:
    if not isinstance(node, ast.stmt):
        return True
    return get_first_line(node) <= line <= (node.end_lineno or line)


def find_definition(module: ast.Module, code: CodeType) -> FunctionNode | None:
    """Return the node of a function that was compiled from this module."""
    nodes = list_functions_at(module, code.co_firstlineno)
    nodes = [node for node in nodes if getattr(node, "name", "<lambda>") == code.co_name]
    if len(nodes) > 1:  # lambdas on one line
        nodes = [node for node in nodes if _has_instruction_in(code, node.body)]
    return nodes[-1] if nodes else None


def _has_instruction_in(code: CodeType, node: Any) -> bool:
    start = node.lineno, node.col_offset
    end = node.end_lineno, node.end_col_offset
    return any(
        start <= (line, column or 0) < end for line, _, column, _ in code.co_positions() if line
    )


def get_first_line(node: ast.stmt | ast.expr) -> int:
    """Return the line at which a node begins, with its decorators."""
    decorators: list[ast.expr] = getattr(node, "decorator_list", [])
    return decorators[0].lineno if decorators else node.lineno


@lru_cache(32)
def parse_text(text: str) -> ast.Module:
    """Return the tree of a file, which all callers share. It is empty for invalid Python."""
    try:
        with warnings.catch_warnings(action="ignore"):  # Python has warned of this text before
            return ast.parse(text)
    except (SyntaxError, ValueError):
        return ast.Module([], [])


def parse_module(text: str, code: CodeType) -> ast.Module:
    """Parse a function's file. In a notebook of marimo, the result is the cell as marimo runs it.

    Raises `SyntaxError` or `ValueError`.
    """
    module = ast.parse(text)
    if "marimo" not in sys.modules:
        return module
    for cell in module.body:
        if (
            isinstance(cell, ast.FunctionDef)
            and cell.lineno < code.co_firstlineno <= (cell.end_lineno or 0)
            and any(
                ast.unparse(decorator).startswith("app.cell") for decorator in cell.decorator_list
            )
        ):
            module = ast.Module([n for n in cell.body if not isinstance(n, ast.Return)], [])
    names = [n for c in iter_code_objects(code) for n in (c.co_name, *c.co_varnames)]
    names += summarize_bytecode(code).names
    renamed = {match[1]: match[0] for match in map(_PRIVATE_IN_MARIMO.fullmatch, names) if match}
    for node in ast.walk(module):
        if isinstance(node, ast.Name):
            node.id = renamed.get(node.id, node.id)
        elif isinstance(node, ast.FunctionDef):
            node.name = renamed.get(node.name, node.name)
    return module


def parse_around_line(text: str, line: int, code: CodeType) -> ast.Module:
    """As `parse_module`, but with only what decides the bytecode of the function at this line.

    That is the statements around the function, and the module's imports: Python calls an attribute
    of an imported name with other instructions. The caller may change the function's tree.
    """
    if "marimo" in sys.modules:
        return parse_module(text, code)
    module = parse_text(text)
    return ast.Module([*_list_imports(module), *_copy_statements_at(module.body, line)], [])


@lru_cache(32)
def _list_imports(module: ast.Module) -> list[ast.stmt]:
    """Return the imports of a module's own scope, also those in an `if` or a `try`."""
    nodes: list[ast.AST] = [*module.body]
    for node in nodes:  # the list grows meanwhile
        if not isinstance(node, (*_FUNCTION_NODES, ast.ClassDef, ast.expr)):
            nodes += ast.iter_child_nodes(node)
    return [node for node in nodes if isinstance(node, ast.Import | ast.ImportFrom)]


def _copy_statements_at(body: list[ast.stmt], line: int) -> list[ast.stmt]:
    """Copy the statements that span a line. A class keeps only the members that span it too."""
    copies: list[ast.stmt] = []
    for statement in body:
        if not _may_span(statement, line):
            continue
        if isinstance(statement, ast.ClassDef):
            class_copy = copy(statement)
            class_copy.body = _copy_statements_at(statement.body, line)
            copies.append(class_copy)
        else:
            copies.append(deepcopy(statement))
    return copies


def compile_module(module: ast.Module, like: CodeType) -> CodeType:
    """Compile a module with the file name and the flags of one of its functions."""
    code: CodeType = compile(module, like.co_filename, "exec", _get_flags(like), dont_inherit=True)
    return code


def _get_flags(code: CodeType) -> int:
    return code.co_flags & __future__.annotations.compiler_flag | ast.PyCF_ALLOW_TOP_LEVEL_AWAIT


def is_rewritten_by_pytest(code: CodeType) -> bool:
    """Return whether pytest has rewritten an `assert` of a function."""
    return "@pytest_ar" in summarize_bytecode(code).names


def rewrite_asserts(module: ast.Module, text: str, file: str) -> ast.Module:
    """Rewrite a module's asserts in place, as the running pytest does."""
    if pytest := sys.modules.get("_pytest.assertion.rewrite"):
        hooks = [each for each in sys.meta_path if isinstance(each, pytest.AssertionRewritingHook)]
        pytest.rewrite_asserts(module, text.encode(), file, hooks[0].config if hooks else None)
    return module
