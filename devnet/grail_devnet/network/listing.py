"""Lists the devnets in the state folder, from their files alone."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from grail.errors import GrailError, Unavailable
from grail.storage.network_file import ELSEWHERE, NAME, load, networks_folder
from grail_devnet.network.state import StateFolder

DevnetState = Literal["running", "starting", "stopped", "dead", "remote", "unreadable"]


@dataclass(frozen=True, slots=True)
class DevnetEntry:
    """A devnet. `pid` is the process that runs it, and `error` says why it is unreadable."""

    name: str
    state: DevnetState
    folder: str
    operators: int | None = None
    pid: int | None = None
    error: str = ""


def list_devnets() -> list[DevnetEntry]:
    """Return all devnets by name, including those that have ended or are damaged."""
    paths = sorted(networks_folder().iterdir())
    return [_read_entry(path) for path in paths if path.is_dir() and NAME.fullmatch(path.name)]


def _read_entry(path: Path) -> DevnetEntry:
    folder = StateFolder(path)
    manager = folder.manager()
    pid = manager.pid if manager else None
    try:
        file = load(path)
    except (GrailError, OSError) as exc:
        if type(exc) is Unavailable:  # a start writes the network's file last
            return DevnetEntry(path.name, "starting" if manager else "dead", str(path), pid=pid)
        return DevnetEntry(path.name, "unreadable", str(path), pid=pid, error=str(exc))
    state: DevnetState
    if file.manager == ELSEWHERE:
        state = "remote"
    elif manager is not None:
        state = "running" if file.running else "starting"
    else:
        state = "stopped" if folder.stopped.exists() else "dead"
    return DevnetEntry(path.name, state, str(path), len(file.operators), pid)
