"""Reads from a devnet's folder which process manages the devnet, and which of its processes run."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from grail.storage.this_system import system

MANAGER_FILE = "manager.json"
"""The file in a devnet's folder that names its manager, the process that runs the devnet."""

PROCESSES_FILE = "processes.json"
"""The file in a devnet's folder that lists the processes which its manager has started."""

ProcessState = Literal["running", "paused", "dead"]


@dataclass(frozen=True, slots=True)
class Manager:
    """The process that owns a network.

    `started` is its start time. `daemon` says that the process does nothing but run the network.
    """

    pid: int
    started: int
    daemon: bool


def place_of(folder: Path) -> int:
    """The inode of a folder, by which a copy of the folder is recognised.

    A copy must be recognised because its files name the processes of the original.
    """
    return folder.stat().st_ino


def read_manager(folder: Path) -> Manager | None:
    """Return the process that owns the devnet in a folder, or None if that process has ended."""
    try:
        body = json.loads((folder / MANAGER_FILE).read_bytes())
        manager = Manager(int(body["pid"]), int(body["start_time"]), body["daemon"] is True)
        if body.get("place") not in (None, place_of(folder)):
            return None  # this folder is a copy; that process owns the original folder
    except (OSError, ValueError, KeyError, TypeError):
        return None
    return manager if system.read_start_time(manager.pid) == manager.started else None


def read_process_state(pid: int, started: int) -> ProcessState:
    """Return the state of the process with this id and start time. A zombie is dead."""
    if system.read_start_time(pid) != started:
        return "dead"
    import psutil  # a browser has neither psutil nor a devnet's processes

    try:
        status = psutil.Process(pid).status()
    except psutil.NoSuchProcess:
        return "dead"
    return "paused" if status == psutil.STATUS_STOPPED else "running"


def read_process_states(folder: Path) -> dict[str, ProcessState]:
    """Return the states of a devnet's processes, by names such as `operator-01/host`.

    The result is empty if the list of processes is missing or damaged.
    """
    try:
        records = json.loads((folder / PROCESSES_FILE).read_bytes())
        return {
            str(record["name"]): read_process_state(int(record["pid"]), int(record["started"]))
            for record in records
        }
    except (OSError, ValueError, KeyError, TypeError):
        return {}
