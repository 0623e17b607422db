"""Python code in an enclave's sandbox, started by itself or forked."""

from __future__ import annotations

import contextlib
import time
from dataclasses import replace
from pathlib import Path

import pytest

from grail_devnet.backend import sandbox
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.backend.sandbox import Confined
from grail_devnet.image import launch
from grail_devnet.image.measure import Image

FOUND = sandbox.find()

needs_all = pytest.mark.skipif(bool(FOUND.missing), reason="; ".join(FOUND.missing))

ROOT = Path("/image")

PARENT = """
import sys
from grail_enclave import forking
def load():
    exec({imports!r}, {{}})
    return lambda command: exec(command[-1], {{}}) or 0
sys.exit(forking.main(sys.argv[1:], load))
"""


def confined(image: Image, run_folder: Path, code: str) -> Confined:
    return FOUND.confined(
        launch.build_python_command(image, ROOT, "-c", code),
        launch.build_environment(ROOT),
        readable={image.folder: str(ROOT)},
        writable={run_folder: "/run"},
    )


def forkable(image: Image, run_folder: Path, code: str, imports: str = "") -> Confined:
    """The same command with a parent, which runs the code `imports` before it forks."""
    alone = confined(image, run_folder, code)
    parent = confined(image, run_folder, PARENT.format(imports=imports))
    return replace(alone, parent=replace(parent, writable={}))


def parent_of(pid: int) -> int:
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def holding(text: str) -> list[int]:
    """Processes in whose command line a text stands."""
    found = []
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if text.encode() in (path / "cmdline").read_bytes():
                found.append(int(path.name))
    return found


def wait_for_up(backend: ProcessBackend, name: str) -> None:
    deadline = time.monotonic() + 20
    while "up" not in backend.read_logs(name):
        assert time.monotonic() < deadline
        time.sleep(0.01)


def skip_if_not_forked(backend: ProcessBackend) -> None:
    """Skip on a machine that gives a sandbox no capabilities, as Ubuntu's AppArmor profile does."""
    log = (backend.folder / "logs" / "forking.log").read_text()
    if "PermissionError" in log and "refuses unshare" in log:
        pytest.skip("this machine refuses namespaces inside bubblewrap")
    assert log == ""
