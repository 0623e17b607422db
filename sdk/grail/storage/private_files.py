"""Writes private files safely, and finds the user's folders for state and caches.

Another user of the machine may have created a folder in advance, to get at the files. So symbolic
links, folders of other owners, and folders that others can enter are refused (threat D8).
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import secrets
import stat
from collections.abc import Iterator
from pathlib import Path

from grail.errors import InvalidInput, Unavailable
from grail.storage import file_locks

NAME = "grail-pro"

HALF = re.compile(r"\..+\.(\d{1,10})\.[0-9a-f]{8}")
"""The name of a temporary file. It contains the id of the process that writes the file."""


def state_root() -> Path:
    """The folder for running networks and wallets: XDG_STATE_HOME/grail-pro."""
    return _resolve_xdg_folder("XDG_STATE_HOME", ".local/state")


def cache_root() -> Path:
    """The folder for files that can be downloaded or made again: XDG_CACHE_HOME/grail-pro."""
    return _resolve_xdg_folder("XDG_CACHE_HOME", ".cache")


def _resolve_xdg_folder(variable: str, default: str) -> Path:
    value = os.environ.get(variable, "")
    if value.startswith("/"):  # the XDG specification says to ignore relative paths
        return Path(value) / NAME
    try:
        return Path.home() / default / NAME
    except RuntimeError as exc:  # for example a container's user without HOME
        raise InvalidInput(
            "this user has no home folder", hint=f"set HOME, or {variable}, to a folder of yours"
        ) from exc


def private_folder(path: Path) -> Path:
    """Create a folder with mode 0700, or check an existing one. Old temporary files are deleted.

    Raises `InvalidInput` if other users can enter the folder, and `Unavailable` if it cannot be
    created.
    """
    file_locks.require_posix()
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with contextlib.suppress(FileExistsError):
            path.mkdir(mode=0o700)
    except OSError as exc:
        raise unwritable(path, exc) from exc
    check_private(path)
    sweep(path)
    return path


def check_private(path: Path) -> None:
    """Raise `InvalidInput` unless this is a folder of the user that nobody else can enter."""
    file_locks.require_posix()
    try:
        info = path.lstat()
    except OSError as exc:
        raise InvalidInput(f"folder {path}: {exc.strerror}") from exc
    if not stat.S_ISDIR(info.st_mode):
        raise InvalidInput(f"folder {path}: it is a link or a file, expected a folder")
    if info.st_uid != os.geteuid():
        raise InvalidInput(f"folder {path}: it belongs to user {info.st_uid}, not to you")
    if info.st_mode & 0o077:
        raise InvalidInput(
            f"folder {path}: mode {stat.S_IMODE(info.st_mode):04o}, expected 0700",
            hint=f"chmod 700 {path}",
        )


def read_private(path: Path, *, secret: bool = False) -> bytes | None:
    """The bytes of a file, or None if the file does not exist. Raises `InvalidInput`.

    Set `secret` for keys. Symbolic links are then refused, and so are files that other users could
    have read.
    """

    def open_descriptor(name: str, flags: int) -> int:
        return os.open(name, flags | (os.O_NOFOLLOW if secret else 0))

    try:
        with open(path, "rb", opener=open_descriptor) as file:
            mode = stat.S_IMODE(os.fstat(file.fileno()).st_mode)
            if secret and mode & 0o077:
                raise InvalidInput(
                    f"{path}: mode {mode:o}, expected 600",
                    hint="others could have read the key: move the coins to a new wallet",
                )
            return file.read()
    except FileNotFoundError:
        return None
    except OSError as exc:
        raise unreadable(path, exc) from exc


def write_private(path: Path, data: bytes, *, lasting: bool = False) -> None:
    """Write a file with mode 0600.

    Even if the process is killed, the file has either its old or its new content. With `lasting`,
    the new content also survives a loss of power. Raises `Unavailable` if the file cannot be
    written. The old content is then unchanged.
    """
    try:
        with _write_temp_file(path, data, durable=lasting) as temp_path:
            temp_path.replace(path)
        if lasting:
            _sync_folder(path.parent)
    except OSError as exc:
        raise unwritable(path, exc) from exc


def create_private(path: Path, data: bytes) -> None:
    """Write a new file with mode 0600, which survives a loss of power.

    Raises `FileExistsError` if the file exists, and `Unavailable` if it cannot be written.
    """
    try:
        with _write_temp_file(path, data, durable=True) as temp_path:
            os.link(temp_path, path)
        _sync_folder(path.parent)
    except FileExistsError:
        raise
    except OSError as exc:
        raise unwritable(path, exc) from exc


@contextlib.contextmanager
def _write_temp_file(path: Path, data: bytes, *, durable: bool = False) -> Iterator[Path]:
    """Write the data to a temporary file next to `path`, which exists during the `with` block."""
    temp_path, handle = _create_locked_temp_file(path)
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(data)
            file.flush()
            if durable:
                os.fsync(file.fileno())
            yield temp_path
    finally:
        temp_path.unlink(missing_ok=True)


def _create_locked_temp_file(path: Path) -> tuple[Path, int]:
    file_locks.require_posix()
    while True:
        temp_path = path.with_name(f".{path.name}.{os.getpid()}.{secrets.token_hex(4)}")
        handle = os.open(temp_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o600)
        with contextlib.suppress(OSError):  # some file systems have no locks
            file_locks.lock_file(handle)
        if os.fstat(handle).st_nlink:
            return temp_path, handle
        os.close(handle)  # `sweep` in another container deleted the file before it was locked


def _sync_folder(folder: Path) -> None:
    """Flush a folder's list of names to the disk. The `fsync` of a file does not do that."""
    handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def sweep(folder: Path) -> None:
    """Delete temporary files whose writers were killed.

    A writer that is still running holds a lock on its file. The process id in the file's name does
    not show whether the writer still runs, since the process of a writer in another container is
    not visible here.
    """
    for path in folder.glob(".*"):
        match = HALF.fullmatch(path.name)
        if match is None or Path(f"/proc/{match[1]}").exists():
            continue
        with contextlib.suppress(OSError):
            handle = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
            try:
                file_locks.lock_file(handle, wait=False)
                path.unlink(missing_ok=True)
            finally:
                os.close(handle)


def unreadable(path: Path, error: OSError) -> InvalidInput:
    """The error for a file or a folder that cannot be read."""
    return InvalidInput(f"{path}: cannot be read: {error.strerror}")


def unwritable(path: Path, error: OSError) -> Unavailable:
    """The error for a file that cannot be written."""
    is_disk_full = error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
    return Unavailable(
        f"{path}: cannot be written: {error.strerror}",
        hint="free some disk space, then try again" if is_disk_full else "check the folder",
    )
