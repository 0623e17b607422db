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

_defined: WeakKeyDictionary[type, float] = WeakKeyDictionary()


def note_definition(cls: type) -> None:
    """Record when a class was defined. Only later edits of its file can have made it stale."""
    _defined[cls] = time.time()


def update_annotations(cls: type) -> None:
    """Give a class and its methods the annotations of its file, if `%autoreload` has loaded it."""
    body = _reloaded_body(cls)
    if body is None:
        return
    fields = [each for each in body if isinstance(each, ast.AnnAssign)]
    cls.__annotations__ = _texts((ast.unparse(each.target), each.annotation) for each in fields)
    for node in body:
        if isinstance(node, ast.FunctionDef):
            method = inspect.unwrap(vars(cls).get(node.name))  # type: ignore[arg-type]
            given = (*node.args.posonlyargs, *node.args.args, *node.args.kwonlyargs)
            if isinstance(method, FunctionType):
                types = [(each.arg, each.annotation) for each in given]
                method.__annotations__ = _texts([*types, ("return", node.returns)])


def _texts(annotations: Iterable[tuple[str, ast.expr | None]]) -> dict[str, str]:
    """Return annotations as `from __future__ import annotations` keeps them, but never quoted."""
    return {
        name: str(node.value) if isinstance(node, ast.Constant) else ast.unparse(node)
        for name, node in annotations
        if node is not None
    }


def _reloaded_body(cls: type) -> list[ast.stmt] | None:
    """Return the statements of a class, if its file was edited and reloaded since it was made."""
    with suppress(AttributeError, KeyError, OSError, SyntaxError, TypeError, ValueError):
        magics = sys.modules["IPython"].get_ipython().magics_manager.registry["AutoreloadMagics"]
        reloader = magics._reloader  # noqa: SLF001 -- IPython has no public way to ask
        file = Path(vars(sys.modules[cls.__module__])["__file__"])
        edited = file.stat().st_mtime
        is_loaded = reloader.modules_mtimes[cls.__module__] == edited
        if not is_loaded or str(file) in reloader.failed or edited <= _defined[cls]:
            return None
        with tokenize.open(file) as text:
            body = ast.parse(text.read()).body
        for name in cls.__qualname__.split("."):
            [body] = [n.body for n in body if isinstance(n, ast.ClassDef) and n.name == name]
        return body
    return None
