"""Locks on files. Windows has no `fcntl`, and a simulation, which locks nothing, runs without."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from grail.errors import Unavailable


def require_posix() -> None:
    """Raise `Unavailable` on a system whose files have no owners and modes as Linux has them."""
    if not hasattr(os, "geteuid"):
        raise Unavailable(
            "this system cannot keep Grail Pro's private files, expected Linux or macOS",
            hint="on Windows, use WSL or Docker (docs/how-to/containers.md), or grail.simulate()",
        )


def lock_file(handle: int, *, wait: bool = True) -> None:
    """Lock an open file until it is closed. Without `wait`, raises `BlockingIOError` if it is."""
    require_posix()
    import fcntl

    fcntl.flock(handle, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))


@contextmanager
def unlocking(handle: int) -> Iterator[None]:
    """Release a file's lock after the block, in the process that has entered the block.

    Closing the file is not enough, because a forked child's copy of the handle keeps the lock.
    """
    import fcntl

    process = os.getpid()
    try:
        yield
    finally:
        if os.getpid() == process:
            with suppress(OSError):  # some file systems have no locks
                fcntl.flock(handle, fcntl.LOCK_UN)
