"""Runs a command in a sandbox whose file system is a folder of unpacked Debian packages.

The image for AWS Nitro is built there. The sandbox is made by bubblewrap, and has no network.
"""

from __future__ import annotations

import re
import shutil
import subprocess
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from grail.errors import Unavailable

ISOLATION_FLAGS = ("--unshare-all", "--die-with-parent", "--clearenv")

NAMESPACE_ERROR = re.compile(r"^bwrap: .*(uid map|loopback|namespace)", re.MULTILINE)
"""What bubblewrap prints if it may not create or set up its namespaces."""

APPARMOR_SETTING = Path("/proc/sys/kernel/apparmor_restrict_unprivileged_userns")
"""Contains 1 where AppArmor restricts user namespaces, as on Ubuntu since 24.04."""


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
        hidden: Sequence[str] = (),
        on_output: Callable[[str], None] = lambda _line: None,
    ) -> None:
        """Run a command in the sandbox.

        `readable` and `writable` map folders of this machine to their paths in the sandbox.
        `hidden` are folders below those paths that appear empty. `on_output` is called with each
        line of the command's output. Raises `Unavailable` with the last lines of output if the
        command fails.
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
        for sandbox_path in hidden:
            flags += ["--tmpfs", sandbox_path]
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
            raise _explain_failure(description, "".join(lines).strip())


def _explain_failure(description: str, output: str) -> Unavailable:
    if not NAMESPACE_ERROR.search(output):
        return Unavailable(f"{description}:\n{output}")
    if APPARMOR_SETTING.exists() and APPARMOR_SETTING.read_text().strip() == "1":
        return Unavailable(
            f"{description}: AppArmor blocks bubblewrap's namespaces:\n{output}",
            hint=f"allow them for the build with `sudo sysctl kernel.{APPARMOR_SETTING.name}=0`, "
            "and set it to 1 again afterwards. A container also needs --privileged",
        )
    return Unavailable(
        f"{description}:\n{output}",
        hint="the build needs user namespaces; a container needs --privileged for them",
    )
