"""Stores a large description that this user's wallet has checked, in a form that loads quickly.

To check a description, a wallet expands and hashes all its circuits, which takes seconds. The
result depends only on the description, its bundle and the compiler, whose hashes name the file. In
the file, each circuit is compressed on its own, so a program unpacks only those that it runs.
"""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Sequence
from functools import cached_property
from typing import Any

import cbor2

from grail.contract.circuits import compact
from grail.contract.circuits.circuit_bytes import CircuitBytes, PackedBytes, ShortBytes
from grail.contract.compiled import app_bytes, compression
from grail.contract.compiled.cache_entry import CacheEntry
from grail.contract.compiled.description import Description
from grail.protocol.charms.bundle import Bundle

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

MIN_PACKED = 100_000
"""An app whose compressed description has fewer bytes is quick to check and to compile."""


def is_large(packed: bytes) -> bool:
    """Return whether opening the app of this compressed description is worth a cache entry."""
    return len(packed) >= MIN_PACKED


def load_or_parse(packed: bytes, bundle: bytes) -> Description:
    """Parse a compressed description, unless the cache has the result. Raises `DecodeError`."""
    if not is_large(packed):
        return app_bytes.parse(compression.unpack(packed), Bundle.parse(bundle))
    entry = CacheEntry("parsed", [hashlib.sha256(part).digest() for part in (bundle, packed)])
    if (value := entry.load()) is not None:
        return app_bytes.read_checked_value(value, Bundle.parse(bundle), _decode_circuit)
    description, value = app_bytes.parse_with_value(
        compression.unpack(packed), Bundle.parse(bundle)
    )
    entry.store(value, _encode_circuit)
    return description


class StoredShortBytes(ShortBytes):
    """A checked circuit in its short form, which stays compressed until it is used."""

    def __init__(self, sizes: Sequence[int], packed: bytes, unpacked_size: int) -> None:
        self._sizes = (sizes[0], sizes[1])
        self._packed = packed
        self._unpacked_size = unpacked_size

    @cached_property
    def _unpacked(self) -> tuple[list[bytes], compact.Folded]:
        parts, folded = cbor2.loads(zstd.decompress(self._packed))
        return parts, compact.Folded(*folded)

    @property
    def _parts(self) -> list[bytes]:  # type: ignore[override]
        return self._unpacked[0]

    @cached_property
    def folded(self) -> compact.Folded:
        """The program of `short`, with each repeated piece only once."""
        return self._unpacked[1]

    @property
    def kept_size(self) -> int:
        """The number of bytes that stay in memory once the circuit has been used."""
        return len(self._packed) + self._unpacked_size


class StoredPackedBytes(PackedBytes):
    """A checked circuit of an app without a journal."""

    def __init__(self, sizes: Sequence[int], packed: list[bytes]) -> None:
        self._sizes = (sizes[0], sizes[1])
        self._packed = packed


def _encode_circuit(encoder: cbor2.CBOREncoder, raw: ShortBytes | PackedBytes) -> None:
    if isinstance(raw, ShortBytes):
        unpacked = cbor2.dumps([raw.short[0], list(raw.folded)])
        contents: list[object] = [zstd.compress(unpacked, 1), len(unpacked)]
    else:
        contents = [raw._packed]  # noqa: SLF001 -- it is compressed already
    encoder.encode([isinstance(raw, ShortBytes), raw.sha256, raw.digest, raw.sizes, *contents])


def _decode_circuit(value: Any) -> CircuitBytes:
    is_short, sha256, digest, *contents = value
    raw = StoredShortBytes(*contents) if is_short else StoredPackedBytes(*contents)
    raw.sha256 = sha256
    raw.digest = digest
    return raw
