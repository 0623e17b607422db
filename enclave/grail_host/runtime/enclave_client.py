"""The connection from a host to its enclave: it sends a request (a frame) and returns the reply.

An enclave answers one frame at a time. If a reply is lost, the host may send the frame again, since
an enclave gives the same answer to the same request (threat S18).
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from abc import ABC, abstractmethod
from functools import lru_cache

from grail.errors import TooLarge, Unavailable
from grail.protocol.requests.frames import (
    KEY_GROUP,
    STATUS,
    Frame,
    Reply,
    Status,
    announced,
    lengthened,
)
from grail.protocol.requests.key_frames import KeyTerms, read_words
from grail.quorum.transport import Transport
from grail_enclave.system.sockets import Address
from grail_enclave.system.streams import Streams, connect, send

ANSWER_SECONDS = 30.0
"""Timeout for the reply to one frame. It is long because a large request needs many checks."""

MAX_ENCLAVE_CONNECTIONS = 4
"""Maximum number of connections. A few suffice, because the enclave answers one frame at a time."""

START_SECONDS = 120.0
"""Seconds that an enclave may take to start before the host warns. Hosts start before enclaves."""

STARTING_MESSAGE = "the enclave is down: it has not started yet"

log = logging.getLogger("grail_host")

_STATUS_FRAME = Frame(STATUS).raw


def choose_log_level(error: Exception) -> int:
    """Return the log level for an error: DEBUG if the enclave is only still starting."""
    return logging.DEBUG if str(error) == STARTING_MESSAGE else logging.WARNING


@lru_cache(maxsize=8)  # a host asks several times a second, and the status rarely changes
def _parse_status_reply(reply: bytes) -> Status:
    return Status.from_fields(Reply.parse(reply).unwrap())


class EnclaveClient(ABC):
    """A host's connection to its enclave, which may run in another machine or in this process."""

    async def ask(self, frame: Frame) -> Reply:
        """Send a frame and return the reply. Raises `Unavailable` or `DecodeError`."""
        return Reply.parse(await self.ask_raw(frame.raw), frame.kind)

    async def fetch_status(self) -> Status:
        """The enclave's status. Raises `Unavailable`, `Refused` or `DecodeError`."""
        return _parse_status_reply(await self.ask_raw(_STATUS_FRAME))

    async def has_share(self, terms: KeyTerms) -> bool:
        """Whether the enclave has a share of this roster's group key. Raises as `fetch_status`."""
        return bool(read_words((await self.ask(Frame(KEY_GROUP, terms.fields()))).unwrap()))

    @abstractmethod
    async def ask_raw(self, frame: bytes) -> bytes:
        """Send the bytes of a frame and return the bytes of the reply. Raises `Unavailable`."""

    @abstractmethod
    async def aclose(self) -> None:
        """Close all connections."""


class TransportClient(EnclaveClient):
    """The connection to one of the enclaves that a transport reaches, by its number there."""

    def __init__(self, transport: Transport, number: int) -> None:
        self._transport = transport
        self._number = number

    async def ask(self, frame: Frame) -> Reply:
        """Send a frame and return the reply. Raises `Unavailable` or `DecodeError`."""
        return await self._transport.ask(self._number, frame)

    async def ask_raw(self, frame: bytes) -> bytes:
        """Send the bytes of a frame and return the bytes of the reply. Raises `Unavailable`."""
        return (await self.ask(Frame.parse(frame))).serialize()

    async def aclose(self) -> None:
        """Do nothing: the transport's owner closes it."""


class SocketClient(EnclaveClient):
    """A connection over a unix socket or vsock, for `MAX_ENCLAVE_CONNECTIONS` callers at once."""

    def __init__(self, path: Address, *, seconds: float = ANSWER_SECONDS) -> None:
        self._path = path
        self._timeout = seconds
        self._idle: list[Streams] = []
        self._semaphore = asyncio.Semaphore(MAX_ENCLAVE_CONNECTIONS)
        self._created_at = time.monotonic()
        self._is_up: bool | None = None  # None until the first answer

    async def ask_raw(self, frame: bytes) -> bytes:
        """Send the bytes of a frame and return the bytes of the reply. Raises `Unavailable`."""
        async with self._semaphore:
            try:
                async with asyncio.timeout(self._timeout):
                    reply = await self._send_with_reconnect(frame)
            except TimeoutError as exc:
                raise Unavailable(f"the enclave gave no answer in {self._timeout:g} s") from exc
            except (OSError, EOFError) as exc:
                is_starting = (
                    self._is_up is None and time.monotonic() < self._created_at + START_SECONDS
                )
                if is_starting and isinstance(exc, FileNotFoundError | ConnectionRefusedError):
                    raise Unavailable(STARTING_MESSAGE) from exc
                self._is_up = False
                reason = getattr(exc, "strerror", None) or "the connection was cut"
                raise Unavailable(f"the enclave is down: {reason}") from exc
        if not self._is_up:
            log.info("the enclave is up")
        self._is_up = True
        return reply

    async def _send_with_reconnect(self, frame: bytes) -> bytes:
        while self._idle:
            try:
                return await self._send_on_connection(*self._idle.pop(), frame)
            except (OSError, EOFError):
                continue  # the enclave closed this connection, so try another one
        return await self._send_on_connection(*await connect(self._path), frame)

    async def _send_on_connection(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, frame: bytes
    ) -> bytes:
        try:
            await send(writer, lengthened(frame))
            raw = await reader.readexactly(announced(await reader.readexactly(4)))
        except TooLarge as exc:
            writer.close()
            raise Unavailable(f"the enclave's response cannot be read: {exc}") from exc
        except BaseException:
            # After an error, a late reply may still arrive on this connection. It must not be taken
            # for the reply to another frame.
            writer.close()
            raise
        self._idle.append((reader, writer))
        return raw

    async def aclose(self) -> None:
        """Close all connections."""
        while self._idle:
            _, writer = self._idle.pop()
            writer.close()
            with contextlib.suppress(OSError):
                await writer.wait_closed()
