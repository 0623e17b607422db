"""Saves and restores the state of a devnet. Each saved state is a copy of the devnet's folder.

The copy has the same files that `kill -9` of all processes would have left at that moment. `grail
devnet start` can continue a network from such files. A network that starts from a copy has its own
ports, sockets and processes.
"""

from __future__ import annotations

import os
import secrets
import shutil
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from grail import network_file
from grail.errors import Unavailable
from grail.private_files import private_folder, state_root, unwritable
from grail_devnet.image.launch import removed
from grail_devnet.processes import FILE as PROCESSES
from grail_devnet.state import MANAGER, Claim, StateFolder

LEFT: Final = {"run", "requests", "stopped", PROCESSES, MANAGER}
"""Files that are not copied, because only running processes need them."""


def folder_of(name: str) -> Path:
    """Return the folder of a saved state. Raises `InvalidInput` for an invalid name."""
    network_file.check_name(name)
    return private_folder(private_folder(state_root()) / "saved") / name


def save(network: Path, name: str) -> Path:
    """Copy a network's folder, and return the copy. A state with the same name is replaced.

    The caller has to pause the network's processes. Raises `Unavailable` if the copy cannot be
    written.
    """
    target = folder_of(name)
    _copy(network, target)
    return target


def restore(name: str, network: Path, end: Callable[[], object] = lambda: None) -> None:
    """Copy a saved state to the folder of a network.

    A network that is in this folder is replaced. `end` has to end the processes of that network,
    and is called when the copy is complete. Raises `Unavailable` if there is no such state, or if
    the copy cannot be written. Nothing changes then.
    """
    _copy(check(name), network, end)


def check(name: str) -> Path:
    """Return the folder of a saved state. Raises `Unavailable` if there is no such state."""
    source = folder_of(name)
    if not source.exists():
        known = ", ".join(sorted(path.name for path in source.parent.glob("[!.]*"))) or "none"
        raise Unavailable(f"no state {name!r} is saved", hint=f"there are: {known}")
    return source


def set_aside(network: Path) -> str:
    """Keep a dead network as a saved state if it has wallets, which a new network would delete.

    A network is dead if its main process ended without `grail devnet stop` or `down`. Returns a
    message for the user, or an empty string if nothing was kept. Raises `InvalidInput` if the
    network was stopped, and `TooNew` if a newer version made the network.
    """
    folder = StateFolder(network)
    folder.check_not_stopped()
    if folder.manager() is not None or not any(network.glob("wallets/*.json")):
        return ""
    folder.check_known()
    called = network.name if network_file.NAME.fullmatch(network.name) else "devnet"
    name = f"{called[:18]}-{time.strftime('%y%m%d-%H%M%S')}"
    claim = Claim.take(network, keep=True)
    try:
        shutil.move(network, kept := folder_of(name))
    except OSError as exc:
        raise unwritable(kept, exc) from exc
    finally:
        claim.release()
    return (
        f"devnet {called} had ended without `down`. It is kept, with its wallets, in {kept}\n"
        f"to continue it: grail devnet load {name} --name old (or delete that folder)"
    )


def _copy(source: Path, target: Path, ready: Callable[[], object] = lambda: None) -> None:
    """Copy a folder completely, or not at all.

    `ready` is called when the copy is complete, before the copy replaces the target.
    """
    half = target.with_name(f".{target.name}.{secrets.token_hex(4)}")
    try:
        try:
            _copy_all(source, half)
        except OSError as exc:
            raise unwritable(target, exc) from exc
        ready()
        if target.exists():
            removed(target)
        half.rename(target)
    finally:
        if half.exists():
            removed(half)


def _copy_all(source: Path, target: Path) -> None:
    target.mkdir(mode=0o700)
    for entry in os.scandir(source):
        if entry.name in LEFT and source.joinpath(network_file.FILE).exists():
            continue
        with suppress(FileNotFoundError):  # a temporary file was renamed meanwhile
            if entry.is_dir(follow_symlinks=False):
                _copy_all(Path(entry.path), target / entry.name)
            elif entry.is_file(follow_symlinks=False):
                _copy_file(entry, target / entry.name)
    target.chmod(source.stat().st_mode & 0o777)


def _copy_file(entry: os.DirEntry[str], target: Path) -> None:
    """Copy a file. Read-only files are hard-linked instead: the enclave's files take 60 MB."""
    if not entry.stat(follow_symlinks=False).st_mode & 0o222:
        with suppress(OSError):
            os.link(entry.path, target)
            return
    shutil.copy2(entry.path, target)
