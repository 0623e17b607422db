"""Reads the name under which programs look for a shared library, from the library's ELF file.

An image stores each library under this name (DT_SONAME).
"""

from __future__ import annotations

from io import BytesIO

from grail.errors import DecodeError


def soname(raw: bytes) -> str | None:
    """Return the library's DT_SONAME, or None if there is none. Raises `DecodeError`."""
    # A top-level import would add pyelftools to the image.
    from elftools.common.exceptions import ELFError
    from elftools.elf.dynamic import DynamicSegment
    from elftools.elf.elffile import ELFFile

    try:
        library = ELFFile(BytesIO(raw))
        if library.elfclass != 64:
            raise DecodeError("shared library: expected a 64-bit ELF file")
        for segment in library.iter_segments():
            if isinstance(segment, DynamicSegment):
                for tag in segment.iter_tags("DT_SONAME"):
                    return str(tag.soname)  # type: ignore[attr-defined]  # set at run time
    except ELFError as exc:
        raise DecodeError(f"shared library: corrupt: {exc}") from exc
    return None
