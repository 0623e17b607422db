"""Tells whether a class was edited between the deploy of an app and the load of its pickle.

A pickle names a class, and has no copy of it. Bytecode is the best evidence, since it is what has
run. But each version of Python has its own, so between versions the syntax trees are compared.
"""

from __future__ import annotations

import ast
import hashlib
import sys
import warnings
from collections.abc import Iterable, Iterator
from types import FunctionType
from typing import NamedTuple

from grail.contract import source
from grail.contract.held import Pooled
from grail.contract.plain.frozen import Code, Constants

PYTHON = sys.version_info[:2]


class Rules(NamedTuple):
    """What it takes to make the same `PlainApp` in another process."""

    app: type[Pooled]
    constants: Constants
    code: bytes
    python: tuple[int, int] | None = None
    """The version that has compiled `code`. Pickles of 0.5.0 do not say."""
    syntax: bytes | None = None
    """Only pickles have it, and only if all functions have their source."""


def bytecode_digest(code: Code) -> bytes:
    """Identify the code of an app's functions, without the lines at which it stands."""
    codes = (part for each in code.functions for part in source.codes(each.__code__))
    return _digest(
        (c.co_code, c.co_names, [n for n in c.co_consts if isinstance(n, int | str | tuple)])
        for c in codes
    )


def syntax_digest(codes: Iterable[Code]) -> bytes | None:
    """Identify the same on every version of Python. Returns None if a function has no source."""
    trees = [
        source.tree_at(code.texts[each.__code__.co_filename], each.__code__.co_firstlineno - 1)
        for code in codes
        for each in code.functions
        if _is_portable(each)
    ]
    return None if None in trees else _digest([*_words(each)] for each in trees)


def _is_portable(function: FunctionType) -> bool:
    """Leave out what differs between versions, such as the wrapper of a dataclass's `__repr__`."""
    module, file = function.__globals__.get("__name__", ""), function.__code__.co_filename
    return not source.is_generated(function) and not source.is_foreign(module, file)


def _words(node: object) -> Iterator[object]:
    """Yield a syntax tree without its empty parts, of which later versions of Python have more."""
    if isinstance(node, ast.Constant):
        yield from [ascii(node.value)] if node.value != "" else []
    elif isinstance(node, ast.AST):
        yield type(node).__name__
        for name, part in ast.iter_fields(node):
            if words := [*_words(part)]:
                yield name, words
    elif isinstance(node, list):
        yield from (word for each in node for word in _words(each))
    elif node is not None:
        yield node


def _digest(parts: Iterable[object]) -> bytes:
    return hashlib.sha256("".join(sorted(map(repr, parts))).encode()).digest()


def warn_if_edited(then: Rules, now: Rules, *, has_looks: bool = False) -> None:
    """Warn of rules whose bytecode differs, unless the version of Python is the only cause.

    If the app `has_looks`, its bytecode also depends on which prints a release has guarded.
    """
    is_same_python = then.python == now.python
    may_differ = has_looks or not is_same_python
    if may_differ and then.syntax is not None and then.syntax == now.syntax:
        return
    is_certain = is_same_python or None not in (then.syntax, now.syntax)
    doubt = "" if is_certain else ", or pickled by another version of Python"
    said = f"{now.app.__name__} was edited after it was deployed{doubt}: its new methods run here"
    warnings.warn(said, stacklevel=3)
