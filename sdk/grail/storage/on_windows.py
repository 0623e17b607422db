"""Files, locks and processes on Windows. See also `on_posix`.

- Files have no modes. Windows closes a user's profile to other users, so private files must be in
  it. The access lists inside the profile are not checked.
- An open file can be neither replaced nor deleted, and virus scanners open each new file. So these
  operations are retried.
- A folder cannot be locked, so a file in it is.

Tests import this module on Linux too.
"""

from __future__ import annotations

import errno
import os
import re
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import BinaryIO

from grail.errors import InvalidInput

RETRY_SECONDS = 0.01
MAX_RETRIES = 500
"""A file may be busy for about five seconds."""

_DEVICE_NAME = re.compile(r"(aux|con|nul|prn|com[1-9]|lpt[1-9])(\..*)?", re.IGNORECASE)

_MOVEFILE_REPLACE_EXISTING = 0x1
_MOVEFILE_WRITE_THROUGH = 0x8


def check_name(path: Path) -> None:
    """Raise `InvalidInput` for a device's name: reading `con.json` would wait for the keyboard."""
    if match := _DEVICE_NAME.fullmatch(path.name):
        raise InvalidInput(
            f"Windows reserves the name {match[1]!r} for a device, so no file can have it",
            hint="choose another name",
        )


def check_secret_location(path: Path) -> None:
    """Raise `InvalidInput` unless the path is in the user's profile, after links and junctions."""
    profile = Path.home()
    if not path.resolve().is_relative_to(profile.resolve()):
        raise InvalidInput(
            f"{path}: other users may have access to it, expected a path in your profile {profile}",
            hint="choose a folder in your profile, also for XDG_STATE_HOME and XDG_CACHE_HOME",
        )


def check_private_folder(path: Path, _info: os.stat_result) -> None:
    """Raise `InvalidInput` unless the folder is in the user's profile."""
    check_secret_location(path)


def check_secret_file(path: Path, _info: os.stat_result) -> None:
    """Raise `InvalidInput` unless the file is in the user's profile."""
    check_secret_location(path)


def retry_while_busy[T](operation: Callable[[], T]) -> T:
    """Repeat a file operation while another program uses the file.

    Windows reports that as `PermissionError`, so a missing permission is raised only at the end.
    """
    for _ in range(MAX_RETRIES):
        try:
            return operation()
        except PermissionError:
            time.sleep(RETRY_SECONDS)
    return operation()


def open_file(path: Path | str, flags: int) -> int:
    """Open a file that is not a symbolic link. Line ends are not translated."""
    if os.path.islink(path):  # noqa: PTH114 -- it does not raise for a busy file
        raise OSError(errno.ELOOP, "it is a symbolic link", str(path))
    return os.open(path, flags | getattr(os, "O_BINARY", 0), 0o600)


def publish_temp_file(
    file: BinaryIO, temp_path: Path, path: Path, *, overwrite: bool, durable: bool
) -> None:
    """Close a written file, and give it its name, atomically."""
    file.close()
    flags = _MOVEFILE_REPLACE_EXISTING if overwrite else 0
    if durable:
        flags |= _MOVEFILE_WRITE_THROUGH  # `os.replace` lacks this, and a folder has no `fsync`
    retry_while_busy(lambda: _move_file(temp_path, path, flags))


def _move_file(source: Path, target: Path, flags: int) -> None:
    if sys.platform != "win32":
        raise NotImplementedError
    import ctypes

    kernel = ctypes.WinDLL("kernel32", use_last_error=True)
    if not kernel.MoveFileExW(str(source), str(target), flags):
        raise ctypes.WinError(ctypes.get_last_error())


def protect_temp_file(_handle: int) -> bool:
    """Return True: nobody can delete a file that is open."""
    return True


def remove_if_abandoned(temp_path: Path, writer_pid: int) -> None:
    """Delete a temporary file, unless its writer still runs. Raises `OSError`."""
    if read_start_time(writer_pid) is None:
        temp_path.unlink(missing_ok=True)


def open_folder_lock(folder: Path) -> int:
    """Return a file descriptor with which `lock_file` locks this folder."""
    return retry_while_busy(lambda: open_file(folder / ".lock", os.O_RDWR | os.O_CREAT))


def lock_file(handle: int, *, wait: bool) -> None:
    """Take a file's exclusive lock. Without `wait`, raises `BlockingIOError` if it is taken."""
    import filelock  # here, so that `grail --help` does not wait for it

    if not filelock.lock_descriptor(handle, blocking=wait, poll_interval=RETRY_SECONDS):
        raise BlockingIOError(errno.EAGAIN, "the file is locked")


def unlock_file(handle: int) -> None:
    """Release a file's lock."""
    import filelock

    filelock.unlock_descriptor(handle)


def close_in_children(_file: BinaryIO) -> None:
    """Do nothing: Windows has no `fork`, and a new process inherits no file."""


def read_start_time(pid: int) -> int | None:
    """Return when a process started, in milliseconds since 1970. None if it has ended.

    `os.kill(pid, 0)` must not be used for this: on Windows, signal 0 is Ctrl-C.
    """
    import psutil

    if pid <= 0:
        return None
    try:
        return int(psutil.Process(pid).create_time() * 1_000)
    except psutil.NoSuchProcess:
        return None
    except psutil.AccessDenied:
        return 0  # a process of the system has this id now
