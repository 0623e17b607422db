"""Stores a function's code as its source, and compiles it again on any version of Python."""

from __future__ import annotations
import __future__

import ast
import builtins
import marshal
import sys
import warnings
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from types import CellType, CodeType, FunctionType
from typing import Any, NamedTuple

from grail.contract.checks.copied_globals import LOADED_MARK
from grail.contract.reflection.instructions import iter_code_objects, summarize_bytecode
from grail.contract.reflection.missing_code import (
    CodeHeader,
    adopt_program_code,
    build_placeholder,
    find_missing_code,
    format_parameters,
)
from grail.contract.reflection.source_match import find_definition, get_first_line, parse_text
from grail.contract.reflection.source_text import (
    find_source,
    make_excerpt,
    register_text,
    restore_source,
    unwrap_code,
)

PYTHON_VERSION = sys.version_info[:2]


class StoredSource(NamedTuple):
    """The statement that defines a function, at its lines in its file or cell."""

    file: str
    text: str
    flags: int
    """The code's flags. In a notebook, `from __future__` also holds for later cells."""
    position: int = 0
    """Which of the lambdas on one line it is."""


class StoredCode(NamedTuple):
    """A function's code in a pickle. It has bytecode only if Python knows no source for it."""

    header: CodeHeader
    source: StoredSource | None = None
    bytecode: tuple[tuple[int, int], bytes] | None = None
    """The version of Python, and what its `marshal` has written."""


def store_code(function: FunctionType) -> StoredCode:
    """Return the stored form of a function's code, without what the SDK has rewritten in it."""
    if missing := find_missing_code(function.__code__):
        return StoredCode(missing.header)
    module_globals = function.__globals__
    code = unwrap_code(function.__code__)
    if code.co_filename.startswith("<"):  # such as a cell under `%%time`
        duplicate = FunctionType(code, module_globals, closure=function.__closure__)
        restore_source(duplicate, object)
        code = duplicate.__code__
    names = tuple(dict.fromkeys(summarize_bytecode(code).names))
    header = CodeHeader(
        code.co_qualname, code.co_firstlineno, format_parameters(code), code.co_freevars, names
    )
    if found := find_source(code, module_globals):
        header = header._replace(first_line=get_first_line(found.tree))
        if source := _extract_source(code, header, found.text, found.tree):
            return StoredCode(header, source)
    return StoredCode(header, bytecode=(PYTHON_VERSION, marshal.dumps(code)))


def _extract_source(
    code: CodeType, header: CodeHeader, text: str, tree: ast.stmt | ast.expr
) -> StoredSource | None:
    """Return None unless the excerpt gives the function again. marimo, for one, rewrites cells."""
    sources = []
    # Python compiles `math.isqrt(n)` differently if it sees the import, which a notebook does not.
    for has_imports in (False, True):
        excerpt = make_excerpt(text, frozenset([header.first_line]), has_imports=has_imports)
        source = StoredSource(code.co_filename, excerpt, code.co_flags)
        for index, candidate in enumerate(list_candidates(header, source)):
            node = find_definition(parse_text(excerpt), candidate)
            is_same_node = node is not None and node.col_offset == tree.col_offset
            if is_same_node and set(summarize_bytecode(candidate).globals) <= {
                *header.names,
                *vars(builtins),
            }:
                if candidate.co_code == code.co_code:
                    return source._replace(position=index)
                sources.append(source._replace(position=index))
    return sources[0] if sources else None


def list_candidates(header: CodeHeader, source: StoredSource) -> list[CodeType]:
    """Compile a source, and return the functions that fit a header. Only lambdas give several."""
    flags = source.flags & __future__.annotations.compiler_flag
    return [
        code
        for code in _compile_text(register_text(source.file, source.text), source.text, flags)
        if code.co_name == header.qualname.rpartition(".")[2]
        and (code.co_firstlineno, code.co_freevars) == (header.first_line, header.free_variables)
    ]


@lru_cache(256)
def _compile_text(file: str, text: str, flags: int) -> tuple[CodeType, ...]:
    # The text may have the syntax of a later Python. Its author has seen its warnings.
    with suppress(SyntaxError), warnings.catch_warnings(action="ignore"):
        flags |= ast.PyCF_ALLOW_TOP_LEVEL_AWAIT
        return tuple(iter_code_objects(compile(text, file, "exec", flags, dont_inherit=True)))
    return ()


def make_function(
    stored: StoredCode, namespace: dict[str, Any], cells: tuple[CellType, ...]
) -> FunctionType:
    """Create a loaded function. `fill_function` follows, since its variables may refer to it."""
    namespace["__builtins__"] = vars(builtins)
    return FunctionType(_restore_code(stored, namespace), namespace, None, None, cells)


def _restore_code(stored: StoredCode, namespace: dict[str, Any]) -> CodeType:
    header, source, bytecode = stored
    if source is not None and (candidates := list_candidates(header, source)[source.position :]):
        return candidates[0]
    if bytecode is not None and bytecode[0] == PYTHON_VERSION:
        code: CodeType = marshal.loads(bytecode[1])  # noqa: S302 -- a pickle is trusted
        return code
    return adopt_program_code(header, namespace) or build_placeholder(header)


def make_cell() -> CellType:
    """Create a closure's cell. `pickle` cannot name its class."""
    return CellType()


class FunctionState(NamedTuple):
    """All of a function but its code."""

    attributes: Mapping[str, object]
    globals: Mapping[str, object]
    closure: Mapping[str, object]
    submodules: object = ()
    """Loading these imports them, as `import os.path` would."""


def fill_function(function: FunctionType, state: FunctionState) -> None:
    """Give a function of `make_function` its attributes and variables."""
    function.__globals__.update(state.globals)
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        if name in state.closure:
            cell.cell_contents = state.closure[name]
    for name, value in state.attributes.items():
        setattr(function, name, value)
    setattr(function, LOADED_MARK, True)
