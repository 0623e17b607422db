"""Files, locks and processes on Linux, on macOS and in a browser. See also `on_windows`.

A file is private by its owner and its mode.
"""

from __future__ import annotations

import os
import stat
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from grail.errors import InvalidInput

assert sys.platform != "win32"  # mypy then skips this module for Windows


def check_name(_path: Path) -> None:
    """Do nothing: these systems reserve no file names."""


def check_secret_location(_path: Path) -> None:
    """Do nothing: a file's mode protects it in any folder."""


def check_private_folder(path: Path, info: os.stat_result) -> None:
    """Raise `InvalidInput` if the folder is another user's, or if others can enter it."""
    if info.st_uid != os.geteuid():
        raise InvalidInput(f"folder {path}: it belongs to user {info.st_uid}, not to you")
    if info.st_mode & 0o077:
        raise InvalidInput(
            f"folder {path}: mode {stat.S_IMODE(info.st_mode):04o}, expected 0700",
            hint=f"chmod 700 {path}",
        )


def check_secret_file(path: Path, info: os.stat_result) -> None:
    """Raise `InvalidInput` if other users can read the file."""
    if info.st_mode & 0o077:
        raise InvalidInput(
            f"{path}: mode {stat.S_IMODE(info.st_mode):o}, expected 600",
            hint="others could have read the key: move the coins to a new wallet",
        )


def retry_while_busy[T](operation: Callable[[], T]) -> T:
    """Run a file operation once: an open file blocks nothing here."""
    return operation()


def open_file(path: Path | str, flags: int) -> int:
    """Open a file that is not a symbolic link. A new file gets mode 0600."""
    return os.open(path, flags | os.O_NOFOLLOW, 0o600)


def publish_temp_file(
    _file: BinaryIO, temp_path: Path, path: Path, *, overwrite: bool, durable: bool
) -> None:
    """Give a written file its name, atomically. It stays open, so its lock still protects it."""
    if overwrite:
        temp_path.replace(path)
    else:
        os.link(temp_path, path)
    if durable:
        _sync_folder(path.parent)


def _sync_folder(folder: Path) -> None:
    """Flush a folder's list of names to the disk. The `fsync` of a file does not do that."""
    handle = open_file(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def protect_temp_file(handle: int) -> bool:
    """Keep `remove_if_abandoned` from deleting a new file. Returns False if that is too late."""
    with suppress(OSError):  # some file systems have no locks
        lock_file(handle, wait=True)
    return os.fstat(handle).st_nlink > 0


def remove_if_abandoned(temp_path: Path, writer_pid: int) -> None:
    """Delete a temporary file, unless its writer still runs. Raises `OSError`.

    The process of a writer in another container is not visible here, but its lock is.
    """
    if Path(f"/proc/{writer_pid}").exists():
        return
    handle = open_file(temp_path, os.O_RDONLY | os.O_NONBLOCK)
    try:
        lock_file(handle, wait=False)
        temp_path.unlink(missing_ok=True)
    finally:
        os.close(handle)


def open_folder_lock(folder: Path) -> int:
    """Return a file descriptor with which `lock_file` locks this folder."""
    return open_file(folder, os.O_RDONLY | os.O_DIRECTORY)


def lock_file(handle: int, *, wait: bool) -> None:
    """Take a file's exclusive lock. Without `wait`, raises `BlockingIOError` if it is taken."""
    import fcntl  # in a browser, `browser.adapt` must run first

    fcntl.flock(handle, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))


def unlock_file(handle: int) -> None:
    """Release a file's lock."""
    import fcntl

    fcntl.flock(handle, fcntl.LOCK_UN)


def close_in_children(file: BinaryIO) -> None:
    """Keep forked processes from inheriting this file, and with it its lock."""
    os.register_at_fork(after_in_child=file.close)


def read_start_time(pid: int) -> int | None:
    """Return when a process started, in clock ticks since boot. None if it has ended.

    On macOS, the result is 0 for every running process. psutil's `create_time` cannot identify a
    process here, since it changes when the system's clock is set.
    """
    if sys.platform != "linux":
        return 0 if pid > 0 and _is_process_alive(pid) else None
    try:
        status = Path(f"/proc/{pid}/stat").read_bytes()
    except OSError:
        return None
    # The command's name is in brackets, and may itself contain brackets.
    fields = status.rpartition(b")")[2].split()
    return None if fields[0] in b"ZX" else int(fields[19])


def _is_process_alive(pid: int) -> bool:
    if pid == os.getpid():
        return True
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        pass  # the process of another user
    return True
