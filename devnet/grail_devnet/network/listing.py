"""Lists the devnets in the state folder, from their files alone."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from grail.errors import GrailError
from grail.storage import network_file
from grail.storage.devnet_problems import find_outage
from grail.storage.devnet_processes import read_manager
from grail.storage.network_file import FILE, NAME, get_networks_root, load

DevnetState = network_file.DevnetState | Literal["unreadable"]


@dataclass(frozen=True, slots=True)
class DevnetEntry:
    """A devnet. `pid` is the process that runs it, and `error` says why it is unreadable.

    `problem` says why a running devnet cannot work, if its files and processes show that.
    """

    name: str
    state: DevnetState
    folder: str
    operators: int | None = None
    pid: int | None = None
    error: str = ""
    problem: str = ""


def list_devnets() -> list[DevnetEntry]:
    """Return all devnets by name, including those that have ended or are damaged."""
    paths = sorted(get_networks_root().iterdir())
    return [_read_entry(path) for path in paths if path.is_dir() and NAME.fullmatch(path.name)]


def _read_entry(path: Path) -> DevnetEntry:
    manager = read_manager(path)
    pid = manager.pid if manager else None
    try:
        state = network_file.read_devnet_state(path)
        file = load(path) if (path / FILE).exists() else None
        outage = find_outage(file) if file and state == "running" else None
    except (GrailError, OSError) as exc:
        return DevnetEntry(path.name, "unreadable", str(path), pid=pid, error=str(exc))
    operators = len(file.operators) if file else None
    return DevnetEntry(path.name, state, str(path), operators, pid, problem=str(outage or ""))
