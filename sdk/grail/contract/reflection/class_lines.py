"""Finds the line of a class and of its fields, also in a notebook, where `inspect` cannot."""

from __future__ import annotations

import ast
import sys

from grail.contract.reflection.module_runs import get_definition
from grail.contract.reflection.source_match import get_first_line, parse_text
from grail.contract.reflection.source_text import read_running_text

SourceLine = tuple[str, int]


def find_class_line(cls: type) -> int:
    """Return the first line of a class, or 1 without source."""
    _, definition = _find_class(cls)
    return get_first_line(definition) if definition else 1


def find_member_line(cls: type, member: str) -> SourceLine | None:
    """Return the line at which a class itself declares a field or a method, if its source tells."""
    file, definition = _find_class(cls)
    for node in definition.body if definition else ():
        match node:
            case (
                ast.AnnAssign(ast.Name(name)) | ast.Assign([ast.Name(name)]) | ast.FunctionDef(name)
            ) if name == member:
                return file, node.lineno
    return None


def _find_class(cls: type) -> tuple[str, ast.ClassDef | None]:
    run, line = get_definition(cls) or (None, 0)
    file = run.file if run else getattr(sys.modules.get(cls.__module__), "__file__", None) or ""
    nodes = ast.walk(parse_text(read_running_text(file)))
    classes = (n for n in nodes if isinstance(n, ast.ClassDef) and n.name == cls.__name__)
    return file, min(classes, key=lambda candidate: abs(candidate.lineno - line), default=None)
