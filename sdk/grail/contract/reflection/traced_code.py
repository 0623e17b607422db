"""Gives an app's functions other code while they are traced, so that a class has one id everywhere.

The other code has no `assert` that pytest has rewritten, or it goes through sets in a fixed order.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from types import CodeType, FunctionType
from weakref import WeakKeyDictionary

Codes = Mapping[FunctionType, CodeType]

of_layout: WeakKeyDictionary[object, Codes] = WeakKeyDictionary()
"""For the `Layout` of each compilation, the code that replaces that of its functions."""

_swapping = threading.RLock()


def installed(layout: object) -> AbstractContextManager[None]:
    """Run a block with the code that `of_layout` has for this app."""
    return swapped(of_layout.get(layout, {}))


@contextmanager
def swapped(codes: Codes) -> Iterator[None]:
    """Run a block in which these functions have this code."""
    if not codes:
        yield
        return
    with _swapping:
        own = {function: function.__code__ for function in codes}
        try:
            for function, code in codes.items():
                function.__code__ = code
            yield
        finally:
            for function, code in own.items():
                function.__code__ = code


@contextmanager
def replace_attribute(owner: type, name: str, replacement: object) -> Iterator[None]:
    """Run a block in which a class has another attribute."""
    with _swapping:
        original = vars(owner)[name]
        setattr(owner, name, replacement)
        try:
            yield
        finally:
            setattr(owner, name, original)
