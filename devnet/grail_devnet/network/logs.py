"""Reads a devnet's logs. They matter most after a failure, so the devnet need not run."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path

from grail.errors import GrailError, InvalidInput, Unavailable
from grail.storage import network_file
from grail.storage.network_file import Operator
from grail_devnet.backend import backends
from grail_devnet.backend.processes import CONTAINERS_FILE, read_last_lines
from grail_devnet.network import clusters
from grail_devnet.network.listing import list_devnets


def find_folder(name: str | None) -> Path:
    """Return the folder of a devnet in any state. Raises `Unavailable` and `InvalidInput`.

    Without a name, this is the devnet that other commands use. If none runs, it is `default`, or
    the only devnet.
    """
    names = [devnet.name for devnet in list_devnets()]
    if name not in names and (name is not None or not names or network_file.running()):
        return network_file.find(name).folder  # or its error, if there is no such devnet
    if name is None:
        if len(names) > 1 and "default" not in names:
            raise InvalidInput(
                f"several devnets exist: {', '.join(names)}", hint="choose one with --name"
            )
        name = names[0] if len(names) == 1 else "default"
    return network_file.get_network_folder(name)


def _read_all_logs(folder: Path, lines: int) -> dict[str, str]:
    """Return the last lines of each log, by names such as `operator-01/host` or `manager`."""
    logs = {
        _get_process_name(path): read_last_lines(path, lines)
        for path in sorted(folder.glob("logs/*.log"))
    }
    if (folder / CONTAINERS_FILE).exists():
        logs |= _read_container_logs(folder, lines)
    return logs


def _get_process_name(log: Path) -> str:
    node, _, process = log.stem.rpartition(".")
    return f"{node}/{process}" if node else process


def _read_container_logs(folder: Path, lines: int) -> dict[str, str]:
    """The container engine has the newest lines of running enclaves."""
    try:
        with closing(backends.attach_backend(folder)) as backend:
            return {
                each.name: backend.read_logs(each.name, lines) for each in backend.list_processes()
            }
    except Unavailable:  # the engine is down, but the files are still worth reading
        return {}


def _select_logs(folder: Path, logs: dict[str, str], name: str) -> dict[str, str]:
    """Return the logs of a node, a zone, an operator, or one process. Raises `InvalidInput`."""
    operators: Sequence[Operator] = ()
    with suppress(GrailError):  # a start writes this file last
        operators = network_file.load(folder).operators
    names = set(clusters.expanded(name, operators))
    selected = {
        process: text for process, text in logs.items() if names & {process, _get_node(process)}
    }
    if not selected:
        nodes = ", ".join(dict.fromkeys(map(_get_node, logs)))
        raise InvalidInput(
            f"unknown node: no node is called {name[:60]!r}", hint=f"available: {nodes}"
        )
    return selected


def _get_node(process_name: str) -> str:
    return process_name.partition("/")[0]


def read_logs_as_text(folder: Path, name: str | None, lines: int) -> str:
    """Return the last lines of the logs with this name, or of all logs. Raises `InvalidInput`.

    If there are several logs, each has a heading.
    """
    logs = _read_all_logs(folder, lines)
    if name is not None:
        logs = _select_logs(folder, logs, name)
        if len(logs) == 1:
            return logs.popitem()[1]
    return "\n".join(f"== {process} ==\n{text}" for process, text in logs.items())
