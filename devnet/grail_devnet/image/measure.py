"""Measures an image: hashes its files into three registers (PCRs), as AWS Nitro does.

- PCR0 measures the whole image.
- PCR1 measures the part that boots. On Nitro that is the kernel and the first ramdisk. Here it is
  the interpreter, the loader, the shared libraries and the standard library.
- PCR2 measures the application: the folder `app/` with the enclave and its dependencies.
"""

from __future__ import annotations

import hashlib
import os
import stat
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from types import MappingProxyType

from grail.codec import encode
from grail.errors import InvalidInput
from grail.protocol.attestation.pcr import CONFIGURATION, measured
from grail.protocol.attestation.verifier import Measurement

APP_PREFIX = "app/"
CHUNK_BYTES = 1 << 20


@dataclass(frozen=True, slots=True)
class ImageFile:
    """A file of an image. `path` is relative to the image's folder."""

    path: str
    mode: int
    sha384: bytes


@dataclass(frozen=True, slots=True)
class FileMetadata:
    """A file's metadata. Every change of the file also changes some of these values."""

    path: str
    inode: int
    size: int
    mode: int
    modified: int
    changed: int


@dataclass(frozen=True)
class Image:
    """A measured image. `seen` is the metadata that the files had when they were measured."""

    folder: Path
    entries: tuple[ImageFile, ...]
    seen: tuple[FileMetadata, ...]

    @cached_property
    def pcrs(self) -> Mapping[int, bytes]:
        """PCR0, PCR1 and PCR2, by index. Each is a hash over a `manifest()` of files."""
        platform = [entry for entry in self.entries if not entry.path.startswith(APP_PREFIX)]
        application = [entry for entry in self.entries if entry.path.startswith(APP_PREFIX)]
        parts = (self.entries, platform, application)
        registers = {index: measured(manifest(part)) for index, part in enumerate(parts)}
        return MappingProxyType(registers)

    @property
    def registers(self) -> tuple[bytes, ...]:
        """PCR0, PCR1 and PCR2 in order, as in the operators' list of accepted builds."""
        pcrs = self.pcrs
        return tuple(pcrs[index] for index in sorted(pcrs))

    def build_measurement(self, configuration: bytes | None = None) -> Measurement:
        """Return the measurement by which an attestation policy accepts this image.

        With a `configuration`, the policy accepts only enclaves that have this configuration file.
        """
        pcrs = dict(self.pcrs)
        if configuration is not None:
            pcrs[CONFIGURATION] = measured(configuration)
        return Measurement(pcrs)

    def check(self) -> None:
        """Raise `InvalidInput` if a file has changed since the image was measured.

        This reads only metadata. Every write changes a file's ctime, and no system call can set the
        ctime back.
        """
        current_stats = look(self.folder)
        if current_stats != self.seen:
            old_stats = set(self.seen)
            new_stats = set(current_stats)
            names = sorted({file_stat.path for file_stat in old_stats ^ new_stats})
            raise InvalidInput(
                f"image: {names[0]} was changed after it was measured ({len(names)} files)",
                hint="start the network again, and let no program write to the image's files",
            )


def manifest(entries: Iterable[ImageFile]) -> bytes:
    """Return the canonical bytes of an array of [path, mode, SHA-384].

    The array is sorted by the bytes of the paths.
    """
    sorted_entries = sorted(entries, key=lambda entry: entry.path.encode())
    return encode([[entry.path, entry.mode, entry.sha384] for entry in sorted_entries])


def measure_image(folder: Path) -> Image:
    """Hash all files in a folder.

    Raises `InvalidInput` if the folder contains links, or files of other users.
    """
    file_stats = look(folder)
    with ThreadPoolExecutor(2) as pool:
        hashes = pool.map(lambda file_stat: _hash_file(folder / file_stat.path), file_stats)
        entries = tuple(
            ImageFile(file_stat.path, stat.S_IMODE(file_stat.mode), sha384)
            for file_stat, sha384 in zip(file_stats, hashes, strict=True)
        )
    image = Image(folder, entries, file_stats)
    image.check()
    return image


_IMAGE_CACHE: dict[Path, Image] = {}


def measured_before(folder: Path) -> Image:
    """Return the same as `measure_image()`, but reuse the last result if no file has changed."""
    image = _IMAGE_CACHE.get(folder)
    if image is None or image.seen != look(folder):
        image = _IMAGE_CACHE[folder] = measure_image(folder)
    return image


def look(folder: Path) -> tuple[FileMetadata, ...]:
    """Return the metadata of all files in a folder, sorted by path.

    Raises `InvalidInput` if the folder contains links, devices, or files of other users.
    """
    file_stats = []
    for path, folders, files in os.walk(folder):
        for name in (*folders, *files):
            full_path = f"{path}/{name}"  # `Path` takes five times as long for a thousand files
            info = os.lstat(full_path)
            relative_path = full_path[len(f"{folder}/") :]
            if info.st_uid != os.geteuid():
                raise InvalidInput(f"image: {relative_path} belongs to another user")
            if stat.S_ISREG(info.st_mode):
                file_stats.append(
                    FileMetadata(
                        relative_path,
                        info.st_ino,
                        info.st_size,
                        info.st_mode,
                        info.st_mtime_ns,
                        info.st_ctime_ns,
                    )
                )
            elif not stat.S_ISDIR(info.st_mode):
                raise InvalidInput(f"image: {relative_path} is neither a file nor a folder")
    return tuple(sorted(file_stats, key=lambda file_stat: file_stat.path.encode()))


def _hash_file(path: Path) -> bytes:
    hasher = hashlib.sha384()
    with path.open("rb") as file:
        while chunk := file.read(CHUNK_BYTES):
            hasher.update(chunk)
    return hasher.digest()
