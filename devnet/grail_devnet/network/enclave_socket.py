"""Sends requests (frames) to an enclave's socket, without a host. Startup and tests use this.

In production, only the host can reach this socket. The enclave checks every frame, whoever sent it.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from grail.errors import Unavailable
from grail.protocol.requests.frames import Frame, Reply
from grail_host.runtime.enclave_client import SocketClient


class SocketTransport:
    """A `Transport` over unix sockets. It makes a new connection for each frame.

    None stands for an enclave that is down.
    """

    def __init__(self, sockets: Sequence[Path | None], *, seconds: float = 30) -> None:
        self.sockets = tuple(sockets)
        self._timeout = seconds

    async def ask(self, operator: int, frame: Frame) -> Reply:
        """Return an enclave's reply to a frame.

        If the enclave refuses, the refusal is in the reply, and its signature has not been
        verified. Raises `Unavailable` if no reply comes, and `DecodeError` if the reply is
        malformed.
        """
        if (socket := self.sockets[operator]) is None:
            raise Unavailable("the enclave is down")
        client = SocketClient(socket, seconds=self._timeout)
        try:
            return await client.ask(frame)
        finally:
            await client.aclose()
