"""Runs apt on the archive of Debian 13, whichever system and sources this machine has.

The archive's index is kept in a folder of the caller, so apt needs no root, and the machine's own
index stays as it is. The machine's proxy settings for apt apply.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from grail.errors import Unavailable
from grail_devnet.image.commands import run_command

SOURCES: Final = """\
Types: deb
URIs: http://deb.debian.org/debian
Suites: trixie trixie-updates
Components: main
Architectures: amd64
Targets: Packages
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg

Types: deb
URIs: http://deb.debian.org/debian-security
Suites: trixie-security
Components: main
Architectures: amd64
Targets: Packages
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg
"""

HINT: Final = "check the connection, and install apt and debian-archive-keyring"


@dataclass(frozen=True, slots=True)
class DebianArchive:
    """Debian's archive, with its index in `folder`. All methods raise `Unavailable`."""

    folder: Path

    def update_index(self) -> None:
        """Fetch the index, and check Debian's signature."""
        self._run(["apt-get", "update", "-qq", "--error-on=any"], "fetching Debian's index")

    def describe_newest(self, names: Iterable[str]) -> str:
        """Return the index's entries of the newest versions. An unknown name may have no entry."""
        return self._run(["apt-cache", "show", "--no-all-versions", *names], "reading the index")

    def download(self, name: str, version: str) -> bytes:
        """Return a package's file. The index is updated only if a first attempt fails."""
        try:
            return self._download_indexed(name, version)
        except Unavailable:
            self.update_index()
            return self._download_indexed(name, version)

    def _download_indexed(self, name: str, version: str) -> bytes:
        with tempfile.TemporaryDirectory() as folder:
            command = ["apt-get", "download", "-qq", f"{name}={version}"]
            self._run(command, "no download", Path(folder))
            for file in Path(folder).iterdir():
                return file.read_bytes()
        raise Unavailable("download failed: apt-get wrote no file")

    def _run(self, command: list[str], description: str, cwd: Path | None = None) -> str:
        folder = self.folder.resolve()
        (folder / "lists").mkdir(parents=True, exist_ok=True)
        sources = folder / "debian.sources"
        if not sources.exists() or sources.read_text() != SOURCES:  # a new file voids apt's cache
            sources.write_text(SOURCES)
        settings = {
            "Dir::Etc::sourcelist": sources,
            "Dir::Etc::sourceparts": "/dev/null",
            "Dir::Etc::preferences": "/dev/null",
            "Dir::Etc::preferencesparts": "/dev/null",
            "Dir::State::lists": folder / "lists",
            "Dir::State::status": "/dev/null",
            "Dir::Cache": folder,
            # Debian's container images turn this cache off, and each call would parse the index.
            "Dir::Cache::pkgcache": folder / "pkgcache.bin",
        }
        options = [f"--option={name}={value}" for name, value in settings.items()]
        return run_command([*command, *options], description, HINT, cwd)
