"""Builds the course as a static JupyterLite site, into build/lite/site. `make lite` runs it.

All tools are installed below build/lite. The site has its own Pyodide with its own lock file, so
the page asks no other host, and the kernel loads Grail Pro when a cell imports it.
"""

from __future__ import annotations

import argparse
import asyncio
import hashlib
import json
import os
import platform
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import IO, Any, cast

import packages
import pages

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent
BUILD = ROOT / "build" / "lite"
SITE = BUILD / "site"
DOCS = ROOT / "build" / "site"

COMPILERS = ("rust=1.93.1", "rust-std-wasm32-unknown-emscripten=1.93.1", "emscripten=4.0.9")
"""Packages of conda-forge. Emscripten brings Node.js and npm."""

LOCKED = HERE / "compilers.txt"
"""These packages and their dependencies: a comment, then names, versions, builds and hashes."""

PYODIDE = "314.0.8"
PYODIDE_SHA256 = "9a52704e0ae5b07aaacb8e4fed9f1658e8024694a078695ea45ac79dee4cefcb"
RUNTIME = ("pyodide.mjs", "pyodide.asm.mjs", "pyodide.asm.wasm", "python_stdlib.zip")

KERNEL = Path(sys.prefix, "share/jupyter/labextensions/@jupyterlite/pyodide-kernel-extension")

SETTINGS = {
    "@jupyterlab/apputils-extension:themes": {"adaptive-theme": True},
    "@jupyterlab/docmanager-extension:plugin": {"autosaveInterval": 2},
}
"""The page is light or dark like the system, and saves a changed notebook within two seconds."""


def say(text: str) -> None:
    """Show progress."""
    print(f"lite: {text}", file=sys.stderr, flush=True)


def run(*command: str | Path) -> None:
    """Run a tool in the build's folder, and show its stderr. Its failure ends the build."""
    path = f"{BUILD / 'tools' / 'bin'}{os.pathsep}{os.environ['PATH']}"
    env = os.environ | {"PATH": path}
    done = subprocess.run(
        command, cwd=BUILD, env=env, stdout=subprocess.PIPE, text=True, check=False
    )
    if done.returncode:
        sys.exit(f"{done.stdout}lite: {Path(command[0]).name} failed; its message is above")


def emptied(folder: Path) -> Path:
    """Make the folder anew."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    return folder


def solved(specs: Sequence[str]) -> list[Any]:
    """The packages of conda-forge that these specifications need."""
    rattler = import_module("rattler")
    system = rattler.VirtualPackage.detect()
    return list(asyncio.run(rattler.solve(["conda-forge"], specs, virtual_packages=system)))


def lock_line(package: Any) -> str:
    """A package's line in the lock file of the compilers."""
    return f"{package.name.normalized} {package.version} {package.build} {package.sha256.hex()}"


def lock_compilers() -> None:
    """Write the lock file anew, with the newest dependencies of the compilers."""
    head = LOCKED.read_text().splitlines()[0]
    LOCKED.write_text("\n".join([head, *sorted(map(lock_line, solved(COMPILERS))), ""]))


def install_compilers() -> None:
    """Install the locked Rust and Emscripten, unless they are there."""
    tools, wanted = BUILD / "tools", LOCKED.read_text()
    if (tools / LOCKED.name).exists() and (tools / LOCKED.name).read_text() == wanted:
        return
    say("installing Rust and Emscripten")
    lines = wanted.splitlines()[1:]
    found = solved(["{} =={} {}".format(*line.split()) for line in lines])
    if others := sorted({*map(lock_line, found)} - {*lines}):
        sys.exit(f"lite: conda-forge offers what {LOCKED.name} does not list: {', '.join(others)}")
    # It compares each download with the package's hash.
    asyncio.run(import_module("rattler").install(found, tools, show_progress=sys.stderr.isatty()))
    shutil.copy(LOCKED, tools)


def fetch_pyodide(folder: Path) -> None:
    """Fetch Pyodide from npm, and put its runtime and its lock file into the folder."""
    packed = BUILD / f"pyodide-{PYODIDE}.tgz"
    if not packed.exists():
        run("npm", "pack", "--silent", f"pyodide@{PYODIDE}")
    if (got := hashlib.sha256(packed.read_bytes()).hexdigest()) != PYODIDE_SHA256:
        packed.unlink()
        sys.exit(f"lite: {packed.name} has the SHA-256 {got}, expected {PYODIDE_SHA256}")
    with tarfile.open(packed) as archive:
        for name in (*RUNTIME, packages.LOCK):
            member = cast("IO[bytes]", archive.extractfile(f"package/{name}"))
            (folder / name).write_bytes(member.read())


