"""The enclave's socket, which takes frames and sends replies, one at a time.

A frame is one request: a u32 little-endian length, followed by that number of bytes. No peer can
stop the server (threat A14). The length is checked before memory is allocated. The whole frame must
arrive within a deadline, however slowly it is sent. An error closes only its own connection.
Deadlines use the event loop's monotonic clock.

On a unix socket, only the user of this process may connect (threat D9). On vsock, only the machine
that started the enclave may connect.
"""

from __future__ import annotations

import asyncio
import os
import stat
from collections.abc import Awaitable, Callable
from pathlib import Path

from grail.errors import InvalidInput, StoreTaken, TooLarge
from grail.protocol.requests.frames import announced, lengthened
from grail_enclave.system.sockets import Address, bound
from grail_enclave.system.streams import is_other_side, send

FRAME_DEADLINE = 10.0
"""Maximum number of seconds from a frame's first byte to its last. The peer has the same time to
take a reply."""
IDLE_DEADLINE = 600.0
"""Maximum number of seconds between two frames on one connection."""
MAX_CLIENTS = 64
"""Maximum number of connections. A host needs only a few. A new connection closes the one that has
been idle for the longest time."""

Answer = Callable[[bytes], bytes]
"""Takes the bytes of a frame, and returns the bytes of a reply. Never raises."""


async def nothing_to_keep() -> None:
    """Do nothing. A `Server` calls this before each reply if its enclave has no store."""


class Server:
    """Listens on a unix socket in a private folder, or on vsock, and answers frames."""

    def __init__(
        self,
        path: Address,
        answer: Answer,
        *,
        keep: Callable[[], Awaitable[None]] = nothing_to_keep,
        frame_deadline: float = FRAME_DEADLINE,
        idle_deadline: float = IDLE_DEADLINE,
    ) -> None:
        """`keep` is awaited before each reply. It returns once the enclave's changes are stored."""
        self._path = path
        self._answer = answer
        self._store_changes = keep
        self._frame_deadline = frame_deadline
        self._idle_deadline = idle_deadline
        # Ordered by last frame, the longest idle first.
        self._clients: dict[asyncio.StreamWriter, None] = {}

    async def run(self, ready: Callable[[], None] = lambda: None) -> None:
        """Serve until cancelled. `ready` is called once the socket listens.

        Raises `InvalidInput` if the socket's folder is open to other users.
        """
        path = self._path if isinstance(self._path, Path) else None
        if path is not None:
            check_folder(path.parent)
            # A socket that a dead process left would make `bind` fail. Deleting it is safe, because
            # nobody else uses this folder.
            if path.is_socket():
                path.unlink()
        server = await asyncio.start_server(
            self._serve_client, sock=bound(self._path), limit=1 << 16
        )
        try:
            ready()
            await server.serve_forever()
        finally:
            server.close()
            for writer in list(self._clients):
                writer.close()
            if path is not None:
                path.unlink(missing_ok=True)

    async def _serve_client(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        if not is_other_side(writer, self._path):
            writer.close()
            return
        while len(self._clients) >= MAX_CLIENTS:
            longest_idle = next(iter(self._clients))
            del self._clients[longest_idle]
            longest_idle.transport.abort()
        self._clients[writer] = None
        try:
            while await self._serve_frame(reader, writer):
                pass
        except (OSError, EOFError, TimeoutError, TooLarge, StoreTaken):
            # A frame that is truncated, slow or too large ends this connection. So does
            # `StoreTaken`: another enclave has the store, and this enclave may send no reply.
            pass
        finally:
            self._clients.pop(writer, None)
            writer.close()

    async def _serve_frame(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> bool:
        async with asyncio.timeout(self._idle_deadline):
            first_byte = await reader.read(1)
        if not first_byte:
            return False
        if writer in self._clients:
            del self._clients[writer]
            self._clients[writer] = None
        async with asyncio.timeout(self._frame_deadline):
            prefix = first_byte + await reader.readexactly(3)
            frame = await reader.readexactly(announced(prefix))
        reply = lengthened(self._answer(frame))
        await self._store_changes()
        async with asyncio.timeout(self._frame_deadline):
            await send(writer, reply)
        return True


def check_folder(folder: Path) -> None:
    """Raise `InvalidInput` unless the folder belongs to this user and is closed to all others."""
    try:
        info = folder.stat()
    except OSError as exc:
        raise InvalidInput(f"socket folder {folder.name}: {exc.strerror}") from exc
    if info.st_uid != os.geteuid() or stat.S_IMODE(info.st_mode) & 0o077:
        raise InvalidInput(
            f"socket folder {folder.name}: mode {stat.S_IMODE(info.st_mode):04o}, expected 0700",
            hint="make it with mode 0700, owned by the user that runs the enclave",
        )
