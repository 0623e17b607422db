"""Compresses an app's description for the network, and decompresses it within size limits.

The description is the app as data (`grail.contract.description`). Packed means compressed.
"""

from __future__ import annotations

import hashlib
import lzma
from collections.abc import Iterator

from grail.errors import DecodeError, TooLarge

MAX_PACKED = 3_500_000
"""Maximum number of bytes in a packed description. It has to fit into a request to an operator's
host."""

MAX_UNPACKED = 128_000_000

_MEMORY = 1 << 27
"""Maximum number of bytes of memory for the decompressor."""

_PIECE = 1 << 20

_SMALL, _LARGE = 1 << 21, 1 << 25
"""Sizes of the compressor's dictionary, in bytes. The circuits of an app have large parts in
common. The fastest preset finds these repetitions only with a large dictionary. For a small app, a
large dictionary takes twice the time, and saves nothing."""

_QUICK = {"depth": 1, "nice_len": 273}
"""Settings for small apps: the compressor uses the first repetition that it finds. This takes 20 %
less time, and gives 8 % more bytes."""


def pack(raw: bytes) -> bytes:
    """Compress a description. Raises `TooLarge`."""
    _check_size("description", raw, MAX_UNPACKED)
    small = len(raw) <= 4 * _SMALL
    how = {"dict_size": _SMALL, **_QUICK} if small else {"dict_size": _LARGE}
    lzma2 = {"id": lzma.FILTER_LZMA2, "preset": 0, **how}
    packed = lzma.compress(raw, format=lzma.FORMAT_XZ, filters=[lzma2])
    _check_size("compressed description", packed, MAX_PACKED)
    return packed


def _check_size(what: str, raw: bytes, most: int) -> None:
    if len(raw) > most:
        raise TooLarge(
            f"the app's {what} has {len(raw):,} bytes, expected at most {most:,}",
            hint="reduce the execution paths: use where(condition, a, b) in place of an `if`",
        )


def unpack(packed: bytes) -> bytes:
    """Decompress a description. Raises `DecodeError`."""
    return b"".join(_pieces(packed))


def digest(packed: bytes) -> bytes:
    """Return the SHA-256 of the unpacked bytes, computed piece by piece. Raises `DecodeError`."""
    state = hashlib.sha256()
    for piece in _pieces(packed):
        state.update(piece)
    return state.digest()


def _pieces(packed: bytes) -> Iterator[bytes]:
    if len(packed) > MAX_PACKED:
        raise TooLarge(
            f"an app's description has {len(packed):,} bytes, expected at most {MAX_PACKED:,}"
        )
    reader, size = lzma.LZMADecompressor(format=lzma.FORMAT_XZ, memlimit=_MEMORY), 0
    try:
        while not reader.eof:
            piece = reader.decompress(packed, max_length=_PIECE)
            packed, size = b"", size + len(piece)
            if (not piece and reader.needs_input) or size > MAX_UNPACKED:
                raise DecodeError("an app's description is cut short, or too long")
            yield piece
    except lzma.LZMAError as exc:
        raise DecodeError(f"an app's description: {exc}") from exc
    if reader.unused_data:
        raise DecodeError("an app's description has bytes after its end")
