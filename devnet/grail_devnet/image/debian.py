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
import sys
import tempfile
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from grail.errors import DecodeError, Unavailable
from grail_devnet.image.apt import DebianArchive
from grail_devnet.image.commands import run_command
from grail_devnet.image.snapshot import DEBIAN_SNAPSHOTS, SnapshotService

Progress = Callable[[str], None]

LINKS = {
    "bin": "usr/bin",
    "lib": "usr/lib",
    "lib64": "usr/lib64",
    "usr/bin/awk": "mawk",
    "usr/bin/cc": "gcc",
    "usr/bin/c++": "g++",
}
"""Links that Debian's installer and the packages' scripts would make. These are not run."""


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

    @property
    def architecture(self) -> str:
        """The architecture in the file's name, such as `amd64` or `all`."""
        return PurePosixPath(self.path).stem.rpartition("_")[2]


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


def fetch_package(
    package: Package,
    folder: Path,
    progress: Progress = lambda _text: None,
    snapshots: SnapshotService | None = None,
) -> Path:
    """Return the package's file in a folder. A missing file comes from apt, else from `snapshots`.

    Raises `Unavailable` if neither has a file with the locked hash, or if the folder has a file
    with another hash. That file is then deleted.
    """
    file = folder / package.file_name
    if not file.exists():
        folder.mkdir(parents=True, exist_ok=True)
        partial_file = file.with_suffix(".part")
        partial_file.write_bytes(_download_package(package, folder, progress, snapshots))
        return partial_file.replace(file)
    with file.open("rb") as stream:
        sha256 = hashlib.file_digest(stream, "sha256").hexdigest()
    if sha256 != package.sha256:
        file.unlink()
        raise Unavailable(
            f"{file.name}: SHA-256 {sha256}, expected {package.sha256}",
            hint="the file is deleted, so the next build fetches it again",
        )
    return file


def _download_package(
    package: Package, folder: Path, progress: Progress, snapshots: SnapshotService | None
) -> bytes:
    """Return the first download that has the locked hash."""
    archive = DebianArchive(folder.with_name("apt"))
    sources: dict[str, Callable[[], bytes]] = {
        "apt": lambda: archive.download(package.name, package.version)
    }
    if snapshots is not None:
        sources[snapshots.url] = lambda: snapshots.download(
            package.name, package.version, package.architecture, progress
        )
    failures = []
    for source, download in sources.items():
        try:
            raw = download()
        except Unavailable as exc:
            failures.append(f"{source}: {exc}")
            continue
        sha256 = hashlib.sha256(raw).hexdigest()
        if sha256 == package.sha256:
            return raw
        failures.append(f"{source}: SHA-256 {sha256}, expected {package.sha256}")
    raise Unavailable(
        "\n  ".join((f"fetching {package.name} {package.version}:", *failures)),
        hint=f"try again later, or put {package.file_name} from "
        f"{DEBIAN_SNAPSHOTS.url}/binary/{package.name}/ into {folder}",
    )


def unpack_packages(
    packages: Iterable[Package],
    cache: Path,
    progress: Progress,
    snapshots: SnapshotService | None = DEBIAN_SNAPSHOTS,
) -> Path:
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
        file = fetch_package(package, cache / "packages", progress, snapshots)
        extract_package(file, partial_dir)
    for path, target in LINKS.items():
        link = partial_dir / path
        if link.parent.is_dir() and not link.is_symlink():
            link.symlink_to(target)
    partial_dir.rename(folder)
    return folder


def extract_package(file: Path, folder: Path) -> None:
    """Unpack the files of one package into a folder. Raises `Unavailable`."""
    command = ["dpkg-deb", "-x", str(file), str(folder)]
    run_command(command, f"unpacking {file.name}", "install dpkg")


def update_locked_versions(text: str, archive: DebianArchive) -> str:
    """Return the lock file with the archive's newest versions. Raises `Unavailable`."""
    lines = [line.partition("#")[0].split()[:1] or [line] for line in text.splitlines()]
    names = [name for (name,) in lines if name and not name.startswith("#")]
    archive.update_index()
    output = archive.describe_newest(names)
    latest_lines = {}
    for entry in output.split("\n\n"):
        fields = dict(
            re.findall(r"^(Package|Version|SHA256|Filename): (\S+)$", entry, re.MULTILINE)
        )
        if len(fields) == 4:
            order = ("Package", "Version", "SHA256", "Filename")
            latest_lines[fields["Package"]] = " ".join(fields[field] for field in order)
    if unknown_names := [name for name in names if name not in latest_lines]:
        raise Unavailable(
            f"Debian has no package {unknown_names[0]}", hint="correct its name in the lock file"
        )
    return "".join(f"{latest_lines.get(line, line)}\n" for (line,) in lines)


if __name__ == "__main__":
    lock = Path(sys.argv[1])
    with tempfile.TemporaryDirectory() as index:
        lock.write_text(update_locked_versions(lock.read_text(), DebianArchive(Path(index))))
