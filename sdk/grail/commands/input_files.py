"""Reads the files that are arguments of a `grail` subcommand."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from grail.errors import GrailError, InvalidInput, TooLarge, Truncated

CHUNK = 1 << 20

CUT = "the file is cut short: fetch it or make it again"


def read_file(path: Path, most: int, hint: str = "give the path of a file") -> bytes:
    """Read a whole file. Raises `TooLarge` if it has more than `most` bytes.

    Devices without an end, such as /dev/zero, are read only up to this limit. Raises
    `InvalidInput`, with `hint`, if the file cannot be read.
    """
    chunks: list[bytes] = []
    left = most
    try:
        with path.open("rb") as file:
            while left >= 0 and (chunk := file.read(CHUNK)):
                chunks.append(chunk)
                left -= len(chunk)
    except OSError as exc:
        raise InvalidInput(f"{path}: {exc.strerror}", hint=hint) from exc
    if left < 0:
        raise TooLarge(f"{path}: more than {most:,} bytes")
    return b"".join(chunks)


@contextmanager
def named(path: Path, kind: type[GrailError] = InvalidInput) -> Iterator[None]:
    """Put the file's path before the message of errors of this kind. `Truncated` gets a hint."""
    try:
        yield
    except kind as exc:
        exc.args = (f"{path}: {exc}",)
        if isinstance(exc, Truncated):
            exc.hint = CUT
        raise
