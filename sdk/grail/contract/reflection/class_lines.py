"""Finds the line of a class and of its fields, also in a notebook, where `inspect` cannot."""

from __future__ import annotations

import ast
import linecache
import sys
import warnings
from contextlib import suppress
from weakref import WeakKeyDictionary

Line = tuple[str, int]

_defined: WeakKeyDictionary[type, Line] = WeakKeyDictionary()


def note_definition(cls: type) -> None:
    """Call this in `__init_subclass__`, while the `class` statement runs."""
    frame = sys._getframe(1)  # noqa: SLF001 -- inspect.stack() is slow
    while frame.f_back and frame.f_code.co_name in {"__init_subclass__", "__new__"}:
        frame = frame.f_back
    _defined[cls] = frame.f_code.co_filename, frame.f_lineno


def line_of(cls: type, member: str) -> Line | None:
    """Return the line at which a class itself declares a field or a method, if its source tells."""
    in_module = getattr(sys.modules.get(cls.__module__), "__file__", None) or ""
    file, line = _defined.get(cls, (in_module, 0))
    with suppress(SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):
        nodes = ast.walk(ast.parse("".join(linecache.getlines(file))))
        classes = (n for n in nodes if isinstance(n, ast.ClassDef) and n.name == cls.__name__)
        for node in min(classes, key=lambda each: abs(each.lineno - line)).body:
            match node:
                case (
                    ast.AnnAssign(ast.Name(name))
                    | ast.Assign([ast.Name(name)])
                    | ast.FunctionDef(name)
                ) if name == member:
                    return file, node.lineno
    return None
