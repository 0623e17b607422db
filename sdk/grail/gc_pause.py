"""Pauses Python's garbage collector while a program creates many long-lived objects."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def all_stays() -> Iterator[None]:
    """Disable the garbage collector inside the `with` block.

    While a program creates many objects that it keeps, each run of the collector examines all of
    them and frees nothing. At the end of the block, the new objects are moved to the oldest
    generation, which is examined rarely. This saves a sixth of the time to load the SDK, and a
    quarter of the time to read a long chain.
    """
    searching = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if not gc.get_freeze_count():  # do not undo the program's own `gc.freeze`
            gc.freeze()
            gc.unfreeze()  # moves all objects to the oldest generation
        if searching:
            gc.enable()
