"""Lets one program at a time save or revert a devnet.

A save pauses the devnet's processes and resumes them after its copy. Without the lock, it would
resume them during another program's copy, or copy a folder that a revert is replacing.
"""

from __future__ import annotations

import fcntl
import os
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from grail.display.notebook import print_status_line
from grail.errors import Unavailable
from grail.storage.private_files import make_unwritable_error

WAIT_SECONDS = 600.0
"""How long a program waits for the lock."""

_HELD_LOCKS: set[tuple[int, int, Path]] = set()
"""The process, the thread and the file of each lock that is held."""


@contextmanager
def hold_state_lock(network: Path) -> Iterator[None]:
    """Hold the lock of the devnet in this folder during the `with` block. A thread may nest it.

    Waits for another holder, and says so on stderr. Raises `Unavailable` after `WAIT_SECONDS`.
    The kernel releases the lock of a killed program.
    """
    folder = network.resolve()
    path = folder.with_name(f".{folder.name}.lock")  # beside the folder, which a revert replaces
    if folder.is_dir() and not os.access(folder.parent, os.W_OK):  # nothing can replace this folder
        path = folder / ".lock"
    holder = os.getpid(), threading.get_ident(), path
    if holder in _HELD_LOCKS:
        yield
        return
    fd = _wait_for_lock(path, network.name)
    try:
        _HELD_LOCKS.add(holder)
        yield
    finally:
        _HELD_LOCKS.discard(holder)
        with suppress(OSError):
            path.unlink()
        fcntl.flock(fd, fcntl.LOCK_UN)  # a forked child may have the file open too
        os.close(fd)


def _wait_for_lock(path: Path, devnet_name: str) -> int:
    if (fd := _try_lock_file(path)) is not None:
        return fd
    busy_message = f"another program is saving or reverting devnet {devnet_name}"
    print_status_line(f"waiting: {busy_message}")
    deadline = time.monotonic() + WAIT_SECONDS
    while (fd := _try_lock_file(path)) is None:
        if time.monotonic() >= deadline:
            raise Unavailable(
                f"{busy_message}, and has not finished in {WAIT_SECONDS:.0f} seconds",
                hint="resume or stop that program, and try again",
            )
        time.sleep(0.05)
    return fd


def _try_lock_file(path: Path) -> int | None:
    """Open and lock the file. Returns None if another holder has it."""
    while True:
        try:
            fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        except OSError as exc:
            raise make_unwritable_error(path, exc) from exc
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as exc:
            os.close(fd)
            if isinstance(exc, BlockingIOError):
                return None
            raise make_unwritable_error(path, exc) from exc
        if os.fstat(fd).st_nlink:
            return fd
        os.close(fd)  # the last holder has deleted this file meanwhile
