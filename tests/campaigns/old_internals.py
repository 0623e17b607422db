"""Edits a checkout of a release's tests, so that the public ones run although internals are gone.

A public test shares its file and its helpers with tests of internals, and one failed import would
stop them all. The edits keep line numbers. The product, pages and examples are never edited.
"""

from __future__ import annotations

import ast
import warnings
from collections.abc import Collection, Iterator
from functools import cache


class InternalIsGone(BaseException):
    """A test has used a stand-in. It is no `Exception`, so no test takes it for an expected error."""


class StandIn:
    """Takes the place of an internal that is gone. It can be stored, but not used."""

    def __init__(self, name: str) -> None:
        self._name = name

    def _fail(self, *_args: object, **_kwargs: object):
        raise InternalIsGone(self._name)

    __call__ = __eq__ = __bool__ = __str__ = __iter__ = __getitem__ = _fail
    __hash__ = object.__hash__

    def __repr__(self) -> str:
        return f"StandIn({self._name!r})"


@cache
def can_import(module: str, name: str) -> bool:
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        try:
            return hasattr(__import__(module, fromlist=[name]), name)
        except ImportError:
            return False


def is_gone_internal(module: str, name: str, offered: Collection[str]) -> bool:
    if any(form in offered for form in (f"{module}:{name}", f"{module}.{name}", f"grail:{name}")):
        return False
    if module in offered and not can_import(module, "__name__"):
        return False
    return module.startswith("grail") and name != "*" and not can_import(module, name)


def bind_stand_ins(statement: ast.ImportFrom, offered: Collection[str]) -> str | None:
    """The import as one line, with a stand-in for each internal that is gone. None if none is."""
    module = statement.module or ""
    gone = [each for each in statement.names if is_gone_internal(module, each.name, offered)]
    if not gone:
        return None
    parts = ["import old_internals"]
    for alias in statement.names:
        if alias in gone:
            stand_in = f"old_internals.StandIn('{module}:{alias.name}')"
            parts.append(f"{alias.asname or alias.name} = {stand_in}")
        else:
            parts.append(f"from {module} import {ast.unparse(alias)}")
    return "; ".join(parts)


def list_edits(
    source: str, offered: Collection[str], private_tests: Collection[str]
) -> Iterator[tuple[ast.stmt | ast.expr, str]]:
    """The nodes to replace, each with its new line."""
    for statement in ast.parse(source).body:
        if isinstance(statement, ast.ImportFrom):
            if line := bind_stand_ins(statement, offered):
                yield statement, line
        elif getattr(statement, "name", None) in private_tests:
            # `parametrize` computes its cases on import, often from internals.
            for decorator in statement.decorator_list:
                yield decorator, ""


def adapt_source(source: str, offered: Collection[str], private_tests: Collection[str] = ()) -> str:
    """A module's source with stand-ins, and without the decorators of tests that will not run."""
    lines = source.split("\n")
    for node, line in list_edits(source, offered, private_tests):
        padding = [""] * (node.end_lineno - node.lineno)
        lines[node.lineno - 1 : node.end_lineno] = [line, *padding]
    return "\n".join(lines)
