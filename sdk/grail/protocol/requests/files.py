"""Requests to an operator's host for files by their SHA-256, such as proving keys.

A file travels in pieces. The receiver checks the hash of the whole file, so a host can withhold a
file, but cannot forge it.
"""

from __future__ import annotations

from typing import NamedTuple

from grail import codec
from grail.errors import DecodeError, TooLarge

ASK = "files"
"""The URL path on a host for downloading a piece of a file."""

KEEP = "files/keep"
"""The URL path on a host for uploading a piece of an app's proving key."""

PIECE = 1 << 19
"""Number of bytes in each piece of a file, except the last."""

MAX_FILE = 256_000_000
"""Maximum number of bytes in a file. A proving key has about 1,100 bytes for each constraint."""

UPLOAD_ID = 16
"""Number of random bytes that tie the pieces of one upload together."""


class Piece(NamedTuple):
    """The bytes of a file from some offset on, and the `size` of the whole file."""

    size: int
    data: bytes


class Upload(NamedTuple):
    """A piece of the proving key with this `digest`, which the bundle with this `vk` names."""

    id: bytes
    vk: bytes
    digest: bytes
    size: int
    offset: int
    data: bytes


def ask(digest: bytes, offset: int) -> bytes:
    """Return the body of a request for a piece. An offset past the end asks only for the size."""
    return codec.encode([digest, offset])


def read_ask(body: bytes) -> tuple[bytes, int]:
    """Read the hash and the offset from the body of a request. Raises `DecodeError`."""
    match codec.decode(body, max_bytes=64):
        case [bytes() as digest, offset] if len(digest) == 32 and _is_count(offset):
            return digest, offset
    raise DecodeError(f"files: expected [SHA-256, offset of at most {MAX_FILE}]")


def answer(piece: Piece | None) -> bytes:
    """Return a host's answer: a piece, or null if the host does not have the file."""
    return codec.encode(None if piece is None else list(piece))


def read_answer(body: bytes, offset: int) -> Piece | None:
    """Read a host's answer to a request for this offset. Raises `DecodeError`."""
    match codec.decode(body, max_items=3):
        case None:
            return None
        case [size, bytes() as data] if _is_count(size) and _is_full(data, offset, size):
            return Piece(size, data)
    raise DecodeError("files: expected [size, a whole piece], or null")


def keep(upload: Upload) -> bytes:
    """Return the body of an upload."""
    return codec.encode(list(upload))


def read_keep(body: bytes) -> Upload:
    """Read an upload. Raises `DecodeError`, and `TooLarge` for a file of more than `MAX_FILE`."""
    match codec.decode(body, max_items=7):
        case [bytes() as id_, bytes() as vk, bytes() as digest, int() as size, at, bytes() as data]:
            if size > MAX_FILE:
                raise TooLarge(
                    f"files: got a file of {size:,} bytes, expected at most {MAX_FILE:,}"
                )
            has_ids = (len(id_), len(vk), len(digest)) == (UPLOAD_ID, 32, 32)
            if has_ids and data and _is_count(size) and _is_count(at) and _is_full(data, at, size):
                return Upload(id_, vk, digest, size, at, data)
    raise DecodeError("files: expected [id, vk, SHA-256, size, offset, a whole piece]")


def _is_count(value: object) -> bool:
    return type(value) is int and 0 <= value <= MAX_FILE


def _is_full(data: bytes, offset: int, size: int) -> bool:
    """Whether a piece has its full length. Short pieces would let a sender stall for ever."""
    return len(data) == max(0, min(PIECE, size - offset))
