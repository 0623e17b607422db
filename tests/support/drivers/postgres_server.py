"""A PostgreSQL server of a test's own, where the programs are installed."""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.skips import lacks


def programs() -> Path | None:
    """The folder of initdb and postgres: Debian keeps it out of PATH."""
    found = shutil.which("initdb")
    debian = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    return Path(found).parent if found else debian[-1].parent if debian else None


@contextmanager
def postgres() -> Iterator[str]:
    """The address of its one database; the server listens at a unix socket alone.

    Skips the test where there is no PostgreSQL, but fails in `.ci/run`.
    """
    found = programs()
    if found is None:
        lacks("setup", "no PostgreSQL here: install Debian's package postgresql")
    with tempfile.TemporaryDirectory(prefix="grail-pg-") as made:
        yield from _served(found, Path(made))


def _served(found: Path, folder: Path) -> Iterator[str]:
    user = []
    if os.geteuid() == 0:  # the server refuses to run as root
        account = pwd.getpwnam("postgres")
        os.chown(folder, account.pw_uid, account.pw_gid)
        ids = f"--reuid={account.pw_uid}", f"--regid={account.pw_gid}"
        user = ["setpriv", *ids, "--clear-groups"]

    def run(program: str, *arguments: str) -> None:
        command = [*user, str(found / program), "-D", str(folder / "data"), *arguments]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, cwd=folder)

    run("initdb", "-U", "grail", "-A", "trust", "--no-sync")
    options = f"-c listen_addresses= -c unix_socket_directories={folder} -c fsync=off"
    run("pg_ctl", "-w", "-l", str(folder / "log"), "-o", options, "start")
    try:
        yield f"postgresql:///postgres?host={folder}&user=grail"
    finally:
        run("pg_ctl", "-w", "-m", "immediate", "stop")
