"""Installs a released version from git's history, with today's crate and dependencies."""

import io
import shlex
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

from grail import native

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("sdk", "enclave", "devnet")


def install(commit: str, folder: Path) -> Path:
    """Return a folder with the release's `python` and `grail`, like the `bin` of an environment."""
    packed = subprocess.check_output(["git", "archive", commit, *PACKAGES], cwd=ROOT)
    with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
        archive.extractall(folder, filter="data")
    shutil.copy(native._native.__file__, folder / "sdk" / "grail")
    paths = shlex.quote(":".join(str(folder / each) for each in PACKAGES))
    (programs := folder / "bin").mkdir()
    for name in ("python", "grail"):
        ours = shlex.quote(str(Path(sys.executable).with_name(name)))
        script = f'#!/bin/sh\nPYTHONPATH={paths}${{PYTHONPATH:+:$PYTHONPATH}} exec {ours} "$@"\n'
        (programs / name).write_text(script)
        (programs / name).chmod(0o700)
    asked = [programs / "python", "-c", "import grail; print(grail.__file__)"]
    assert subprocess.check_output(asked, text=True).startswith(str(folder))
    return programs
