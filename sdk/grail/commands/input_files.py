"""Reads the files that are arguments of a `grail` subcommand."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from grail.errors import GrailError, InvalidInput, TooLarge, Truncated

CHUNK_BYTES = 1 << 20

TRUNCATED_HINT = "the file is truncated: download or generate it again"


def read_file(path: Path, max_bytes: int, hint: str = "pass the path of a file") -> bytes:
    """Read a whole file. Raises `TooLarge` if it has more than `max_bytes` bytes.

    Devices without an end, such as /dev/zero, are read only up to this limit. Raises
    `InvalidInput`, with `hint`, if the file cannot be read.
    """
    chunks: list[bytes] = []
    bytes_left = max_bytes
    try:
        with path.open("rb") as file:
            while bytes_left >= 0 and (chunk := file.read(CHUNK_BYTES)):
                chunks.append(chunk)
                bytes_left -= len(chunk)
    except OSError as exc:
        raise InvalidInput(f"{path}: {exc.strerror}", hint=hint) from exc
    if bytes_left < 0:
        raise TooLarge(f"{path}: more than {max_bytes:,} bytes")
    return b"".join(chunks)


@contextmanager
def prefix_errors_with_path(path: Path, kind: type[GrailError] = InvalidInput) -> Iterator[None]:
    """Put the file's path before the message of errors of this kind. `Truncated` gets a hint."""
    try:
        yield
    except kind as exc:
        exc.args = (f"{path}: {exc}",)
        if isinstance(exc, Truncated):
            exc.hint = TRUNCATED_HINT
        raise
