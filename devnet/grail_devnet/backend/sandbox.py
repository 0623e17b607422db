"""Runs an enclave in a sandbox, where it can use only its read-only image and its sockets.

The sandbox is made by bubblewrap, or by the container engine if operators are containers. The
enclave has no network, no capabilities, and no access to other processes, or to the machine's files
and environment. A seccomp filter limits its system calls (`seccomp_filter`). But the machine's
owner can still read the enclave's memory (threat D16).
"""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from grail.errors import Unavailable
from grail_devnet.backend import seccomp_filter

ALONE = (
    *("--unshare-user", "--unshare-ipc", "--unshare-pid", "--unshare-net", "--unshare-uts"),
    *("--unshare-cgroup-try", "--cap-drop", "ALL", "--new-session"),
    *("--as-pid-1", "--clearenv"),
)
"""Bubblewrap's options for namespaces and capabilities. With `--as-pid-1`, the sandbox has no
additional process.

`--die-with-parent` is not used. It could kill bubblewrap while its child still waits for a message
from bubblewrap, and the child would wait forever. Instead, once the command runs, the module
`processes` tells the kernel to kill bubblewrap when the devnet's process ends."""

PROBE_SECONDS = 10.0


@dataclass(frozen=True, slots=True)
class Confined:
    """A command in a sandbox.

    - `readable`, `writable`: the machine's files that the command can use, by path. The values are
      their paths in the sandbox.
    - `bwrap`: the path of bubblewrap, or None if a container engine makes the sandbox.
    - `filter`: the filter for system calls, or None.
    - `parent`: a command that can fork this command, or None (`forked_enclaves`).
    """

    command: tuple[str, ...]
    environment: Mapping[str, str]
    readable: Mapping[Path, str]
    writable: Mapping[Path, str]
    bwrap: str | None = None
    filter: bytes | None = None
    parent: Confined | None = None

    def argv(self, info: int, program: int | None) -> list[str]:
        """Return the command line for bubblewrap.

        Bubblewrap writes the command's process id to the file descriptor `info`, and reads the
        filter from the file descriptor `program`.
        """
        assert self.bwrap is not None
        flags = ["--info-fd", str(info)]
        if program is not None:
            flags += ["--seccomp", str(program)]
        flags += [*self.isolation(), *self.mounts(), "--remount-ro", "/", "--chdir", "/"]
        return [self.bwrap, *flags, "--", *self.command]

    def isolation(self) -> list[str]:
        """Return bubblewrap's options for namespaces, capabilities and the environment."""
        flags = list(ALONE)
        for name, value in self.environment.items():
            flags += ["--setenv", name, value]
        return flags

    def mounts(self, root: str = "") -> list[str]:
        """Return bubblewrap's options that put the command's files into the folder `root`."""
        flags = []
        for option, paths in (("--ro-bind", self.readable), ("--bind", self.writable)):
            for host_path, sandbox_path in paths.items():
                flags += [option, str(host_path), root + sandbox_path]
        return flags


@dataclass(frozen=True, slots=True)
class Sandbox:
    """The parts of the sandbox that work on this machine. `missing` describes the other parts.

    With `engine`, a container engine makes the sandbox, without bubblewrap.
    """

    bwrap: str | None
    filter: bytes | None
    missing: tuple[str, ...] = ()
    engine: bool = False

    @property
    def confines(self) -> bool:
        """Whether commands can run in a sandbox on this machine."""
        return self.engine or self.bwrap is not None

    def confined(
        self,
        command: Sequence[str],
        environment: Mapping[str, str],
        *,
        readable: Mapping[Path, str],
        writable: Mapping[Path, str],
    ) -> Confined:
        """Return a command that runs in a sandbox with only these files.

        `readable` and `writable` map paths on this machine to paths in the sandbox. Raises
        `Unavailable` if there is no sandbox on this machine.
        """
        if not self.confines:
            raise Unavailable("bubblewrap cannot be used", hint="; ".join(self.missing))
        return Confined(tuple(command), environment, readable, writable, self.bwrap, self.filter)


CONTAINERS = Sandbox(None, None, engine=True)
"""The sandbox of a network whose operators are containers."""


def find() -> Sandbox:
    """Find out which parts of the sandbox work on this machine."""
    missing = []
    bpf_program = None
    try:
        bpf_program = seccomp_filter.program()
    except Unavailable as exc:
        missing.append(f"no filter for system calls (seccomp): {exc} ({exc.hint})")
    bwrap = shutil.which("bwrap")
    if bwrap is None:
        missing.append("no bubblewrap (install Debian's package bubblewrap)")
        return Sandbox(None, None, tuple(missing))
    failure = _probe_bubblewrap(bwrap)
    if failure is not None:
        missing.append(f"bubblewrap was denied: {failure} (it needs user namespaces)")
        return Sandbox(None, None, tuple(missing))
    return Sandbox(bwrap, bpf_program, tuple(missing))


def _probe_bubblewrap(bwrap: str) -> str | None:
    """Return the reason why bubblewrap does not work on this machine, or None if it works."""
    command = [bwrap, *ALONE, "--ro-bind", "/", "/", "--", "/bin/true"]
    try:
        process = subprocess.run(
            command, capture_output=True, text=True, timeout=PROBE_SECONDS, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as exc:
        return str(exc)[:200]
    if process.returncode == 0:
        return None
    return (process.stderr.strip().splitlines() or [f"exit code {process.returncode}"])[-1][:200]


def lacks(file: Path) -> tuple[str, ...]:
    """Return the missing parts of the sandbox, as recorded in a file when the devnet started."""
    try:
        missing = json.loads(file.read_text())["missing"]
        return tuple(str(feature) for feature in missing)
    except (OSError, ValueError, KeyError, TypeError) as exc:
        return (f"unknown, cannot read {file.name}: {type(exc).__name__}",)
