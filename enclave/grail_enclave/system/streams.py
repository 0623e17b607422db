"""Asynchronous connections between an enclave and its host, the untrusted process beside it."""

from __future__ import annotations

import asyncio
import os
import socket
import struct
from pathlib import Path
from typing import Final

from grail_enclave.system.sockets import Address

PIECE: Final = 16_384
"""Maximum number of bytes of one write. One vsock buffer of Linux 6.12 holds 32,404 bytes: 32 KiB,
less the packet's header and the kernel's own data. A longer write can get several buffers, and
Nitro's vsock device is reported to join these wrongly. A reader does not depend on this size."""

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def connect(there: Address) -> Streams:
    """Connect to this address. Raises `OSError`."""
    if isinstance(there, Path):
        return await asyncio.open_unix_connection(there)
    stream = socket.socket(socket.AF_VSOCK, socket.SOCK_STREAM)
    try:
        stream.setblocking(False)
        await asyncio.get_running_loop().sock_connect(stream, (there.cid, there.port))
        return await asyncio.open_connection(sock=stream)
    except BaseException:
        stream.close()
        raise


async def send(writer: asyncio.StreamWriter, raw: bytes) -> None:
    """Write all bytes, at most `PIECE` at once. Raises `OSError`."""
    writer.transport.set_write_buffer_limits(0)  # so that `drain` waits until a piece is sent
    for offset in range(0, len(raw), PIECE):
        writer.write(raw[offset : offset + PIECE])
        await writer.drain()


def is_other_side(writer: asyncio.StreamWriter, here: Address) -> bool:
    """Return whether this peer may use the connection.

    On a unix socket, the peer must run as the same user. On vsock, it must be the machine that the
    address names.
    """
    if not isinstance(here, Path):
        return bool(writer.get_extra_info("peername")[0] == here.cid)
    peer = writer.get_extra_info("socket")
    if peer is None:
        return False
    size = struct.calcsize("3i")
    _pid, uid, _gid = struct.unpack(
        "3i", peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, size)
    )
    return bool(uid == os.geteuid())
