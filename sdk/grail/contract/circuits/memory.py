"""Bounds what is kept of circuits, by the one setting `GRAIL_CACHE_MB`.

A circuit that is loaded for calls or proofs takes ten to thirty times the memory of its short form.
So the loaded forms that were used least recently are dropped, and made again when needed.
"""

from __future__ import annotations

import sys
import threading
import weakref
from collections import OrderedDict
from collections.abc import Callable, Hashable
from contextlib import suppress
from typing import Any, TypeVar

from grail.storage import settings

CACHE_MB = 800
"""The default of `GRAIL_CACHE_MB`."""

LOADED, COMPILED, PARSED = 3 / 4, 1 / 8, 1 / 8
"""The shares of loaded forms, of compiled classes, and of the descriptions that were read."""

EDITED = COMPILED / 4
"""The share of one class's earlier versions, which count as compiled classes too."""

DISK = 5
"""The cache on disk may be so many times as large."""

_ONE_CALL = 3
"""So many forms always stay: one call needs the circuit of the state, its own, and a prover."""

_LARGE = 4_000_000

_Form = TypeVar("_Form")

_lock = threading.RLock()
_used: OrderedDict[tuple[weakref.ref[Forms], Hashable], int] = OrderedDict()
"""The bytes of each loaded form. The last one was used last."""


def room(share: float) -> float:
    """Return the number of bytes in a share. Raises `InvalidInput` for a malformed setting."""
    return share * settings.number("GRAIL_CACHE_MB", CACHE_MB) * 10**6


def trim() -> None:
    """Return freed memory to the system. glibc keeps blocks of up to 32 MB, for each thread."""
    if sys.platform == "linux":
        with suppress(ImportError, OSError, AttributeError):  # another C library
            import ctypes

            ctypes.CDLL(None).malloc_trim(0)


class Forms:
    """The loaded forms of one circuit. They are freed with it, or when their room is needed."""

    def __init__(self) -> None:
        self._forms: dict[Hashable, Any] = {}

    def __contains__(self, key: Hashable) -> bool:
        return key in self._forms

    def __reduce__(self) -> tuple[type[Forms], tuple[()]]:
        return Forms, ()

    def get(self, key: Hashable, load: Callable[[], _Form], size: int) -> _Form:
        """Return a form of about `size` bytes. Calls `load` unless it is in memory."""
        entry = weakref.ref(self), key
        with _lock, suppress(KeyError):
            _used.move_to_end(entry)
            form: _Form = self._forms[key]
            return form
        self._make_room(size)
        form = load()
        if size > _LARGE:
            trim()
        with _lock:
            self._forms[key], _used[entry] = form, size
        return form

    def clear(self) -> None:
        """Free all forms."""
        with _lock:
            while self._forms:
                _used.pop((weakref.ref(self), self._forms.popitem()[0]), None)

    @staticmethod
    def _make_room(size: int) -> None:
        with _lock:
            for entry in [each for each in _used if each[0]() is None]:
                del _used[entry]
            excess = sum(_used.values()) + size - room(LOADED)
            while excess > 0 and len(_used) >= _ONE_CALL:
                (owner, key), freed = _used.popitem(last=False)
                excess -= freed
                if (forms := owner()) is not None:
                    del forms._forms[key]  # noqa: SLF001 -- the same class
