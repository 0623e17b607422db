"""Makes an enclave's image, and returns the command that runs Python from the image.

The command starts the image's own loader with the image's own libraries. A `._pth` file beside the
interpreter limits the folders from which Python imports modules. So this machine's environment
variables, search paths and caches have no effect.
"""

from __future__ import annotations

import importlib.util
import os
import shutil
import subprocess
import sys
import sysconfig
from importlib.resources import files
from pathlib import Path

from grail.errors import InvalidInput, Unavailable
from grail_devnet.image.build import bytecode_cache
from grail_devnet.image.measure import Image, measure_image

BUILD = "import sys; sys.path += sys.argv[1:-1]; from grail_devnet.image.build import main; main()"
"""Python code that writes an image and compiles its modules."""
CACHED = BUILD.replace("main()", "main(cached=True)")
"""The same code, but with bytecode from the user's cache. Only devnets use it."""

LEASH = ("setpriv", "--pdeathsig", "KILL")
"""Prefix of the command that makes an image. The kernel kills it if the calling thread ends."""

SECONDS = 60.0
"""Timeout in seconds for making an image, which usually takes approximately one second."""

ENVIRONMENT = {"LC_ALL": "C", "OPENSSL_CONF": "etc/openssl.cnf", "OPENSSL_MODULES": "lib"}
"""Environment variables of an enclave. The last two are paths in the image."""

NO_EXPIRY_MARKER = "app/grail/protocol/attestation/emulated.py"
"""Images without this file refuse a devnet's expired authorities, and need `no_expiry`."""


def write_image(folder: Path) -> Image:
    """Write an image of the installed `grail_enclave` into a folder, and measure the image.

    Raises `Unavailable` if the image cannot be made, and `InvalidInput` if other users may write to
    the bytecode cache.
    """
    bytecode_cache()  # check the cache now, because an error from the subprocess is less clear
    command = [
        *LEASH,
        sys.executable,
        "-I",
        "-S",
        "-B",
        "-c",
        CACHED,
        *_find_import_roots(),
        str(folder),
    ]
    try:
        process = subprocess.run(
            command,
            capture_output=True,
            text=True,
            timeout=SECONDS,
            check=False,
            start_new_session=True,  # Ctrl-C must reach only this process, which cleans up
        )
    except (OSError, subprocess.TimeoutExpired) as exc:
        raise Unavailable(f"the enclave's image cannot be made: {exc}") from exc
    if process.returncode != 0:
        last_error = (process.stderr.strip().splitlines() or ["no error message"])[-1]
        raise Unavailable(
            f"the enclave's image cannot be made: {last_error[:300]}",
            hint="check the installed packages, and that the state folder has 60 MB free",
        )
    return measure_image(folder)


def _find_import_roots() -> list[str]:
    """Return the folders that contain the enclave's packages and their dependencies."""
    roots = []
    for package in ("grail_enclave", "grail", "grail_devnet"):
        spec = importlib.util.find_spec(package)
        if spec is None or not spec.submodule_search_locations:
            raise InvalidInput(f"{package} is not installed")
        roots.append(str(Path(spec.submodule_search_locations[0]).parent))
    roots += [sysconfig.get_path("purelib"), sysconfig.get_path("platlib")]
    return list(dict.fromkeys(roots))


def build_python_command(image: Image, root: Path, *arguments: str) -> list[str]:
    """Return the command that runs the image's Python with these arguments.

    `root` is the path at which the command sees the image's folder. In an image of release 0.3.0 or
    0.4.0, `-m MODULE` runs the module through `no_expiry`.
    """
    if arguments[:1] == ("-m",) and all(entry.path != NO_EXPIRY_MARKER for entry in image.entries):
        source = (files("grail_devnet.image") / "no_expiry.py").read_text("utf-8")
        arguments = ("-c", source, *arguments[1:])
    (loader,) = (
        entry.path
        for entry in image.entries
        if entry.path.startswith(("lib/ld-", "lib/ld.")) and entry.mode & 0o100
    )
    python = str(root / "python3")
    libraries = ["--inhibit-cache", "--library-path", str(root / "lib")]
    return [str(root / loader), *libraries, "--argv0", python, python, "-I", "-B", *arguments]


def build_environment(root: Path) -> dict[str, str]:
    """Return all environment variables of an enclave that sees its image at `root`."""
    paths = {name: str(root / value) for name, value in ENVIRONMENT.items() if "/" in value}
    return {**ENVIRONMENT, **paths, "OPENSSL_MODULES": str(root / "lib")}


def remove_folder(folder: Path) -> None:
    """Remove a folder, even if it contains an image, whose folders are read-only."""
    for path, _folders, _files in os.walk(folder):
        Path(path).chmod(0o700)
    shutil.rmtree(folder)
