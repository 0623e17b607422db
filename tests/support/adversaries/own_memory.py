"""Looks for bytes in all memory of this process, as somebody with a dump of it would."""

from __future__ import annotations

from pathlib import Path

MEMORY = Path("/proc/self/mem")
CHUNK = 1 << 20


def found(pattern: bytes) -> int:
    """How many places hold it, but for `pattern` itself and what the stack still has."""
    own, count = range(id(pattern), id(pattern) + 64 + len(pattern)), 0
    chunk, empty = bytearray(CHUNK), bytes(CHUNK)
    with MEMORY.open("rb", buffering=0) as memory:
        for line in Path("/proc/self/maps").read_text().splitlines():
            place, rights, *_, name = line.split()
            if not rights.startswith("rw") or name == "[stack]":
                continue
            start, end = (int(edge, 16) for edge in place.split("-"))
            for begin in range(start, end, CHUNK):
                memory.seek(begin)
                size = memory.readinto(memoryview(chunk)[: end - begin])
                at = chunk.find(pattern, 0, size)
                while at >= 0:
                    count += begin + at not in own
                    at = chunk.find(pattern, at + 1, size)
                chunk[:size] = empty[:size]  # it is looked through too
    return count
