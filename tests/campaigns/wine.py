"""Builds the wheel for Windows, installs it into Windows' Python, and runs programs under Wine."""

import getpass
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager

from environments import ROOT, UV
from environments import run as run_on_linux

WORK = ROOT / ".cache" / "windows"
PYTHON = WORK / "python" / "python.exe"
GRAIL = WORK / "python" / "Scripts" / "grail.exe"
PROFILE = WORK / "prefix" / "drive_c" / "users" / getpass.getuser()

TIMEOUT_SECONDS = 3_600
"""A program that crashes under Wine may hang."""

# Nothing else is inherited, so Python has Windows' defaults, such as the encoding cp1252.
ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "HOME": str(WORK),
    "USER": PROFILE.name,
    "LANG": "C.UTF-8",
    "WINEPREFIX": str(WORK / "prefix"),
    "WINEDEBUG": "-all",
    "WINEPATH": f"Z:{PYTHON.parent};Z:{PYTHON.parent}/Library/bin;Z:{GRAIL.parent}",
    "WINEDLLOVERRIDES": "mscoree,mshtml=;winemenubuilder.exe,winedbg.exe=d;ucrtbase=n,b",
}


def build_wheel(folder):
    """Build the crate with mingw, and return a wheel with it."""
    run_on_linux(ROOT / ".ci" / "wine", WORK)
    run_on_linux(ROOT / ".ci" / "windows-crate", WORK)
    # uv builds from the source distribution, so nothing for Windows stays in build/.
    run_on_linux(
        *(UV, "build", "--no-build-isolation", "--python", sys.executable, "--out-dir", folder),
        env={"CRATE_LIBRARY": WORK / "_native.pyd", "_PYTHON_HOST_PLATFORM": "win-amd64"},
    )
    [wheel] = folder.glob("*-abi3-win_amd64.whl")
    return wheel


def install(wheel):
    """Install the wheel for a user without wallets or caches. pip checks its dependencies."""
    for name in (".local", ".cache", "work"):
        shutil.rmtree(PROFILE / name, ignore_errors=True)
    run(PYTHON, "-m", "pip", "uninstall", "--yes", "grail-pro")
    requirement = f"{wheel.name}[notebook,test,verify]"
    run(PYTHON, "-m", "pip", "install", "--no-index", "--no-compile", requirement, cwd=wheel.parent)


@contextmanager
def serve():
    """Keep Wine's services running during the block. Then end all programs of this prefix."""
    quiet = {"env": ENVIRONMENT, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    subprocess.run(["wineserver", "--wait"], check=False, timeout=TIMEOUT_SECONDS, **quiet)
    subprocess.run(["wineserver", "--persistent"], check=True, **quiet)
    try:
        # Otherwise the first program would start the services, and they would keep its pipes open.
        subprocess.run(["wine", "wineboot"], check=True, timeout=TIMEOUT_SECONDS, **quiet)
        yield
    finally:
        subprocess.run(["wineserver", "--kill"], check=False, **quiet)


def run(*command, cwd=PROFILE, code=0, stdin=""):
    """Return the output of a Windows program, which must end with this exit code."""
    process = subprocess.run(
        ["wine", *command],
        cwd=cwd,
        env=ENVIRONMENT,
        input=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="cp1252",
        errors="replace",
        timeout=TIMEOUT_SECONDS,
        check=False,
    )
    assert process.returncode == code, f"{command}\n{process.stdout[-12_000:]}"
    return process.stdout
