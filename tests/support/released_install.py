"""Installs a released version from git's history, with today's crate and dependencies.

A dependency that has been dropped since comes from the release's lock file.
"""

import io
import shlex
import shutil
import subprocess
import sys
import tarfile
from importlib import metadata
from pathlib import Path

from grail import native

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("sdk", "enclave", "devnet")
UV = ROOT / ".tools" / "bin" / "uv"


def install_dropped(folder: Path) -> Path:
    """Install what the lock file in `folder` has and this environment lacks. Return its folder."""
    export = [UV, "export", "--quiet", "--frozen", "--no-default-groups", "--no-emit-project"]
    export += [f"--no-emit-package={each.name}" for each in metadata.distributions()]
    wanted = subprocess.check_output([*export, "--python", sys.executable], cwd=folder)
    add = [UV, "pip", "install", "--quiet", "--python", sys.executable, "--require-hashes"]
    subprocess.run(
        [*add, "--no-deps", "--target=dropped", "-r", "-"], input=wanted, cwd=folder, check=True
    )
    return folder / "dropped"


def install(commit: str, folder: Path) -> Path:
    """Return a folder with the release's `python` and `grail`, like the `bin` of an environment."""
    files = (*PACKAGES, "pyproject.toml", "uv.lock")
    packed = subprocess.check_output(["git", "archive", commit, *files], cwd=ROOT)
    with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
        archive.extractall(folder, filter="data")
    shutil.copy(native._native.__file__, folder / "sdk" / "grail")
    paths = shlex.quote(
        ":".join(str(folder / each) for each in (*PACKAGES, install_dropped(folder)))
    )
    (programs := folder / "bin").mkdir()
    for name in ("python", "grail"):
        ours = shlex.quote(str(Path(sys.executable).with_name(name)))
        script = f'#!/bin/sh\nPYTHONPATH={paths}${{PYTHONPATH:+:$PYTHONPATH}} exec {ours} "$@"\n'
        (programs / name).write_text(script)
        (programs / name).chmod(0o700)
    asked = [programs / "python", "-c", "import grail; print(grail.__file__)"]
    assert subprocess.check_output(asked, text=True).startswith(str(folder))
    return programs
