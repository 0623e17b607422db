"""Locks on files. Windows has no `fcntl`, and a simulation, which locks nothing, runs without."""

from __future__ import annotations

import os

from grail.errors import Unavailable


def require_posix() -> None:
    """Raise `Unavailable` on a system whose files have no owners and modes as Linux has them."""
    if not hasattr(os, "geteuid"):
        raise Unavailable(
            "this system cannot keep Grail Pro's private files, expected Linux or macOS",
            hint="on Windows, use WSL or Docker (docs/containers.md), or grail.simulate()",
        )


def lock(handle: int, *, wait: bool = True) -> None:
    """Lock an open file until it is closed. Without `wait`, raises `BlockingIOError` if it is."""
    require_posix()
    import fcntl

    fcntl.flock(handle, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
