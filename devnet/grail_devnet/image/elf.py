"""Reads the name under which programs look for a shared library, from the library's ELF file.

An image stores each library under this name (DT_SONAME). Only 64-bit files can be read.
"""

from __future__ import annotations

import struct
from itertools import takewhile
from typing import Final

from grail.errors import DecodeError

_PT_LOAD = 1
_PT_DYNAMIC = 2
_DT_NULL = 0
_DT_STRTAB = 5
_DT_SONAME = 14

_HEADER: Final = struct.Struct("<4sBB26xQ14xHH")
"""Start of an ELF file: magic, class, byte order, e_phoff, e_phentsize and e_phnum (System V ABI).
"""

_SEGMENT: Final = struct.Struct("<IIQQQQQQ")
_DYNAMIC_ENTRY: Final = struct.Struct("<qQ")


def soname(raw: bytes) -> str | None:
    """Return the library's DT_SONAME, or None if there is none. Raises `DecodeError`."""
    try:
        return _parse_soname(raw)
    except (struct.error, ValueError) as exc:
        raise DecodeError(f"shared library: corrupt: {exc}") from exc


def _parse_soname(raw: bytes) -> str | None:
    magic, elf_class, byte_order, table_offset, entry_size, count = _HEADER.unpack_from(raw)
    if (magic, elf_class, byte_order) != (b"\x7fELF", 2, 1):
        raise DecodeError("shared library: expected a 64-bit little-endian ELF file")
    segments = [
        _SEGMENT.unpack_from(raw, table_offset + entry_size * index) for index in range(count)
    ]
    dynamic = next((segment for segment in segments if segment[0] == _PT_DYNAMIC), None)
    if dynamic is None:
        return None
    _, _, offset, _, _, length, _, _ = dynamic
    dynamic_bytes = raw[offset : offset + length]
    if len(dynamic_bytes) != length:
        raise DecodeError("shared library: it is shorter than its header says")
    values = dict(
        takewhile(lambda entry: entry[0] != _DT_NULL, _DYNAMIC_ENTRY.iter_unpack(dynamic_bytes))
    )
    if _DT_SONAME not in values:
        return None
    address = values[_DT_STRTAB]
    for kind, _, start, vaddr, _, file_size, _, _ in segments:
        if kind == _PT_LOAD and vaddr <= address < vaddr + file_size:
            name_offset = address - vaddr + start + values[_DT_SONAME]
            return raw[name_offset : raw.index(b"\0", name_offset)].decode("ascii")
    raise DecodeError("shared library: its string table is not in any segment")
