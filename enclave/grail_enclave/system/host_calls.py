"""The calls from an enclave to its host, for storage and for the key service (AWS KMS).

    call    = u32 little-endian length || canonical CBOR [kind, body]
    answer  = u32 length || ["ok", body], ["failed", why] or ["taken", why]

    kind           body                                   ok body
    turn           null                                   null, once the enclave may start work
    configuration  null                                   text of the configuration, on Nitro
    stay           opening                                none; `taken` once another enclave works
    open           null                                   number of this opening of the store
    read           name                                   the next [[name, value]..]; [] at the end
    write          [opening, [[name, value or null]..]]   null
    stage          [opening, first, [[name, value]..]]    null; a part of a write that is too large
    commit         [opening, number of staged rows]       null, once all parts are written at once
    access         ARN, or null for the key to use now    KeyAccess
    tunnel         ARN                                    null; then bytes of its key service
    ended          why this enclave ends, on Nitro        null

Each `open` of the store returns a new number, the `opening`. Only the enclave with the latest
opening may write. An ARN is the name of a key at AWS. The host considers an enclave alive as long
as the connection of its `turn` call or of its `stay` call is open.

The enclave need not trust the answers. Its attestation documents reveal a false configuration, its
stored records are encrypted, and it uses TLS with the key service.
"""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Annotated, Any, Final

from grail.codec import decode, encode
from grail.errors import StoreTaken, TooLarge, Unavailable
from grail.protocol.requests.frames import announced
from grail.wire import Max, Named, read
from grail_enclave.system.sockets import Address, connected
from grail_enclave.system.streams import Streams, connect, send

TURN: Final = "turn"
CONFIGURATION: Final = "configuration"
STAY: Final = "stay"
OPEN: Final = "open"
READ: Final = "read"
WRITE: Final = "write"
STAGE: Final = "stage"
COMMIT: Final = "commit"
ACCESS: Final = "access"
TUNNEL: Final = "tunnel"
ENDED: Final = "ended"

MAX_CALL: Final = 1 << 28
"""Maximum number of bytes of one call or answer. It is large because one `write` can contain
several whole signing requests."""

AGAIN_SECONDS: Final = 0.5
"""Number of seconds between attempts to reach a host that has ended."""

Name = Annotated[bytes, Max(64)]
Value = Annotated[bytes, Max(MAX_CALL)]
Rows = Annotated[tuple[tuple[Name, Value], ...], Max(1 << 20)]
Changes = Annotated[tuple[tuple[Name, Value | None], ...], Max(1 << 20)]
Text = Annotated[str, Max(8_192)]


@dataclass(frozen=True)
class KeyAccess(Named):
    """What an enclave needs to use the operator's key at the key service.

    - `arn`: the name of the key.
    - `identity`, `secret`, `token`: the account's credentials.
    - `date`: the host's time in ISO 8601 without separators. The key service refuses a call with a
      wrong date.
    - `root`: the root certificate of a devnet's own key service, in PEM. It is empty for AWS.
    """

    arn: Text
    identity: Text
    secret: Text = field(repr=False)
    token: Text = field(repr=False)
    date: Text
    root: Text


def call(kind: str, body: Any = None) -> bytes:
    """Return the bytes of a call, with their length in front. Raises `TooLarge`."""
    raw = encode([kind, body])
    if len(raw) > MAX_CALL:
        raise TooLarge(f"call to the host: {len(raw)} bytes, expected at most {MAX_CALL}")
    return len(raw).to_bytes(4, "little") + raw


def answer(raw: bytes) -> Any:
    """Return the body of an "ok" answer. Raises `Unavailable`, `StoreTaken` or `DecodeError`."""
    status, body = read(tuple[Text, Any], decode(raw, max_bytes=MAX_CALL), "host's answer")
    if status == "ok":
        return body
    reason = read(Text, body, "host's answer")
    raise StoreTaken(reason) if status == "taken" else Unavailable(f"host: {reason}")


class HostClient:
    """Calls to the host over one connection, one call at a time.

    If the connection breaks, the next call opens a new one.
    """

    def __init__(self, path: Address) -> None:
        self._path = path
        self._streams: Streams | None = None

    async def ask(self, kind: str, body: Any = None) -> Any:
        """Call the host, and return the body of its answer.

        Raises `Unavailable`, `StoreTaken` or `DecodeError`.
        """
        try:
            if self._streams is None:
                self._streams = await connect(self._path)
            reader, writer = self._streams
            await send(writer, call(kind, body))
            raw = await reader.readexactly(announced(await reader.readexactly(4), MAX_CALL))
        except (OSError, EOFError) as exc:
            self._disconnect()
            reason = getattr(exc, "strerror", None) or "the connection was cut"
            raise Unavailable(f"the host does not answer: {reason}") from exc
        except BaseException:
            self._disconnect()  # cancelled midway: the next call must not read this answer
            raise
        return answer(raw)

    def _disconnect(self) -> None:
        if self._streams is not None:
            self._streams[1].close()
            self._streams = None

    async def aclose(self) -> None:
        """Close the connection."""
        if self._streams is not None:
            writer = self._streams[1]
            self._disconnect()
            with suppress(OSError):
                await writer.wait_closed()

    async def stay(self, opening: int) -> None:
        """Keep a connection open, which shows the host that this enclave works. Never returns.

        Raises `StoreTaken` if another enclave of the operator has taken over.
        """
        while True:
            with suppress(OSError, EOFError):  # the host ended, and may restart
                reader, writer = await connect(self._path)
                try:
                    writer.write(call(STAY, opening))
                    size = announced(await reader.readexactly(4), MAX_CALL)
                    answer(await reader.readexactly(size))
                finally:
                    writer.close()
            await asyncio.sleep(AGAIN_SECONDS)

    def tunnel(self, arn: str, seconds: float) -> socket.socket:
        """Return a connection through the host to the key service that has this key.

        Raises `Unavailable` or `DecodeError`.
        """
        try:
            stream = connected(self._path, seconds)
            try:
                stream.sendall(call(TUNNEL, arn))
                # Read without a buffer, because the bytes after the answer come from the key
                # service.
                answer(_read_exactly(stream, announced(_read_exactly(stream, 4), MAX_CALL)))
            except BaseException:
                stream.close()
                raise
        except OSError as exc:
            raise Unavailable(f"the host cannot connect to the key service: {exc}") from exc
        return stream


def _read_exactly(stream: socket.socket, size: int) -> bytes:
    received = b""
    while len(received) < size:
        chunk = stream.recv(size - len(received))
        if not chunk:
            raise ConnectionResetError("the host closed the connection")
        received += chunk
    return received