def fetch_wheels() -> list[Path]:
    """Fetch the locked wheels, and return them with those of JupyterLite's kernel."""
    folder, locked = BUILD / "wheels", HERE / "wheels.txt"
    if not (folder / locked.name).exists() or (folder / locked.name).read_text() != (
        locked.read_text()
    ):
        target = ["--python-version=3.14", f"--platform={packages.PLATFORM}"]
        options = ["--quiet", "--no-deps", "--only-binary=:all:", "--require-hashes", *target]
        run(sys.executable, "-m", "pip", "download", *options, "-r", locked, "-d", emptied(folder))
        shutil.copy(locked, folder)
    kernel = [each for each in KERNEL.glob("static/pypi/*.whl") if "widgets" not in each.name]
    return sorted([*folder.glob("*.whl"), *kernel])


def build_runtime(folder: Path, distribution: str) -> None:
    """Put Pyodide and all packages into the folder, with bytecode and prepared keys."""
    fetch_pyodide(folder)
    lock = json.loads((folder / packages.LOCK).read_text())
    wheels = [*fetch_wheels(), packages.own_wheel(ROOT, BUILD / "_native.wasm", BUILD)]
    extras = {}
    if distribution:
        try:
            extras = packages.fetch_extras(lock["packages"], distribution, folder)
        except (OSError, ValueError) as error:
            sys.exit(f"lite: no pandas and matplotlib from {distribution}: {error}")
    packages.publish(wheels, lock["info"], extras, folder)
    say("computing bytecode and keys")
    prepared = BUILD / "prepared.zip"
    run("node", HERE / "prepare.mjs", folder, HERE / "prepare.py", prepared)
    packages.add_prepared(prepared, folder)


def build_site(distribution: str, manual: str, *, with_manual: bool) -> None:
    """Write the first page, and JupyterLite with the notebooks below it."""
    config = emptied(BUILD / "config")
    build_runtime(emptied(config / "static" / "pyodide"), distribution)
    pages.write_notebooks(ROOT, emptied(config / "files"), manual)
    kernel = {
        "pyodideUrl": "./static/pyodide/pyodide.mjs",
        "disablePyPIFallback": True,
        "loadPyodideOptions": {"packages": packages.KERNEL},
    }
    settings = {
        "appName": "Grail Pro",
        "exposeAppInBrowser": True,  # for tests
        "litePluginSettings": {"@jupyterlite/pyodide-kernel-extension:kernel": kernel},
    }
    (config / "jupyter-lite.json").write_text(json.dumps({"jupyter-config-data": settings}))
    (config / "overrides.json").write_text(json.dumps(SETTINGS))
    say("building JupyterLite")
    fresh = emptied(BUILD / "site.next")
    options = ["--no-sourcemaps", "--no-unused-shared-packages", "--log-level=WARN"]
    options += [f"--apps={name}" for name in ("notebooks", "tree", "edit")]
    options += [f"--lite-dir={config}", f"--output-dir={fresh / pages.JUPYTER}"]
    (BUILD / ".jupyterlite.doit.db").unlink(missing_ok=True)
    run(Path(sys.executable).with_name("jupyter-lite"), "build", *options)
    (fresh / "index.html").write_text(pages.first_page(ROOT, manual), encoding="utf-8")
    if with_manual:
        pages.copy_manual(DOCS, fresh)
    shutil.rmtree(SITE, ignore_errors=True)
    fresh.rename(SITE)


def main() -> None:
    """Install the tools, and build."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pyodide", default="", help="URL or folder of Pyodide's distribution")
    parser.add_argument("--manual", default="", help="URL of the manual, for links")
    parser.add_argument("--with-manual", action="store_true", help="copy the manual into the site")
    parser.add_argument("--lock", action="store_true", help=f"write {LOCKED.name} anew first")
    given = parser.parse_args()
    if (platform.system(), platform.machine()) != ("Linux", "x86_64") or not shutil.which("cc"):
        sys.exit("lite: the build needs Linux on x86-64 with a C compiler; the site runs anywhere")
    if given.with_manual and not (DOCS / "index.html").exists():
        sys.exit("lite: the manual is not built; run `make docs` first")
    if given.lock:
        lock_compilers()
    install_compilers()
    say("compiling the crate (ten minutes the first time)")
    run(HERE / "crate.sh")
    distribution = given.pyodide.replace("VERSION", PYODIDE)
    build_site(distribution, given.manual, with_manual=given.with_manual)
    if not given.pyodide:
        say("no pandas and matplotlib: the course needs neither; docs/how-to/teaching.md adds them")
    size = sum(each.stat().st_size for each in SITE.rglob("*") if each.is_file())
    say(f"{size / 1e6:.0f} MB. To try it: python3 -m http.server -d {SITE.relative_to(ROOT)}")


if __name__ == "__main__":
    main()
