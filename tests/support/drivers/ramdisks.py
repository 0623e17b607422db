"""Reads ramdisks, as the kernel does (cpio "newc"), and knows what an enclave's may hold."""

from __future__ import annotations

import re
import stat
from typing import NamedTuple


class Entry(NamedTuple):
    """One entry of an archive."""

    mode: int
    data: bytes
    device: tuple[int, int]


def unpacked(raw: bytes) -> dict[str, Entry]:
    """The entries by their paths, in the archive's order."""
    found, at = {}, 0
    while True:
        assert raw[at : at + 6] == b"070701", at
        fields = [int(raw[at + 6 + 8 * i : at + 14 + 8 * i], 16) for i in range(13)]
        _inode, mode, uid, gid, _links, time, size, _, _, major, minor, length, _check = fields
        begin = at + 110
        name = raw[begin : begin + length - 1].decode()
        assert raw[begin + length - 1] == 0
        start = begin + length + -(begin + length) % 4
        at = start + size + -(start + size) % 4
        if name == "TRAILER!!!":
            assert not raw[at:].strip(b"\0")
            return found
        assert (uid, gid, time) == (0, 0, 0)
        assert name not in found
        found[name] = Entry(mode, raw[start : start + size], (major, minor))


KNOWN = re.compile(
    r"""
    init | python3 | python3\._pth | etc | etc/openssl\.cnf | dev | dev/console
    | lib64 | lib | lib/[\w+.-]+\.so[\w.-]* | lib/python3\.\d+(/.*)?
    | app | app/(__pycache__|grail|grail_enclave|cbor2|cryptography)(/.*)? | app/_cffi_backend[\w.-]*
    """,
    re.VERBOSE,
)


def check_files(ramdisks: list[dict]) -> None:
    """Nothing lies in an image but the enclave and what it loads."""
    boots, application = ramdisks
    assert not [name for name in (*boots, *application) if not KNOWN.fullmatch(name)]
    assert all(name.split("/")[0] == "app" for name in application)
    assert not [name for name in boots if name.startswith("app")]
    whole = {**boots, **application}
    assert not [name for name in whole if name.endswith(".pth") or "grail_devnet" in name]
    assert not [
        name for name in whole if re.search(r"grail_host|site-packages|test_|conftest", name)
    ]
    programs = {name for name, entry in boots.items() if entry.mode & 0o111 and entry.data}
    links = {name for name, entry in whole.items() if stat.S_ISLNK(entry.mode)}
    assert links == {"lib64"}
    assert {"init", "python3"} <= programs
    assert all(re.fullmatch(r"init|python3|lib64|lib/ld[\w.-]+", name) for name in programs)
    assert not [name for name, entry in whole.items() if entry.mode & 0o022 and name not in links]
