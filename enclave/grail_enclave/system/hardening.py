"""Turns off core dumps and debugger access, before the enclave's process has a secret."""

from __future__ import annotations

import ctypes
import os
import resource
import signal
import sys

from grail.errors import Unavailable

_PR_SET_PDEATHSIG, _PR_SET_DUMPABLE = 1, 4


def harden() -> None:
    """Forbid core dumps and ptrace by the same user, and make new files private.

    Raises `Unavailable` if the kernel refuses. The process then does not start, because its key
    could end up in a core dump (docs/explanation/security-model.md, invariant I8).
    """
    os.umask(0o077)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    if sys.platform == "linux":
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.prctl(_PR_SET_DUMPABLE, 0, 0, 0, 0) != 0:
            raise Unavailable(f"prctl: {os.strerror(ctypes.get_errno())}")


def end_with_parent() -> None:
    """Have the kernel kill this process when its parent process ends. Raises `Unavailable`."""
    if sys.platform == "linux":
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0) != 0:
            raise Unavailable(f"prctl: {os.strerror(ctypes.get_errno())}")
