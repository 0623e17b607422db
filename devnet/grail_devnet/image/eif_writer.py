"""Writes the image files that AWS Nitro boots.

`grail.protocol.attestation.eif` describes their format. AWS's own Rust crate writes the same bytes
from the same parts.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import Sequence

from grail.protocol.attestation.eif import (
    COMMAND_LINE,
    CRC,
    FIRST,
    HEAD,
    KERNEL,
    MAGIC,
    METADATA,
    MOST,
    RAMDISK,
    SECTION,
    VERSION,
    Section,
)

MEMORY, PROCESSORS = 1 << 30, 2
"""AWS's crate always writes these values. The real size is chosen when the enclave is started."""


def encode_eif(kernel: bytes, command_line: str, ramdisks: Sequence[bytes], name: str) -> bytes:
    """Return the bytes of an image file. `name` is the image's name in its metadata."""
    sections = (
        Section(KERNEL, kernel),
        Section(COMMAND_LINE, command_line.encode()),
        Section(METADATA, _encode_metadata(name)),
        *(Section(RAMDISK, ramdisk) for ramdisk in ramdisks),
    )
    offsets = []
    offset = FIRST
    for section in sections:
        offsets.append(offset)
        offset += SECTION.size + len(section.data)
    padding = [0] * (MOST - len(sections))
    sizes = [len(section.data) for section in sections]
    header_fields = (VERSION, 0, MEMORY, PROCESSORS, 0, len(sections))
    header = HEAD.pack(MAGIC, *header_fields, *offsets, *padding, *sizes, *padding, 0)
    body = b"".join(
        chunk
        for section in sections
        for chunk in (SECTION.pack(section.kind, 0, len(section.data)), bytes(section.data))
    )
    return header + CRC.pack(zlib.crc32(body, zlib.crc32(header))) + body


def _encode_metadata(name: str) -> bytes:
    """Return the metadata that AWS's tools expect.

    Most fields are empty, so that the bytes do not depend on the date or the machine of the build.
    """
    build_fields = (
        "BuildTime",
        "BuildTool",
        "BuildToolVersion",
        "OperatingSystem",
        "KernelVersion",
    )
    body = {
        "ImageName": name,
        "ImageVersion": "",
        "BuildMetadata": dict.fromkeys(build_fields, ""),
        "DockerInfo": {},
        "CustomMetadata": {},
    }
    return json.dumps(body, separators=(",", ":")).encode()
