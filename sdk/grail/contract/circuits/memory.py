"""Limits the size of the caches of circuits, by the one setting `GRAIL_CACHE_MB`.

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
from typing import Any

from grail.storage import settings

CACHE_MB = 800
"""The default of `GRAIL_CACHE_MB`."""

LOADED_SHARE, COMPILED_SHARE, PARSED_SHARE = 3 / 4, 1 / 8, 1 / 8
"""The shares of loaded forms, of compiled classes, and of the descriptions that were read."""

OLD_VERSIONS_SHARE = COMPILED_SHARE / 4
"""The share of one class's earlier versions, which count as compiled classes too."""

DISK_FACTOR = 5
"""The cache on disk may be so many times as large."""

_MIN_LOADED = 3
"""So many forms always stay: one call needs the circuit of the state, its own, and a prover."""

_TRIM_THRESHOLD = 4_000_000


_lock = threading.RLock()
_lru_sizes: OrderedDict[tuple[weakref.ref[Forms], Hashable], int] = OrderedDict()
"""The bytes of each loaded form. The last one was used last."""


def get_quota_bytes(share: float) -> float:
    """Return the number of bytes in a share. Raises `InvalidInput` for a malformed setting."""
    return share * settings.read_env_number("GRAIL_CACHE_MB", CACHE_MB) * 10**6


def release_free_memory() -> None:
    """Return freed memory to the system. glibc keeps blocks of up to 32 MB, for each thread."""
    if sys.platform == "linux":
        with suppress(ImportError, OSError, AttributeError):  # another C library
            import ctypes

            ctypes.CDLL(None).malloc_trim(0)


class Forms:
    """Caches one circuit's loaded representations, until it is freed or they are evicted."""

    def __init__(self) -> None:
        self._forms: dict[Hashable, Any] = {}

    def __contains__(self, key: Hashable) -> bool:
        return key in self._forms

    def __reduce__(self) -> tuple[type[Forms], tuple[()]]:
        return Forms, ()

    def get[LoadedT](self, key: Hashable, load: Callable[[], LoadedT], size: int) -> LoadedT:
        """Return a cached value of about `size` bytes. Calls `load` on a cache miss."""
        entry = weakref.ref(self), key
        with _lock, suppress(KeyError):
            _lru_sizes.move_to_end(entry)
            value: LoadedT = self._forms[key]
            return value
        self._evict_to_fit(size)
        if size > _TRIM_THRESHOLD:
            release_free_memory()  # this thread cannot reuse what other threads have freed
        value = load()
        if size > _TRIM_THRESHOLD:
            release_free_memory()
        with _lock:
            self._forms[key] = value
            _lru_sizes[entry] = size
        return value

    def clear(self) -> None:
        """Free all loaded representations."""
        with _lock:
            while self._forms:
                _lru_sizes.pop((weakref.ref(self), self._forms.popitem()[0]), None)

    @staticmethod
    def _evict_to_fit(size: int) -> None:
        with _lock:
            for entry in [candidate for candidate in _lru_sizes if candidate[0]() is None]:
                del _lru_sizes[entry]
            excess = sum(_lru_sizes.values()) + size - get_quota_bytes(LOADED_SHARE)
            while excess > 0 and len(_lru_sizes) >= _MIN_LOADED:
                (owner, key), freed = _lru_sizes.popitem(last=False)
                excess -= freed
                if (forms := owner()) is not None:
                    del forms._forms[key]  # noqa: SLF001 -- the same class
