"""Completes what IPython's `%autoreload` does to an app's class.

It gives an existing class the new code and the new values, but keeps old annotations. In an app
these are the fields and the types of parameters. So they are taken from the reloaded file.
"""

from __future__ import annotations

import ast
import inspect
import sys
import time
import tokenize
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from types import FunctionType
from weakref import WeakKeyDictionary

_definition_times: WeakKeyDictionary[type, float] = WeakKeyDictionary()


def record_definition_time(cls: type) -> None:
    """Record when a class was defined. Only later edits of its file can have made it stale."""
    _definition_times[cls] = time.time()


def update_annotations(cls: type) -> None:
    """Give a class and its methods the annotations of its file, if `%autoreload` has loaded it."""
    body = _parse_reloaded_class(cls)
    if body is None:
        return
    fields = [statement for statement in body if isinstance(statement, ast.AnnAssign)]
    cls.__annotations__ = _unparse_annotations(
        (ast.unparse(field.target), field.annotation) for field in fields
    )
    for node in body:
        if isinstance(node, ast.FunctionDef):
            method = inspect.unwrap(vars(cls).get(node.name))  # type: ignore[arg-type]
            parameters = (*node.args.posonlyargs, *node.args.args, *node.args.kwonlyargs)
            if isinstance(method, FunctionType):
                types = [(parameter.arg, parameter.annotation) for parameter in parameters]
                method.__annotations__ = _unparse_annotations([*types, ("return", node.returns)])


def _unparse_annotations(annotations: Iterable[tuple[str, ast.expr | None]]) -> dict[str, str]:
    """Return annotations as `from __future__ import annotations` keeps them, but never quoted."""
    texts = {}
    for name, node in annotations:
        if isinstance(node, ast.Constant):  # a quoted annotation
            texts[name] = str(node.value)
        elif node is not None:
            texts[name] = ast.unparse(node)
    return texts


def _parse_reloaded_class(cls: type) -> list[ast.stmt] | None:
    """Return the statements of a class, if its file was edited and reloaded since it was made."""
    with suppress(AttributeError, KeyError, OSError, SyntaxError, TypeError, ValueError):
        magics = sys.modules["IPython"].get_ipython().magics_manager.registry["AutoreloadMagics"]
        reloader = magics._reloader  # noqa: SLF001 -- IPython has no public way to ask
        file = Path(vars(sys.modules[cls.__module__])["__file__"])
        modified_at = file.stat().st_mtime
        is_loaded = reloader.modules_mtimes[cls.__module__] == modified_at
        if not is_loaded or str(file) in reloader.failed or modified_at <= _definition_times[cls]:
            return None
        with tokenize.open(file) as text:
            body = ast.parse(text.read()).body
        for name in cls.__qualname__.split("."):
            [body] = [n.body for n in body if isinstance(n, ast.ClassDef) and n.name == name]
        return body
    return None
