"""Saves and restores the state of a devnet. Each saved state is a copy of the devnet's folder.

The copy has the same files that `kill -9` of all processes would have left at that moment. `grail
devnet start` can continue a network from such files. A network that starts from a copy has its own
ports, sockets and processes.

Nothing is deleted before its replacement is known to be good. A state has a manifest of its files,
by which a damaged state is refused before it replaces anything.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import secrets
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from grail.errors import DecodeError, Unavailable
from grail.storage import network_file
from grail.storage.class_list import GENERATION_FILE
from grail.storage.devnet_processes import MANAGER_FILE
from grail.storage.devnet_processes import PROCESSES_FILE as PROCESSES
from grail.storage.private_files import (
    ensure_private_folder,
    get_state_root,
    make_unwritable_error,
    write_private,
)
from grail.storage.store import SHARED_LINK, DiskStore
from grail_devnet.image.launch import remove_folder
from grail_devnet.network.state import FUNDED_DIR, FolderClaim, StateFolder

MANIFEST: Final = "manifest.json"
"""The file of a state that has a fingerprint of each other file. Not every state has one: earlier
versions wrote none, and neither does `set_aside`."""

LEFT: Final = {
    "run",
    "requests",
    "stopped",
    PROCESSES,
    MANAGER_FILE,
    MANIFEST,
    GENERATION_FILE,
    SHARED_LINK,
}
"""Files that are not copied, because only the present network or only a saved state need them."""


def folder_of(name: str) -> Path:
    """Return the folder of a saved state. Raises `InvalidInput` for an invalid name."""
    network_file.check_name(name)
    return ensure_private_folder(ensure_private_folder(get_state_root()) / "saved") / name


def allocate_snapshot_name() -> str:
    """Return a new name for a snapshot, and delete the snapshots that killed programs left."""
    for state in folder_of("snapshot").parent.iterdir():
        match = re.fullmatch(r"snapshot-(\d+)-[0-9a-f]{12}", state.name)
        if match and network_file.start_time(int(match[1])) is None:
            delete_state(state)
    return f"snapshot-{os.getpid()}-{secrets.token_hex(6)}"


def delete_state(state: Path) -> None:
    """Delete the folder of a saved state, if it is still there."""
    with suppress(OSError):
        remove_folder(state)


def save(network: Path, name: str) -> Path:
    """Copy a network's folder, and return the copy. A state with the same name is replaced.

    The caller has to pause the network's processes. Raises `Unavailable` if the copy cannot be
    written, and `DecodeError` if the network's folder is damaged. An earlier state then stays.
    """
    target = folder_of(name)
    with _stage_folder_copy(network, target) as copy:
        _check_network_file(copy, f"the network in {network}", "nothing was saved")
        try:
            files = sorted(path for path in copy.rglob("*") if path.is_file())
            manifest = {str(path.relative_to(copy)): _hash_file(path) for path in files}
            if target.exists():  # after a power cut, one of the two states must be whole
                for path in files:
                    with path.open("rb") as file:
                        os.fsync(file.fileno())
        except OSError as exc:
            raise make_unwritable_error(target, exc) from exc
        write_private(copy / MANIFEST, json.dumps(manifest, indent=1).encode())
        _replace_folder(target, copy)
    return target


def restore(name: str, network: Path, end: Callable[[], object] = lambda: None) -> None:
    """Copy a saved state to the folder of a network.

    A network that is in this folder is replaced. `end` has to end the processes of that network,
    and is called when the copy is complete. Raises the same errors as `check`, and `Unavailable` if
    the copy cannot be written. Nothing changes then.
    """
    with _stage_folder_copy(check(name), network) as copy:
        _keep_shared_link(network, copy)
        end()
        _replace_folder(network, copy)


def restore_and_start(
    name: str, network: Path, stop: Callable[[], object], start: Callable[[], object]
) -> str:
    """Replace the network in a folder by a saved state, and start the state.

    `stop` has to end the processes of the present network, and keep its files. That network is a
    saved state until `start` returns, so that it survives a crash. If `start` raises, the network
    returns to its folder. Otherwise it is deleted, unless the state had no manifest to check.

    Returns a message for the user if the network is kept. Raises the same errors as `restore`.
    """
    source = check(name)
    StateFolder(network).check_known()
    with _stage_folder_copy(source, network) as copy:
        _keep_shared_link(network, copy)
        stop()
        backup = _move_to_saved_states(network)
        try:
            copy.rename(network)
            start()
        except BaseException:
            if network.exists():
                FolderClaim.take(network).release()
            shutil.move(backup, network)
            raise
    if (source / MANIFEST).exists():
        remove_folder(backup)
        return ""
    return (
        f"state {name} has no manifest to check, "
        f"so the network that it replaced {_format_backup_notice(backup)}"
    )


def _keep_shared_link(network: Path, replacement: Path) -> None:
    """Loading a state must neither end the visitors' link nor bring back a replaced one."""
    if (link := DiskStore(network).read(SHARED_LINK)) is not None:
        DiskStore(replacement).write(SHARED_LINK, link, lasting=True)


