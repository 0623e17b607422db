"""Compresses an app's description for the network, and decompresses it within size limits.

The description is the app as data (`grail.contract.compiled.description`). Packed means compressed.

There are two formats. Zstandard is six times as fast as xz, and is used where its result is small
enough. Only xz packs the largest apps into one request.
"""

from __future__ import annotations

import hashlib
import io
import lzma
import sys
from collections.abc import Iterator, Sequence
from typing import Any, Protocol

import cbor2

from grail.errors import DecodeError, TooLarge

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

MAX_PACKED = 3_500_000
"""Maximum number of bytes in a packed description. It has to fit into a request to an operator's
host."""

MAX_UNPACKED = 128_000_000

_MAX_DECODER_MEMORY = 1 << 27
"""Maximum number of bytes of memory for the decompressor."""

_CHUNK_SIZE = 1 << 20

_WINDOW_BITS = 25
"""Both compressors look 2^25 bytes back for repetitions: an app's circuits have much in common."""

_ZSTD_MAGIC = bytes.fromhex("28b52ffd")
"""The first bytes of a Zstandard frame (RFC 8878)."""


class SizedBytes(Protocol):
    """Bytes, or something that makes them when they are needed."""

    def __len__(self) -> int: ...

    def __bytes__(self) -> bytes: ...


def pack(raw: bytes | Sequence[SizedBytes]) -> bytes:
    """Compress a description, whole or in parts. Raises `TooLarge`."""
    parts: Sequence[SizedBytes] = [raw] if isinstance(raw, bytes) else raw
    _check_size("description", size := sum(map(len, parts)), MAX_UNPACKED)
    option = zstd.CompressionParameter
    options: dict[int, int] = {
        option.compression_level: 5,
        option.window_log: _WINDOW_BITS,
        option.checksum_flag: 1,
    }
    writer: Any = zstd.ZstdCompressor(options=options)
    writer.set_pledged_input_size(size)
    packed = b"".join([*filter(None, map(writer.compress, map(bytes, parts))), writer.flush()])
    for bits in (_WINDOW_BITS - 1, _WINDOW_BITS):  # xz takes eight times its window in memory
        if len(packed) <= MAX_PACKED:
            break
        del writer
        lzma2 = {"id": lzma.FILTER_LZMA2, "preset": 0, "dict_size": 1 << bits}
        writer = lzma.LZMACompressor(format=lzma.FORMAT_XZ, filters=[lzma2])
        packed = b"".join([*filter(None, map(writer.compress, map(bytes, parts))), writer.flush()])
    _check_size("compressed description", len(packed), MAX_PACKED)
    return packed


def _check_size(label: str, size: int, limit: int) -> None:
    if size > limit:
        raise TooLarge(
            f"the app's {label} has {size:,} bytes, expected at most {limit:,}",
            hint="reduce the execution paths: use where(condition, a, b) in place of an `if`",
        )


def unpack(packed: bytes) -> bytes:
    """Decompress a description. Raises `DecodeError`."""
    buffer = io.BytesIO()
    buffer.writelines(_decompress_chunks(packed))
    return buffer.getvalue()


def decode_trusted(packed: bytes) -> Any:
    """Decompress and decode a description that this user's compiler wrote. Raises `DecodeError`.

    It is read piece by piece, and not checked for canonical form. Otherwise a large app would be in
    memory four times. A stranger's description needs `unpack` and `codec.decode`.
    """
    try:
        return cbor2.load(io.BufferedReader(_ChunkReader(_decompress_chunks(packed))))
    except cbor2.CBORError as exc:
        raise DecodeError(f"an app's description: {exc}") from exc


class _ChunkReader(io.RawIOBase):
    """A readable file over an iterator of byte chunks."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = filter(None, chunks)
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._rest = self._rest or memoryview(next(self._chunks, b""))
        size = min(len(buffer), len(self._rest))
        buffer[:size] = self._rest[:size]
        self._rest = self._rest[size:]
        return size


def hash_unpacked(packed: bytes) -> bytes:
    """Return the SHA-256 of the unpacked bytes, computed piece by piece. Raises `DecodeError`."""
    hasher = hashlib.sha256()
    for chunk in _decompress_chunks(packed):
        hasher.update(chunk)
    return hasher.digest()


def _decompress_chunks(packed: bytes) -> Iterator[bytes]:
    if len(packed) > MAX_PACKED:
        raise TooLarge(
            f"an app's description has {len(packed):,} bytes, expected at most {MAX_PACKED:,}"
        )
    reader = _make_decompressor(packed)
    size = 0
    try:
        while not reader.eof:
            chunk = reader.decompress(packed, max_length=_CHUNK_SIZE)
            packed = b""
            size += len(chunk)
            if (not chunk and reader.needs_input) or size > MAX_UNPACKED:
                raise DecodeError("an app's description is truncated or too long")
            yield chunk
    except (lzma.LZMAError, zstd.ZstdError) as exc:
        raise DecodeError(f"an app's description: {exc}") from exc
    if reader.unused_data:
        raise DecodeError("an app's description has trailing bytes")


def _make_decompressor(packed: bytes) -> lzma.LZMADecompressor | zstd.ZstdDecompressor:
    """Return the decompressor for the format of these bytes, with a limit on its memory."""
    if packed.startswith(_ZSTD_MAGIC):
        return zstd.ZstdDecompressor(
            options={zstd.DecompressionParameter.window_log_max: _WINDOW_BITS}
        )
    return lzma.LZMADecompressor(format=lzma.FORMAT_XZ, memlimit=_MAX_DECODER_MEMORY)
