"""Sockets between an enclave and its host: unix sockets on one machine, and vsock on Nitro.

    /run/operator/s    the path of a unix socket
    vsock:16:5000      port 5000, between this machine and the one with CID 16

A CID is the number of a machine in vsock(7). The parent of every enclave has the CID 3. An address
always names the other side, even if it is used for listening. For example, an enclave that listens
at `vsock:3:5000` accepts connections only from its parent.
"""

from __future__ import annotations

import re
import socket
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from grail.errors import InvalidInput

VSOCK: Final = re.compile(r"vsock:(\d{1,10}):(\d{1,10})")


@dataclass(frozen=True, slots=True)
class Vsock:
    """A port between this machine and the machine with this CID."""

    cid: int
    port: int

    @property
    def name(self) -> str:
        """The address as it is written in settings, such as `vsock:16:5000`."""
        return f"vsock:{self.cid}:{self.port}"


Address = Path | Vsock


def address(text: str) -> Address:
    """Return the address in a setting. Raises `InvalidInput`."""
    if not text.startswith("vsock:"):
        return Path(text)
    match = VSOCK.fullmatch(text)
    if match is None or max(map(int, match.groups())) >= 1 << 32:
        raise InvalidInput(
            f"address {text[:60]!r} is malformed",
            hint="write vsock:CID:PORT, as in vsock:16:5000, or a path",
        )
    return Vsock(int(match[1]), int(match[2]))


def connected(there: Address, seconds: float | None = None) -> socket.socket:
    """Connect to this address, with a timeout in seconds. Raises `OSError`."""
    is_unix = isinstance(there, Path)
    stream = socket.socket(socket.AF_UNIX if is_unix else socket.AF_VSOCK, socket.SOCK_STREAM)
    try:
        stream.settimeout(seconds)
        stream.connect(str(there) if isinstance(there, Path) else (there.cid, there.port))
    except BaseException:
        stream.close()
        raise
    return stream


def bound(here: Address) -> socket.socket:
    """Return a socket that is bound to this address, for listening. Raises `InvalidInput`."""
    try:
        if isinstance(here, Path):
            stream = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            local_address: str | tuple[int, int] = str(here)
        else:
            stream = socket.socket(socket.AF_VSOCK, socket.SOCK_STREAM)
            local_address = (socket.VMADDR_CID_ANY, here.port)
        try:
            stream.bind(local_address)
        except BaseException:
            stream.close()
            raise
    except OSError as exc:
        raise InvalidInput(f"socket {here.name}: {exc.strerror}") from exc
    return stream
