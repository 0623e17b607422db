"""Writes private files safely, and finds the user's folders for state and caches.

Another user of the machine may have created a folder in advance, to get at the files. So symbolic
links, folders of other owners, and folders that others can enter are refused (threat D8).
Windows has no modes: there, private files must be in the user's profile.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import secrets
import stat
from pathlib import Path

from grail.errors import InvalidInput, Unavailable
from grail.storage.this_system import system

NAME = "grail-pro"

HALF = re.compile(r"\..+\.(\d{1,10})\.[0-9a-f]{8}")
"""The name of a temporary file. It contains the id of the process that writes the file."""


def get_state_root() -> Path:
    """The folder for running networks and wallets: XDG_STATE_HOME/grail-pro."""
    return _resolve_xdg_folder("XDG_STATE_HOME", ".local/state")


def cache_root() -> Path:
    """The folder for files that can be downloaded or made again: XDG_CACHE_HOME/grail-pro."""
    return _resolve_xdg_folder("XDG_CACHE_HOME", ".cache")


def _resolve_xdg_folder(variable: str, default: str) -> Path:
    value = os.environ.get(variable, "")
    if Path(value).is_absolute():  # the XDG specification says to ignore relative paths
        return Path(value) / NAME
    try:
        return Path.home() / default / NAME
    except RuntimeError as exc:  # for example a container's user without HOME
        raise InvalidInput(
            "this user has no home folder", hint=f"set HOME, or {variable}, to a folder of yours"
        ) from exc


def ensure_private_folder(path: Path) -> Path:
    """Create a folder with mode 0700, or check an existing one. Old temporary files are deleted.

    Raises `InvalidInput` if other users can enter the folder, and `Unavailable` if it cannot be
    created.
    """
    system.check_name(path)
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with contextlib.suppress(FileExistsError):
            path.mkdir(mode=0o700)
    except OSError as exc:
        raise make_unwritable_error(path, exc) from exc
    check_private(path)
    sweep(path)
    return path


def check_private(path: Path) -> None:
    """Raise `InvalidInput` unless this is a folder of the user that nobody else can enter."""
    try:
        info = path.lstat()
    except OSError as exc:
        raise InvalidInput(f"folder {path}: {exc.strerror}") from exc
    if not stat.S_ISDIR(info.st_mode):
        raise InvalidInput(f"folder {path}: it is a link or a file, expected a folder")
    system.check_private_folder(path, info)


def read_private(path: Path, *, secret: bool = False) -> bytes | None:
    """The bytes of a file, or None if the file does not exist. Raises `InvalidInput`.

    Set `secret` for keys. Symbolic links are then refused, and so are files that other users could
    have read.
    """
    system.check_name(path)
    opener = system.open_file if secret else None
    try:
        with system.retry_while_busy(lambda: open(path, "rb", opener=opener)) as file:
            if secret:
                system.check_secret_file(path, os.fstat(file.fileno()))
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
        _write_atomically(path, data, overwrite=True, durable=lasting)
    except OSError as exc:
        raise make_unwritable_error(path, exc) from exc


def create_private(path: Path, data: bytes) -> None:
    """Write a new file with mode 0600, which survives a loss of power.

    Raises `FileExistsError` if the file exists, and `Unavailable` if it cannot be written.
    """
    system.check_secret_location(path)
    try:
        _write_atomically(path, data, overwrite=False, durable=True)
    except FileExistsError:
        raise
    except OSError as exc:
        raise make_unwritable_error(path, exc) from exc


def _write_atomically(path: Path, data: bytes, *, overwrite: bool, durable: bool) -> None:
    """Write the data to a temporary file next to `path`, and then give it that name."""
    system.check_name(path)
    temp_path, handle = _create_temp_file(path)
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(data)
            file.flush()
            if durable:
                os.fsync(file.fileno())
            system.publish_temp_file(file, temp_path, path, overwrite=overwrite, durable=durable)
    finally:
        temp_path.unlink(missing_ok=True)


def _create_temp_file(path: Path) -> tuple[Path, int]:
    while True:
        temp_path = path.with_name(f".{path.name}.{os.getpid()}.{secrets.token_hex(4)}")
        handle = system.open_file(temp_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        if system.protect_temp_file(handle):
            return temp_path, handle
        os.close(handle)  # `sweep` in another container deleted the file before it was locked


def sweep(folder: Path) -> None:
    """Delete temporary files whose writers were killed."""
    for path in folder.glob(".*"):
        if match := HALF.fullmatch(path.name):
            with contextlib.suppress(OSError):
                system.remove_if_abandoned(path, int(match[1]))


def unreadable(path: Path, error: OSError) -> InvalidInput:
    """The error for a file or a folder that cannot be read."""
    return InvalidInput(f"{path}: cannot be read: {error.strerror}")


def make_unwritable_error(path: Path, error: OSError) -> Unavailable:
    """The error for a file that cannot be written."""
    is_disk_full = error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
    return Unavailable(
        f"{path}: cannot be written: {error.strerror}",
        hint="free some disk space, then try again" if is_disk_full else "check the folder",
    )
