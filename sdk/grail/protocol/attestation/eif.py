"""Parses the image files that AWS Nitro boots (EIF), and computes their hashes (PCRs).

A file has a header of 548 bytes, followed by sections. Each section has a header of 12 bytes. All
numbers are big-endian. AWS defines the PCRs in the README of aws-nitro-enclaves-image-format:

- PCR0 measures the kernel, the command line and all ramdisks.
- PCR1 measures the kernel, the command line and the first ramdisk.
- PCR2 measures all ramdisks except the first.

No PCR covers the metadata.
"""

from __future__ import annotations

import hashlib
import struct
import zlib
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from grail.errors import DecodeError
from grail.protocol.attestation.document import PCR_BYTES

MAGIC: Final = b".eif"
VERSION: Final = 4
HEAD: Final = struct.Struct(">4sHHQQHH32Q32QI")
"""The file's header: magic, version, flags, memory, processors, 0, number of sections, the offset
of each section, the size of each section, 0."""
CRC: Final = struct.Struct(">I")
SECTION: Final = struct.Struct(">HHQ")
"""The header of a section: kind, flags, length."""
FIRST: Final = HEAD.size + CRC.size
"""Offset of the first section."""
MOST: Final = 32
"""Maximum number of sections."""

KERNEL, COMMAND_LINE, RAMDISK, SIGNATURE, METADATA = range(1, 6)

Raw = bytes | memoryview


@dataclass(frozen=True, slots=True)
class Section:
    """A section of an image file."""

    kind: int
    data: Raw


def sections(raw: Raw) -> tuple[Section, ...]:
    """Return the sections of an image file in their order. Raises `DecodeError`."""
    raw = memoryview(raw)
    if bytes(raw[:4]) != MAGIC:
        raise DecodeError("image file: it does not begin with .eif")
    if len(raw) < FIRST:
        raise DecodeError(f"image file: it ends after {len(raw)} bytes, in its header")
    _, version, flags, _, _, _, count, *tables, _ = HEAD.unpack_from(raw)
    if (version, flags) != (VERSION, 0):
        raise DecodeError(
            f"image file: version {version} with flags {flags}, expected {VERSION} with 0 (x86_64)"
        )
    if zlib.crc32(raw[FIRST:], zlib.crc32(raw[: HEAD.size])) != CRC.unpack_from(raw, HEAD.size)[0]:
        raise DecodeError("image file: its checksum is wrong: it is corrupt or truncated")
    parsed, position = list[Section](), FIRST
    for offset, size in zip(tables[:count], tables[MOST : MOST + count], strict=False):
        begin = offset + SECTION.size
        if offset != position or begin + size > len(raw):
            raise DecodeError(
                f"image file: section {len(parsed)} does not begin where the previous one ends"
            )
        kind, _, length = SECTION.unpack_from(raw, offset)
        if length != size:
            raise DecodeError(
                f"image file: section {len(parsed)} has a different length in the file's header"
            )
        position = begin + size
        parsed.append(Section(kind, raw[begin:position]))
    if position != len(raw) or len(parsed) != count:
        raise DecodeError("image file: it has bytes outside its sections")
    return tuple(parsed)


def registers(parts: Iterable[Section]) -> tuple[bytes, bytes, bytes]:
    """Compute PCR0, PCR1 and PCR2 of an image. Raises `DecodeError` if a section is missing."""
    kernel, ramdisks = [], []
    for part in parts:
        if part.kind in (KERNEL, COMMAND_LINE):
            kernel.append(part.data)
        elif part.kind == RAMDISK:
            ramdisks.append(part.data)
    if len(kernel) != 2 or len(ramdisks) < 2:
        raise DecodeError("image file: expected a kernel, its command line and two ramdisks")
    return (
        _compute_pcr([*kernel, *ramdisks]),
        _compute_pcr([*kernel, ramdisks[0]]),
        _compute_pcr(ramdisks[1:]),
    )


def _compute_pcr(parts: Iterable[Raw]) -> bytes:
    """Return the result of `pcr.measured()` for the joined sections."""
    state = hashlib.sha384()
    for part in parts:
        state.update(part)
    return hashlib.sha384(bytes(PCR_BYTES) + state.digest()).digest()
