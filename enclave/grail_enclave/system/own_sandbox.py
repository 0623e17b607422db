"""Moves a forked enclave from the sandbox of its parent into a sandbox of its own.

Bubblewrap can confine only a program that it starts. So bubblewrap makes the parent's sandbox and
all mounts, and these functions do the rest (Linux, namespaces(7) and capabilities(7)). They need
the capabilities CAP_SYS_ADMIN and CAP_SETPCAP in the parent's user namespace, and Linux 5.8. All
functions raise `OSError` if the kernel refuses.
"""

from __future__ import annotations

import ctypes
import os
import struct
from itertools import count, takewhile

_NEW_PID = 0x20000000
_NEW_OTHERS = 0x00020000 | 0x02000000 | 0x04000000 | 0x08000000 | 0x40000000
"""The namespaces for mounts, cgroups, the host name, IPC and the network (linux/sched.h)."""

_PIDFD_OPEN = 434
_MNT_DETACH = 2
_PR_CAPBSET_READ, _PR_CAPBSET_DROP = 23, 24
_CAPABILITY_VERSION_3 = 0x20080522

_LIBC = ctypes.CDLL(None, use_errno=True)


def _call_libc(name: str, *arguments: int | bytes) -> int:
    result: int = getattr(_LIBC, name)(*arguments)
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, f"the kernel refuses {name}: {os.strerror(code)}")
    return result


def this_process() -> int:
    """Return a file descriptor for this process. It becomes readable when the process has ended."""
    return _call_libc("syscall", _PIDFD_OPEN, os.getpid(), 0)


def fork(parent: int) -> int:
    """Fork like `os.fork()`, but make the child the only process of a new namespace.

    `parent` is the result of `this_process()`.
    """
    _call_libc("unshare", _NEW_PID)
    pid = os.fork()
    if pid:
        _call_libc("setns", parent, _NEW_PID)  # without this, the next `unshare` is refused
    return pid


def enter(root: str) -> None:
    """Make the mount `root` the whole file system, and give up all capabilities.

    The process also gets new namespaces of each kind in `_NEW_OTHERS`. Its user namespace stays.
    """
    os.setsid()
    _call_libc("unshare", _NEW_OTHERS)
    os.chdir(root)
    _call_libc(
        "pivot_root", b".", b"."
    )  # puts the old root on top of the new one, see pivot_root(2)
    _call_libc("umount2", b".", _MNT_DETACH)
    os.chdir("/")
    drop_capabilities()


def drop_capabilities() -> None:
    """Give up all capabilities, and the right to gain any."""
    for cap in takewhile(lambda each: _LIBC.prctl(_PR_CAPBSET_READ, each, 0, 0, 0) >= 0, count()):
        _call_libc("prctl", _PR_CAPBSET_DROP, cap, 0, 0, 0)
    # The effective, permitted and inheritable sets, of 64 bits each. The ambient set follows them.
    _call_libc("capset", struct.pack("=II", _CAPABILITY_VERSION_3, 0), bytes(24))
