"""The HTTP client for nodes and operators. It limits the time and the size of each answer.

The client of httpx checks all of its open connections for each request, which takes 2 ms of CPU. A
swap makes approximately a hundred requests. So this module manages the connections itself, which
takes a third of the CPU time. The library h11 reads and writes HTTP.
"""

from __future__ import annotations

import functools
import select
import ssl
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable
from typing import Final

import anyio
import h11
from anyio.abc import ByteStream, SocketAttribute

from grail.errors import DecodeError, GrailError, TooLarge, Unavailable
from grail.http_library import httpx

IDLE_SECONDS: Final = 5.0
"""How long an idle connection can be used again. Servers close it after about 30 seconds."""

MAX_IDLE: Final = 32
"""Maximum number of idle connections to one server."""

PIECE: Final = 1 << 16

_url = functools.lru_cache(httpx.URL)  # parsing a URL takes as long as the rest of a request


def trusted_by(urls: Iterable[str]) -> ssl.SSLContext:
    """The TLS settings of a client for these URLs.

    If none of the URLs uses HTTPS, no root certificates are loaded, and the client refuses all
    certificates.
    """
    if any(url.lower().startswith("https:") for url in urls):
        return _roots()
    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


@functools.cache
def _roots() -> ssl.SSLContext:
    """The root certificates of `certifi`. Loading them takes approximately 30 ms of CPU.

    Certificates that environment variables name are ignored.
    """
    return httpx.create_ssl_context(trust_env=False)


class Connection(httpx.AsyncByteStream):
    """An open connection. It carries one request at a time, and yields the body of the answer."""

    def __init__(self, stream: ByteStream, idle: list[Connection]) -> None:
        """After each answer, the connection adds itself to `idle`."""
        self._stream = stream
        self._idle = idle
        self._protocol = h11.Connection(h11.CLIENT)
        self._since = 0.0

    @property
    def is_fresh(self) -> bool:
        """Whether the connection can be used again. It cannot if the server has closed it."""
        socket = self._stream.extra(SocketAttribute.raw_socket)  # noqa: S610 -- not Django's
        closed = select.poll()
        closed.register(socket, select.POLLIN)
        return time.monotonic() - self._since < IDLE_SECONDS and not closed.poll(0)

    async def ask(self, request: httpx.Request) -> httpx.Response:
        """Send a request, and return the answer as soon as its headers have arrived."""
        url, headers = request.url, request.headers.raw
        head = h11.Request(method=request.method, target=url.raw_path, headers=headers)
        parts = (head, h11.Data(request.content), h11.EndOfMessage())
        await self._stream.send(b"".join(self._protocol.send(part) or b"" for part in parts))
        while not isinstance(event := await self._next(), h11.Response):
            pass  # an informational response comes before the real one
        return httpx.Response(event.status_code, headers=list(event.headers), stream=self)

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while isinstance(event := await self._next(), h11.Data):
            yield bytes(event.data)

    async def _next(self) -> object:
        while (event := self._protocol.next_event()) is h11.NEED_DATA:
            try:
                self._protocol.receive_data(await self._stream.receive(PIECE))
            except anyio.EndOfStream:
                self._protocol.receive_data(b"")
        return event

    async def aclose(self) -> None:
        """Keep the connection for the next request. Close it if the answer was not fully read."""
        done = self._protocol.our_state is self._protocol.their_state is h11.DONE
        if done and len(self._idle) < MAX_IDLE:
            self._protocol.start_next_cycle()
            self._since = time.monotonic()
            self._idle.append(self)
        else:
            await self.cut()

    async def cut(self) -> None:
        """Close the connection at once."""
        # This does not wait for the server. If it were cancelled, anyio 4.9 would leave the socket
        # open until the server has read the request.
        with anyio.CancelScope(shield=True):
            await self._stream.aclose()


class Connections(httpx.AsyncBaseTransport):
    """The open connections of a client. `tls` has the trusted certificates."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        self._tls = tls
        self._idle: defaultdict[tuple[str, str, int | None], list[Connection]] = defaultdict(list)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        """Send a request over an idle connection, or over a new one."""
        url = request.url
        idle = self._idle[url.scheme, url.host, url.port]
        while idle:
            connection = idle.pop()
            if connection.is_fresh:
                break
            await connection.cut()
        else:
            connection = Connection(await self._connected(url), idle)
        try:
            return await connection.ask(request)
        except BaseException:
            await connection.cut()
            raise

    async def _connected(self, url: httpx.URL) -> ByteStream:
        host = url.raw_host.decode("ascii")
        if url.scheme == "http":
            return await anyio.connect_tcp(host, url.port or 80)
        if url.scheme != "https":  # a mistyped "https" must not send a token without encryption
            raise httpx.UnsupportedProtocol(f"got {url.scheme!r}, expected http or https")
        return await anyio.connect_tcp(
            host, url.port or 443, ssl_context=self._tls, tls_standard_compatible=False
        )

    async def aclose(self) -> None:
        """Close the idle connections."""
        for idle in self._idle.values():
            while idle:
                await idle.pop().cut()


class HttpClient:
    """A client for the servers at `urls`. It follows no redirects and stores no cookies.

    It ignores proxy settings in the environment, because a proxy must not see the access tokens of
    servers on this machine.
    """

    def __init__(
        self, urls: Iterable[str], transport: httpx.AsyncBaseTransport | None = None
    ) -> None:
        self._transport = transport or Connections(trusted_by(urls))

    async def aclose(self) -> None:
        """Close the idle connections."""
        await self._transport.aclose()

    async def ask(
        self,
        who: str,
        url: str,
        body: bytes,
        *,
        kind: str,
        seconds: float,
        most: int,
        authorization: str = "",
    ) -> tuple[httpx.Response, bytes]:
        """Post a body to a server. Returns the response and its body, whatever the HTTP status is.

        - `who`: the server's name in error messages, such as "node URL"
        - `kind`: the content type of `body`
        - `seconds`: the timeout for the whole response
        - `most`: the maximum number of bytes in the response's body

        Raises `Unavailable` or `TooLarge`, or `DecodeError` for a compressed body, which could
        expand without limit.
        """
        headers = {"Content-Type": kind, "Accept-Encoding": "identity"}
        if authorization:
            headers["Authorization"] = authorization
        raw = bytearray()
        try:
            with anyio.fail_after(seconds):
                request = httpx.Request("POST", _url(url), headers=headers, content=body)
                response = await self._transport.handle_async_request(request)
                try:
                    if response.headers.get("content-encoding", "identity") != "identity":
                        raise DecodeError(f"{who}: got a compressed answer, expected a plain one")
                    async for piece in response.stream:  # type: ignore[union-attr]
                        raw += piece
                        if len(raw) > most:
                            raise TooLarge(f"{who}: the answer is longer than {most} bytes")
                finally:
                    await response.aclose()
        except (TimeoutError, httpx.TimeoutException) as exc:
            raise Unavailable(f"{who}: no answer in time") from exc
        except GrailError:
            raise
        except (
            *(OSError, anyio.BrokenResourceError, anyio.ClosedResourceError, anyio.EndOfStream),
            *(h11.ProtocolError, httpx.HTTPError, httpx.InvalidURL, ValueError),
        ) as exc:
            raise Unavailable(
                f"{who}: {type(exc).__name__} {exc}".rstrip(),
                hint=f"is the {who.partition(' ')[0]} up?",
            ) from exc
        return response, bytes(raw)
