"""Finds what is wrong with a devnet from its files and processes alone, without any request."""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from grail.errors import GrailError
from grail.runtime.web_wording import add_web_wording
from grail.storage import network_file
from grail.storage.devnet_processes import ProcessState, read_manager, read_process_states
from grail.storage.network_file import NetworkFile

NODE_PROCESS = "bitcoind/bitcoind"

NODE_MIN_FREE_BYTES = 200_000_000
"""With less free space, a full disk is the likely reason why the node has ended."""

HOSTS_MIN_FREE_BYTES = 2**20
"""With less free space, hosts cannot reliably store their enclaves' votes."""


@dataclass(frozen=True, slots=True)
class DevnetProblem:
    """What is wrong with a network, and what to do about it."""

    reason: str
    hint: str

    def __str__(self) -> str:
        return f"{self.reason}: {self.hint}" if self.hint else self.reason


def find_outage(file: NetworkFile) -> DevnetProblem | None:
    """Return the problem that stops the whole devnet, if there is one.

    `file` may be outdated: this also notices that the devnet was deleted, or that it has moved.
    """
    return _find_ended_devnet(file) or _find_stopped_node(file) or _find_full_disk(file)


def _find_ended_devnet(file: NetworkFile) -> DevnetProblem | None:
    folder = file.folder
    name = file.name
    if not folder.exists():
        return DevnetProblem(f"devnet {name!r} was deleted", "start a new one, and connect again")
    if hint := network_file.format_busy_manager_hint(folder):
        return DevnetProblem(f"devnet {name!r} is not running", hint)
    try:
        current_file = network_file.load(folder)
    except GrailError:
        return None
    if current_file.token != file.token:
        hint = "connect again, and open your wallets there"
        return DevnetProblem(f"a new devnet has replaced {name!r}", hint)
    if not current_file.running:
        hint = f"resume it with `{network_file.format_start_command(folder)}`, and try again"
        return DevnetProblem(f"devnet {name!r} is not running", hint)
    if current_file.node_url != file.node_url:
        reason = f"the node of devnet {name!r} is at {current_file.node_url}"
        return DevnetProblem(reason, "connect again, using the devnet's name")
    return None


def _find_stopped_node(file: NetworkFile) -> DevnetProblem | None:
    state = read_process_states(file.folder).get(NODE_PROCESS, "running")  # or the user's own
    if state == "running":
        return None
    [problem] = describe_stopped_processes(file.folder, {NODE_PROCESS: state})
    if state == "dead" and _has_less_free_space(file.folder / "node", NODE_MIN_FREE_BYTES):
        hint = f"free some space on the disk of {file.folder}; then {problem.hint}"
        return DevnetProblem(f"{problem.reason}, and its disk is almost full", hint)
    return problem


def _find_full_disk(file: NetworkFile) -> DevnetProblem | None:
    if not _has_less_free_space(file.folder / "hosts", HOSTS_MIN_FREE_BYTES):
        return None
    return DevnetProblem(
        "the disk is full, so the operators cannot store their votes",
        f"free some space on the disk of {file.folder}",
    )


def _has_less_free_space(folder: Path, limit: int) -> bool:
    with suppress(OSError):
        return shutil.disk_usage(folder).free < limit
    return False


_START_OPERATORS_HINT = add_web_wording(
    "first {how}, to bring the operators back",
    web="press Start under Operators (POST operators/NAME/start)",
)


def describe_stopped_processes(
    folder: Path, states: Mapping[str, ProcessState]
) -> list[DevnetProblem]:
    """Return a problem for the dead processes among `states`, and one for the paused ones."""
    problems = []
    if dead_nodes := _list_nodes(name for name in states if states[name] == "dead"):
        manager = read_manager(folder)
        if manager is not None and manager.daemon and network_file.is_in_state_folder(folder):
            hint = f"run `{network_file.format_start_command(folder)}`"
        else:  # only the manager can start processes
            hint = f'call devnet.restart("{dead_nodes[0]}") in the Python program that runs it'
            hint += ", and likewise for the others" * (len(dead_nodes) > 1)
        if NODE_PROCESS not in dead_nodes:
            hint = _START_OPERATORS_HINT.format(how=hint)
        problems.append(DevnetProblem(f"{format_subject(dead_nodes)} dead", hint))
    if paused_nodes := _list_nodes(name for name in states if states[name] == "paused"):
        hint = f"run {format_devnet_command(folder, 'resume', paused_nodes[0])}"
        hint += ", and likewise for the others" * (len(paused_nodes) > 1)
        problems.append(DevnetProblem(f"{format_subject(paused_nodes)} paused", hint))
    return problems


def _list_nodes(process_names: Iterable[str]) -> list[str]:
    return sorted({name.partition("/")[0] for name in process_names})


def format_subject(names: Sequence[str]) -> str:
    """Return the start of a sentence, such as "operator-01, operator-02 are"."""
    return f"{', '.join(names)} {'is' if len(names) == 1 else 'are'}"


def format_devnet_command(folder: Path, verb: str, argument: str = "") -> str:
    """Return the command that acts on the devnet in a folder, or the call if no command can."""
    if network_file.is_in_state_folder(folder):
        words = filter(None, ("grail devnet", verb, argument, "--name", folder.name))
        return f"`{' '.join(words)}`"
    return f'devnet.{verb}("{argument}")' if argument else f"devnet.{verb}()"
