"""Gives an app's functions other code while they are traced, so that a class has one id everywhere.

The other code has no `assert` that pytest has rewritten, or it goes through sets in a fixed order.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from types import CodeType, FunctionType
from weakref import WeakKeyDictionary

CodeReplacements = Mapping[FunctionType, CodeType]

replacements_by_layout: WeakKeyDictionary[object, CodeReplacements] = WeakKeyDictionary()
"""For the `Layout` of each compilation, the code that replaces that of its functions."""

_swap_lock = threading.RLock()


def use_replacement_code(layout: object) -> AbstractContextManager[None]:
    """Run a block with the code that `replacements_by_layout` has for this app."""
    return swap_function_code(replacements_by_layout.get(layout, {}))


@contextmanager
def swap_function_code(codes: CodeReplacements) -> Iterator[None]:
    """Run a block in which these functions have this code."""
    if not codes:
        yield
        return
    with _swap_lock:
        originals = {function: function.__code__ for function in codes}
        try:
            for function, code in codes.items():
                function.__code__ = code
            yield
        finally:
            for function, code in originals.items():
                function.__code__ = code


@contextmanager
def replace_attribute(owner: type, name: str, replacement: object) -> Iterator[None]:
    """Run a block in which a class has another attribute, or one more."""
    with _swap_lock:
        originals = dict(vars(owner))
        setattr(owner, name, replacement)
        try:
            yield
        finally:
            if name in originals:
                setattr(owner, name, originals[name])
            else:
                delattr(owner, name)
