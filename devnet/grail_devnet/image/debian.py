"""Fetches, checks and unpacks the Debian packages from which the image for AWS Nitro is built.

A lock file names the packages, one on each line, and `#` begins a comment:

    name version SHA-256 path

`python -m grail_devnet.image.debian FILE` updates a lock file to the newest versions. To add a
package, add a line with its name, and run this command.
"""

from __future__ import annotations

import hashlib
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from grail.errors import DecodeError, Unavailable

Progress = Callable[[str], None]

LINKS = {"usr/bin/awk": "mawk", "usr/bin/cc": "gcc", "usr/bin/c++": "g++", "bin/sh": "dash"}
"""Links that the packages' install scripts would make. These scripts are not run."""


@dataclass(frozen=True, slots=True)
class Package:
    """A Debian package. `path` is the path of its file in Debian's archive."""

    name: str
    version: str
    sha256: str
    path: str

    @property
    def file_name(self) -> str:
        """The name of the package's file."""
        return PurePosixPath(self.path).name


def parse_lock_file(text: str) -> tuple[Package, ...]:
    """Return the packages that a lock file names. Raises `DecodeError`."""
    packages = []
    for line in text.splitlines():
        words = line.partition("#")[0].split()
        if not words:
            continue
        if len(words) != 4 or re.fullmatch("[0-9a-f]{64}", words[2]) is None:
            raise DecodeError(f"lock file: {line[:80]!r}, expected: name version SHA-256 path")
        packages.append(Package(*words))
    return tuple(packages)


def fetch_package(package: Package, folder: Path) -> Path:
    """Return the package's file in a folder. If the file is missing, apt fetches it.

    Raises `Unavailable` if the file cannot be fetched, or has the wrong hash.
    """
    file = folder / package.file_name
    if not file.exists():
        partial_dir = folder / f"{package.name}.part"
        shutil.rmtree(partial_dir, ignore_errors=True)
        partial_dir.mkdir(parents=True)
        command = ["apt-get", "download", "-qq", f"{package.name}={package.version}"]
        _run_command(
            command,
            f"fetching {package.name} {package.version}",
            _format_download_hint(package, file),
            partial_dir,
        )
        (download,) = partial_dir.iterdir()
        download.rename(file)
        partial_dir.rmdir()
    with file.open("rb") as stream:
        sha256 = hashlib.file_digest(stream, "sha256").hexdigest()
    if sha256 != package.sha256:
        file.unlink()
        raise Unavailable(f"{file.name}: SHA-256 {sha256}, expected {package.sha256}")
    return file


def _format_download_hint(package: Package, file: Path) -> str:
    return (
        "if this machine is not Debian 12, or apt no longer has this version, put the file from "
        f"https://snapshot.debian.org/package/{package.name} into {file.parent}"
    )


def unpack_packages(packages: Iterable[Package], cache: Path, progress: Progress) -> Path:
    """Return a folder that contains the files of all packages. The folder is cached.

    Raises `Unavailable`.
    """
    packages = tuple(packages)
    hashes = "\n".join(package.sha256 for package in packages)
    folder = cache / f"debian-{hashlib.sha256(hashes.encode()).hexdigest()[:16]}"
    if folder.exists():
        return folder
    partial_dir = folder.with_suffix(".part")
    shutil.rmtree(partial_dir, ignore_errors=True)
    partial_dir.mkdir(parents=True)
    for number, package in enumerate(packages, 1):
        progress(f"Debian's packages: {number} of {len(packages)}")
        file = fetch_package(package, cache / "packages")
        extract_package(file, partial_dir)
    for path, target in LINKS.items():
        link = partial_dir / path
        if link.parent.is_dir() and not link.is_symlink():
            link.symlink_to(target)
    partial_dir.rename(folder)
    return folder


def extract_package(file: Path, folder: Path) -> None:
    """Unpack the files of one package into a folder. Raises `Unavailable`."""
    _run_command(
        ["dpkg-deb", "-x", str(file), str(folder)], f"unpacking {file.name}", "install dpkg"
    )


def _run_command(command: list[str], description: str, hint: str, cwd: Path | None = None) -> None:
    try:
        process = subprocess.run(command, capture_output=True, text=True, check=False, cwd=cwd)
    except OSError as exc:
        raise Unavailable(f"{description}: {command[0]}: {exc.strerror}", hint=hint) from exc
    if process.returncode != 0:
        last_error = (process.stderr.strip().splitlines() or ["no error message"])[-1]
        raise Unavailable(f"{description}: {last_error[:300]}", hint=hint)


def update_locked_versions(text: str) -> str:
    """Return the lock file with the newest versions that apt knows. Raises `Unavailable`."""
    lines = [line.partition("#")[0].split()[:1] or [line] for line in text.splitlines()]
    names = [name for (name,) in lines if name and not name.startswith("#")]
    command = ["apt-cache", "show", "--no-all-versions", *names]
    output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    latest_lines = {}
    for entry in output.split("\n\n"):
        fields = dict(
            re.findall(r"^(Package|Version|SHA256|Filename): (\S+)$", entry, re.MULTILINE)
        )
        if len(fields) == 4:
            order = ("Package", "Version", "SHA256", "Filename")
            latest_lines[fields["Package"]] = " ".join(fields[field] for field in order)
    if unknown_names := [name for name in names if name not in latest_lines]:
        raise Unavailable(f"apt knows no package {unknown_names[0]}", hint="apt-get update")
    return "".join(f"{latest_lines.get(line, line)}\n" for (line,) in lines)


if __name__ == "__main__":
    lock = Path(sys.argv[1])
    lock.write_text(update_locked_versions(lock.read_text()))
