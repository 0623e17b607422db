"""Finds the line of a class and of its fields, also in a notebook, where `inspect` cannot."""

from __future__ import annotations

import ast
import linecache
import sys
import warnings
from contextlib import suppress
from weakref import WeakKeyDictionary

SourceLine = tuple[str, int]

_definition_lines: WeakKeyDictionary[type, SourceLine] = WeakKeyDictionary()


def record_definition_line(cls: type) -> None:
    """Record the file and line of a `class` statement. Call this in `__init_subclass__`."""
    frame = sys._getframe(1)  # noqa: SLF001 -- inspect.stack() is slow
    while frame.f_back and frame.f_code.co_name in {"__init_subclass__", "__new__"}:
        frame = frame.f_back
    _definition_lines[cls] = frame.f_code.co_filename, frame.f_lineno


def find_member_line(cls: type, member: str) -> SourceLine | None:
    """Return the line at which a class itself declares a field or a method, if its source tells."""
    module_file = getattr(sys.modules.get(cls.__module__), "__file__", None) or ""
    file, line = _definition_lines.get(cls, (module_file, 0))
    with suppress(SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):
        nodes = ast.walk(ast.parse("".join(linecache.getlines(file))))
        classes = (n for n in nodes if isinstance(n, ast.ClassDef) and n.name == cls.__name__)
        for node in min(classes, key=lambda candidate: abs(candidate.lineno - line)).body:
            match node:
                case (
                    ast.AnnAssign(ast.Name(name))
                    | ast.Assign([ast.Name(name)])
                    | ast.FunctionDef(name)
                ) if name == member:
                    return file, node.lineno
    return None
