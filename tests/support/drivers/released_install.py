"""Installs a released version from git's history, with today's dependencies.

A dependency that has been dropped since comes from the release's lock file.
"""

import fcntl
import io
import os
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import metadata
from pathlib import Path

from grail import native
from grail.storage.private_files import cache_root, ensure_private_folder
from grail_devnet.bitcoin_core import bitcoind_binary

ROOT = Path(__file__).resolve().parents[3]
PACKAGES = ("sdk", "enclave", "devnet")
UV = ROOT / ".tools" / "bin" / "uv"
CRATE = "sdk/native"


def _unpack(commit: str, folder: Path, *files: str) -> None:
    packed = subprocess.run(["git", "archive", commit, *files], cwd=ROOT, stdout=-1, check=False)
    assert not packed.returncode, f"this clone lacks {commit}: run `git fetch --unshallow`"
    folder.mkdir(parents=True, exist_ok=True)
    with tarfile.open(fileobj=io.BytesIO(packed.stdout)) as archive:
        archive.extractall(folder, filter="data")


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
    """Return a folder with the release's `python` and `grail`, which use today's crate and node."""
    _unpack(commit, folder, *PACKAGES, "pyproject.toml", "uv.lock")
    shutil.copy(native._native.__file__, folder / "sdk" / "grail")
    paths = shlex.quote(
        ":".join(str(folder / each) for each in (*PACKAGES, install_dropped(folder)))
    )
    # Otherwise a release would build its own node whenever today's build options differ.
    node = shlex.quote(str(bitcoind_binary.find()))
    variables = f"BITCOIND={node} PYTHONPATH={paths}${{PYTHONPATH:+:$PYTHONPATH}}"
    (programs := folder / "bin").mkdir()
    for name in ("python", "grail"):
        ours = shlex.quote(str(Path(sys.executable).with_name(name)))
        (programs / name).write_text(f'#!/bin/sh\n{variables} exec {ours} "$@"\n')
        (programs / name).chmod(0o700)
    asked = [programs / "python", "-c", "import grail; print(grail.__file__)"]
    assert subprocess.check_output(asked, text=True).startswith(str(folder))
    return programs


@contextmanager
def _locked(name: str) -> Iterator[Path]:
    """Yield a path in the cache, which no other process writes meanwhile."""
    folder = ensure_private_folder(cache_root() / "released")
    with (folder / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield folder / name


def files_of(commit: str) -> Path:
    """Return a folder of the cache with all files of a release."""
    with _locked(commit) as folder:
        if not folder.exists():
            _unpack(commit, partial := folder.with_suffix(".partial"))
            partial.rename(folder)
    return folder


def crate_of(commit: str) -> Path:
    """Return a release's compiled crate. Releases with equal sources share one build."""
    tree = subprocess.check_output(["git", "rev-parse", f"{commit}:{CRATE}"], cwd=ROOT, text=True)
    with _locked(f"{tree.strip()}.so") as crate:
        if not crate.exists():
            differs = subprocess.call(["git", "diff", "--quiet", commit, "--", CRATE], cwd=ROOT)
            built = _build(commit) if differs else native._native.__file__
            Path(shutil.copy(built, crate.with_suffix(".partial"))).rename(crate)
    return crate


def _build(commit: str) -> Path:
    """Build as `make setup` does, in a copy of its folder, which has the compiled dependencies."""
    print(f"building the crate of {commit}, once", file=sys.stderr)
    folder = files_of(commit)
    with tempfile.TemporaryDirectory() as target:
        if (ours := ROOT / CRATE / "target").exists():
            shutil.copytree(ours, target, dirs_exist_ok=True)
        (folder / CRATE / "src/lib.rs").touch()  # else cargo takes today's build for a newer one
        build = [sys.executable, "setup.py", "--quiet", "build_rust", "--inplace", "--release"]
        subprocess.run(build, cwd=folder, env=os.environ | {"CARGO_TARGET_DIR": target}, check=True)
    [built] = folder.glob("sdk/grail/_native*.so")
    return built.rename(folder / built.name)


def import_path(commit: str) -> list[Path]:
    """Return the folders that a PYTHONPATH needs for a release with its own crate."""
    folder, crate = files_of(commit), crate_of(commit)
    with _locked(commit):
        if not (link := folder / "sdk/grail/_native.abi3.so").exists():
            install_dropped(folder)
            link.hardlink_to(crate)
    return [folder / each for each in (*PACKAGES, "dropped")]