def check(name: str) -> Path:
    """Return the folder of a saved state.

    Raises `Unavailable` if there is no such state, `DecodeError` if it is damaged, and `TooNew` if
    a newer version saved it.
    """
    source = folder_of(name)
    if not source.exists():
        saved_names = ", ".join(sorted(path.name for path in source.parent.glob("[!.]*"))) or "none"
        raise Unavailable(f"no state {name!r} is saved", hint=f"available: {saved_names}")
    _check_network_file(source, f"state {name!r}", f"copy {source} again, or load another state")
    if (source / MANIFEST).exists() and (damaged_files := _find_damaged_files(source)):
        suffix = f" (and {len(damaged_files) - 1:,} more)" if len(damaged_files) > 1 else ""
        raise DecodeError(
            f"state {name!r} is damaged: {damaged_files[0]}{suffix} is missing or has changed",
            hint=f"copy it again; to load it as it is, delete {source / MANIFEST}",
        )
    return source


def set_aside(network: Path) -> str:
    """Keep a dead network as a saved state if it has users, since a new network would delete it.

    A network is dead if its main process ended without `grail devnet stop` or `down`. It has users
    if it has wallets, or if students got play money from it. Returns a message for the user, or an
    empty string if nothing was kept. Raises `InvalidInput` if the network was stopped, and `TooNew`
    if a newer version made the network.
    """
    folder = StateFolder(network)
    folder.check_not_stopped()
    has_users = any(network.glob("wallets/*.json")) or any(network.glob(f"{FUNDED_DIR}/*"))
    if folder.find_manager() is not None or not has_users:
        return ""
    folder.check_known()
    claim = FolderClaim.take(network, keep=True)
    try:
        state_path = _move_to_saved_states(network)
    finally:
        claim.release()
    return f"devnet {network.name} had ended without `down`. It {_format_backup_notice(state_path)}"


def _move_to_saved_states(network: Path) -> Path:
    """Move a network's folder to the saved states, under a new name. Returns the new path."""
    base_name = network.name if network_file.NAME.fullmatch(network.name) else "devnet"
    timestamp = time.time()
    while (
        target := folder_of(
            f"{base_name[:18]}-{time.strftime('%y%m%d-%H%M%S', time.localtime(timestamp))}"
        )
    ).exists():
        timestamp += 1
    try:
        shutil.move(network, target)
    except OSError as exc:
        raise make_unwritable_error(target, exc) from exc
    return target


def _format_backup_notice(state: Path) -> str:
    return (
        f"is kept, with its wallets, in {state}\n"
        f"to continue it: grail devnet load {state.name} --name old (or delete that folder)"
    )


def _check_network_file(folder: Path, description: str, hint: str) -> None:
    """Raise `DecodeError` unless clients can read the folder's network file, and `TooNew`."""
    StateFolder(folder).check_known()
    try:
        network_file.load(folder)
    except (DecodeError, Unavailable) as exc:
        raise DecodeError(
            f"{description} is damaged: {network_file.FILE} is missing or cannot be read", hint=hint
        ) from exc


def _find_damaged_files(state: Path) -> list[str]:
    """The files of a state that differ from its manifest."""
    try:
        manifest = dict(json.loads((state / MANIFEST).read_bytes()))
    except (OSError, ValueError, TypeError, RecursionError):
        return [MANIFEST]
    damaged = set(manifest)
    for name, fingerprint in manifest.items():
        with suppress(OSError, ValueError, TypeError):
            if _hash_file(state / name) == fingerprint:
                damaged.remove(name)
    return sorted(map(str, damaged))


def _hash_file(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@contextmanager
def _stage_folder_copy(source: Path, target: Path) -> Iterator[Path]:
    """Yield a complete copy of a folder, beside `target`. It is removed unless it was renamed."""
    copy = _make_temp_path(target)
    try:
        try:
            _copy_tree(source, copy)
        except OSError as exc:
            raise make_unwritable_error(target, exc) from exc
        yield copy
    finally:
        if copy.exists():
            remove_folder(copy)


def _replace_folder(target: Path, replacement: Path) -> None:
    """Give a folder the name `target`. An earlier folder of this name is deleted only then."""
    backup = _make_temp_path(target)
    if target.exists():
        target.rename(backup)
    try:
        replacement.rename(target)
    finally:
        if not target.exists() and backup.exists():
            backup.rename(target)
    if backup.exists():
        remove_folder(backup)


def _make_temp_path(target: Path) -> Path:
    return target.with_name(f".{target.name}.{secrets.token_hex(4)}")


def _copy_tree(source: Path, target: Path) -> None:
    target.mkdir(mode=0o700)
    for entry in os.scandir(source):
        if entry.name in LEFT and source.joinpath(network_file.FILE).exists():
            continue
        with suppress(FileNotFoundError):  # a temporary file was renamed meanwhile
            if entry.is_dir(follow_symlinks=False):
                _copy_tree(Path(entry.path), target / entry.name)
            elif entry.is_file(follow_symlinks=False):
                _copy_or_link_file(entry, target / entry.name)
    target.chmod(source.stat().st_mode & 0o777)


def _copy_or_link_file(entry: os.DirEntry[str], target: Path) -> None:
    """Copy a file. Read-only files are hard-linked instead: the enclave's files take 60 MB."""
    if not entry.stat(follow_symlinks=False).st_mode & 0o222:
        with suppress(OSError):
            os.link(entry.path, target)
            return
    shutil.copy2(entry.path, target)
