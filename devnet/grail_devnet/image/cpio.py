"""Writes ramdisks: archives of files that the Linux kernel unpacks when it boots.

The format is cpio's "newc" (Linux, Documentation/driver-api/early-userspace/buffer-format.rst). The
same names, modes and contents always give the same bytes: names are sorted, and every owner and
time is 0.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

TRAILER_NAME = b"TRAILER!!!"
BLOCK_BYTES = 512
FOLDER_MODE = 0o555


@dataclass(frozen=True, slots=True)
class CpioNode:
    """A file, folder, link or device.

    `mode` includes the type. The `data` of a link is the path that the link points to.
    """

    mode: int
    data: bytes = b""
    device: tuple[int, int] = (0, 0)


def make_file_node(data: bytes, mode: int = 0o444) -> CpioNode:
    """An ordinary file."""
    return CpioNode(stat.S_IFREG | mode, data)


def build_cpio_archive(nodes: Mapping[str, CpioNode]) -> bytes:
    """Return an archive of these files, by path. Missing parent folders are added.

    The paths have no leading slash.
    """
    all_nodes = dict(nodes)
    for path in nodes:
        parent = path
        while parent := os.path.dirname(parent):  # noqa: PTH120 -- a name, not a path on disk
            all_nodes.setdefault(parent, CpioNode(stat.S_IFDIR | FOLDER_MODE))
    sorted_nodes = sorted((path.encode(), node) for path, node in all_nodes.items())
    entries = [
        _encode_entry(path, node, inode) for inode, (path, node) in enumerate(sorted_nodes, 1)
    ]
    raw = b"".join((*entries, _encode_entry(TRAILER_NAME, CpioNode(0), 0)))
    return _pad_to_multiple(raw, BLOCK_BYTES)


def _encode_entry(name: bytes, node: CpioNode, inode: int) -> bytes:
    links = 2 if stat.S_ISDIR(node.mode) else 1
    fields = (
        inode,
        node.mode,
        0,
        0,
        links,
        0,
        len(node.data),
        0,
        0,
        *node.device,
        len(name) + 1,
        0,
    )
    header = b"070701" + b"".join(b"%08X" % field for field in fields) + name + b"\0"
    return _pad_to_multiple(header, 4) + _pad_to_multiple(node.data, 4)


def _pad_to_multiple(raw: bytes, alignment: int) -> bytes:
    return raw + bytes(-len(raw) % alignment)


def read_file_nodes(folder: Path) -> dict[str, CpioNode]:
    """Return all files in a folder and its subfolders, by relative path.

    The modes do not depend on the umask: files are read-only, and executable if the owner may run
    them.
    """
    nodes = {}
    for path in folder.rglob("*"):
        if path.is_file():
            is_executable = path.stat().st_mode & stat.S_IXUSR
            node = make_file_node(path.read_bytes(), 0o555 if is_executable else 0o444)
            nodes[path.relative_to(folder).as_posix()] = node
    return nodes
