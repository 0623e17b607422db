"""Builds the seccomp filter with which the kernel denies an enclave certain system calls.

Namespaces alone do not suffice. They leave much of the kernel accessible, and sockets of the family
AF_VSOCK ignore them (Linux, vsock(7)): even in its own network namespace, a process could reach the
hypervisor by such a socket. The filter refuses:

- all sockets except AF_UNIX,
- access to other processes and their memory,
- mounts, new namespaces and new processes,
- the parts of the kernel that no enclave needs.

The library libseccomp compiles the filter, through the package pyseccomp. If either is missing,
enclaves run without a filter, and the devnet shows a warning.
"""

from __future__ import annotations

import errno
import importlib
import json
import os
import socket
import tempfile
from typing import Any, Final

from grail.errors import Unavailable

CLONE_THREAD: Final = 0x10000
"""The flag of clone() that makes a thread instead of a process (Linux, include/uapi/linux/sched.h).
"""

DENIED: Final = (
    # other processes
    *("ptrace", "process_vm_readv", "process_vm_writev", "process_madvise", "kcmp"),
    *("pidfd_open", "pidfd_getfd", "fork", "vfork"),
    # file systems and namespaces
    *("mount", "umount", "umount2", "pivot_root", "chroot", "move_mount", "mount_setattr"),
    *("fsopen", "fsconfig", "fsmount", "fspick", "open_tree", "unshare", "setns"),
    *("name_to_handle_at", "open_by_handle_at", "mknod", "mknodat", "quotactl", "quotactl_fd"),
    *("fanotify_init", "fanotify_mark", "swapon", "swapoff", "acct"),
    # the kernel: its programs, keys, counters, modules, clocks
    *("bpf", "perf_event_open", "keyctl", "add_key", "request_key", "userfaultfd", "syslog"),
    *("io_uring_setup", "io_uring_enter", "io_uring_register", "lookup_dcookie", "personality"),
    *("init_module", "finit_module", "delete_module", "kexec_load", "kexec_file_load", "reboot"),
    *("settimeofday", "clock_settime", "clock_adjtime", "adjtimex", "stime"),
    *("sethostname", "setdomainname", "iopl", "ioperm", "modify_ldt", "vhangup", "vmsplice"),
)
"""System calls that always fail with EPERM."""


def program() -> bytes:
    """Return the filter in the kernel's format, an array of `struct sock_filter`.

    Raises `Unavailable` with the name of the missing library.
    """
    try:
        pyseccomp: Any = importlib.import_module("pyseccomp")
    except ImportError as exc:
        raise Unavailable(
            "pyseccomp is missing", hint="install the extra: pip install 'grail-pro[sandbox]'"
        ) from exc
    except RuntimeError as exc:  # pyseccomp looks for the library when it is imported
        raise Unavailable(
            "libseccomp is missing", hint="install Debian's package libseccomp2"
        ) from exc
    syscall_filter = pyseccomp.SyscallFilter(defaction=pyseccomp.ALLOW)
    _add_deny_rules(syscall_filter, pyseccomp)
    fd, name = tempfile.mkstemp()
    with os.fdopen(fd, "w+b") as file:
        os.unlink(name)  # noqa: PTH108
        syscall_filter.export_bpf(file)
        file.seek(0)
        return file.read()


def engine_profile() -> str:
    """Return the same filter as JSON for container engines. This needs no library."""
    deny = {"action": "SCMP_ACT_ERRNO", "errnoRet": errno.EPERM}
    not_unix = {"index": 0, "value": int(socket.AF_UNIX), "op": "SCMP_CMP_NE"}
    not_thread = {"index": 0, "value": CLONE_THREAD, "valueTwo": 0, "op": "SCMP_CMP_MASKED_EQ"}
    rules = [
        {"names": list(DENIED), **deny},
        {"names": ["socket", "socketpair"], "args": [not_unix], **deny},
        {"names": ["clone"], "args": [not_thread], **deny},
        {"names": ["clone3"], "action": "SCMP_ACT_ERRNO", "errnoRet": errno.ENOSYS},
    ]
    return json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": rules})


def _add_deny_rules(syscall_filter: Any, seccomp: Any) -> None:
    deny = seccomp.ERRNO(errno.EPERM)
    not_implemented = seccomp.ERRNO(errno.ENOSYS)
    for name in DENIED:
        try:
            syscall_filter.add_rule(deny, name)
        except (OSError, ValueError):
            continue  # this machine's kernel has no such call
    for name in ("socket", "socketpair"):
        syscall_filter.add_rule(deny, name, seccomp.Arg(0, seccomp.NE, socket.AF_UNIX))
    # Allow new threads, but no new processes. No filter can read the flags of clone3, which are in
    # memory. So clone3 is refused as unknown, and the C library falls back to clone.
    syscall_filter.add_rule(deny, "clone", seccomp.Arg(0, seccomp.MASKED_EQ, CLONE_THREAD, 0))
    syscall_filter.add_rule(not_implemented, "clone3")
