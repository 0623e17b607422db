"""Runs a command in a sandbox whose file system is a folder of unpacked Debian packages.

The image for AWS Nitro is built there. The sandbox is made by bubblewrap, and has no network.
"""

from __future__ import annotations

import shutil
import subprocess
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from grail.errors import Unavailable

ISOLATION_FLAGS = ("--unshare-all", "--die-with-parent", "--clearenv")


@dataclass(frozen=True, slots=True)
class BuildSandbox:
    """A folder that commands see as their whole file system."""

    root: Path

    def run(
        self,
        command: Sequence[str],
        description: str,
        *,
        environment: Mapping[str, str],
        readable: Mapping[Path, str],
        writable: Mapping[Path, str],
        on_output: Callable[[str], None] = lambda _line: None,
    ) -> None:
        """Run a command in the sandbox.

        `readable` and `writable` map folders of this machine to their paths in the sandbox.
        `on_output` is called with each line of the command's output. Raises `Unavailable` with the
        last lines of output if the command fails.
        """
        bwrap = shutil.which("bwrap")
        if bwrap is None:
            raise Unavailable(
                f"{description}: bubblewrap is missing", hint="apt-get install bubblewrap"
            )
        flags = [*ISOLATION_FLAGS, "--tmpfs", "/"]
        for folder in sorted(self.root.iterdir()):
            flags += ["--ro-bind", str(folder), f"/{folder.name}"]
        flags += ["--proc", "/proc", "--dev", "/dev", "--tmpfs", "/tmp"]  # noqa: S108
        for name, value in environment.items():
            flags += ["--setenv", name, value]
        for option, paths in (("--ro-bind", readable), ("--bind", writable)):
            for host_path, sandbox_path in paths.items():
                flags += [option, str(host_path), sandbox_path]
        lines = deque[str](maxlen=30)
        with subprocess.Popen(
            ["nice", "-n", "10", bwrap, *flags, "--", *command],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        ) as process:
            assert process.stdout is not None
            for line in process.stdout:
                lines.append(line)
                on_output(line)
        if process.returncode != 0:
            raise Unavailable(f"{description}:\n{''.join(lines).strip()}")
