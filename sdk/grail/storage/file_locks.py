"""Locks on files. The system releases the locks of a process that is killed."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from grail.storage.this_system import system


def lock_file(handle: int, *, wait: bool = True) -> None:
    """Lock an open file until it is closed. Without `wait`, raises `BlockingIOError` if it is."""
    system.lock_file(handle, wait=wait)


@contextmanager
def unlock_on_exit(handle: int) -> Iterator[None]:
    """Release a file's lock after the block, in the process that has entered the block.

    Closing the file is not enough, because a forked child's copy of the handle keeps the lock.
    """
    process = os.getpid()
    try:
        yield
    finally:
        if os.getpid() == process:
            with suppress(OSError):  # some file systems have no locks
                system.unlock_file(handle)
