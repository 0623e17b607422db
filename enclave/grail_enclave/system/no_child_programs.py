"""Installs a seccomp filter that forbids execve, so that this process can start no program.

An attacker who can call functions of the C library is then limited to the code that this process
has loaded. Attestation covers that code. The filter has only a few BPF instructions (Linux,
Documentation/userspace-api/seccomp_filter.rst). The instructions are written out here, so that the
image needs no library for them.
"""

from __future__ import annotations

import ctypes
import errno
import os
import struct
import sys
from typing import Final

from grail.errors import Unavailable

CALLS: Final = {"x86_64": (0xC000003E, 59, 322), "aarch64": (0xC00000B7, 221, 281)}
"""For each architecture, its number in include/uapi/linux/audit.h, and the numbers of the system
calls execve and execveat."""

X32: Final = 0x40000000
"""On x86_64, a second set of the same system calls begins at this number. On aarch64, no system
call has such a number."""

_PR_SET_NO_NEW_PRIVS, _PR_SET_SECCOMP, _MODE_FILTER = 38, 22, 2

_LOAD, _EQUAL, _AT_LEAST, _RETURN = 0x20, 0x15, 0x35, 0x06
"""BPF_LD|BPF_W|BPF_ABS, BPF_JMP|BPF_JEQ|BPF_K, BPF_JMP|BPF_JGE|BPF_K, BPF_RET|BPF_K."""

_NUMBER, _MACHINE = 0, 4
"""Offsets in `struct seccomp_data`."""

_ALLOW, _REFUSE = 0x7FFF0000, 0x00050000 | errno.EPERM


def program(machine: str) -> bytes:
    """Return the filter as an array of `struct sock_filter`.

    Raises `KeyError` for a machine that `CALLS` does not list.
    """
    architecture, execve, execveat = CALLS[machine]
    instructions = (
        (_LOAD, 0, 0, _MACHINE),
        (_EQUAL, 0, 5, architecture),
        (_LOAD, 0, 0, _NUMBER),
        (_AT_LEAST, 3, 0, X32),
        (_EQUAL, 2, 0, execve),
        (_EQUAL, 1, 0, execveat),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _REFUSE),
    )
    return b"".join(struct.pack("=HBBI", *instruction) for instruction in instructions)


def forbid_programs() -> None:
    """Forbid execve in this thread and in all threads that it starts.

    Call this function before any other thread starts. It does nothing on machines that `CALLS` does
    not list. Raises `Unavailable` if the kernel has no seccomp filters.
    """
    machine = os.uname().machine
    if sys.platform != "linux" or machine not in CALLS:
        return
    install_filter(program(machine))


def install_filter(raw: bytes) -> None:
    """Install a seccomp filter, an array of `struct sock_filter`. Raises `Unavailable`."""
    code = ctypes.create_string_buffer(raw, len(raw))
    # struct sock_fprog: a count, six bytes of padding (on 64-bit machines), and a pointer.
    sock_fprog = ctypes.create_string_buffer(
        struct.pack("=H6xQ", len(raw) // 8, ctypes.addressof(code)), 16
    )
    libc = ctypes.CDLL(None, use_errno=True)
    for arguments in (
        (_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
        (_PR_SET_SECCOMP, _MODE_FILTER, sock_fprog, 0, 0),
    ):
        if libc.prctl(*arguments) != 0:
            raise Unavailable(
                f"seccomp: {os.strerror(ctypes.get_errno())}",
                hint="use a kernel that was built with CONFIG_SECCOMP_FILTER",
            )
