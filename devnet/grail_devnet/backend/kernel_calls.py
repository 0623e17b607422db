"""System calls of Linux by which a devnet controls its processes.

Python from conda-forge lacks some of these calls, because it is built for an old C library. So this
module always makes those through ctypes.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import signal

_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434
"""The numbers of these two calls are the same on all processors (Linux, scripts/syscall.tbl)."""

_MFD_CLOEXEC = 1

_LIBC = ctypes.CDLL(None, use_errno=True)


def _check_syscall_result(result: int) -> int:
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))  # gives the subclass, such as ProcessLookupError
    return result


def pidfd_open(pid: int) -> int:
    """Return a file descriptor for a process. It becomes readable when the process ends.

    Raises `ProcessLookupError`.
    """
    return _check_syscall_result(_LIBC.syscall(_PIDFD_OPEN, pid, 0))


def pidfd_send_signal(pidfd: int, signum: int) -> None:
    """Send a signal to a process that `pidfd_open()` opened. Raises `ProcessLookupError`."""
    _check_syscall_result(_LIBC.syscall(_PIDFD_SEND_SIGNAL, pidfd, signum, None, 0))


def create_memory_file(name: str) -> int:
    """Return the file descriptor of a new file in memory.

    A child process has the file descriptor only if it is passed to the child explicitly.
    """
    return _check_syscall_result(_LIBC.memfd_create(name.encode(), _MFD_CLOEXEC))


def kill_on_pipe_close(pid: int, pipe_fd: int) -> None:
    """Have the kernel kill a process when the other end of the pipe `pipe_fd` closes."""
    fcntl.fcntl(pipe_fd, fcntl.F_SETOWN, pid)
    fcntl.fcntl(pipe_fd, fcntl.F_SETSIG, signal.SIGKILL)
    fcntl.fcntl(pipe_fd, fcntl.F_SETFL, fcntl.fcntl(pipe_fd, fcntl.F_GETFL) | os.O_ASYNC)
