"""Reports the end of a devnet's processes: one that is killed cannot write that to its own log."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterable

from grail_devnet.backend.processes import Process

WRAPPER_SIGNAL_OFFSET = 128
"""A sandbox or a container engine exits with this number plus the signal that ended its child."""


def describe_exit(name: str, exit_code: int | None) -> str:
    """Return a log line for a process that has ended."""
    if exit_code is None:
        return f"{name} has ended"
    number = -exit_code if exit_code < 0 else exit_code - WRAPPER_SIGNAL_OFFSET
    if number == signal.SIGKILL:
        return f"{name} was killed by SIGKILL, from a user, a program or the out-of-memory killer"
    if number in set(signal.Signals):
        return f"{name} was terminated by {signal.Signals(number).name}"
    return f"{name} stopped with exit code {exit_code}"


class ExitWatcher:
    """Describes each process's end once. `get_exit_code` takes the name of a process."""

    def __init__(self, get_exit_code: Callable[[str], int | None]) -> None:
        self._get_exit_code = get_exit_code
        self._ended: set[Process] = set()
        self._reported: set[Process] = set()

    def describe_new_exits(self, processes: Iterable[Process]) -> list[str]:
        """Return a line for each of these processes whose end no earlier call has described."""
        lines = []
        for process in processes:
            if process in self._reported or process.alive:
                continue
            exit_code = self._get_exit_code(process.name)
            # A wrapper learns the exit code a moment after its child's end.
            if exit_code is not None or process in self._ended:
                self._reported.add(process)
                lines.append(describe_exit(process.name, exit_code))
            self._ended.add(process)
        return lines
