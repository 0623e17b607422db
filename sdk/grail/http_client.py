"""The HTTP client for nodes and operators. It limits the time and the size of each answer.

The client of httpx takes 2 ms of CPU for each request, and a swap makes several hundred requests
in a network of 16 operators. So this module manages the connections itself, and sends only one kind
of request: a POST with a known length. `grail.http_answer` reads the answers.
"""

from __future__ import annotations

import functools
import select
import ssl
import time
from collections import defaultdict
from collections.abc import Iterable
from contextlib import closing
from typing import TYPE_CHECKING, Final

import anyio
from anyio.abc import ByteStream, SocketAttribute

from grail.errors import GrailError, Unavailable
from grail.http_answer import Answer, AnswerReader
from grail.http_url import Url, parse

if TYPE_CHECKING:
    import httpx

IDLE_SECONDS: Final = 5.0
"""How long an idle connection can be used again. Servers close it after about 30 seconds."""

MAX_IDLE: Final = 32
"""Maximum number of idle connections to one server."""

PIECE: Final = 1 << 16
LAST_PORT: Final = 65_535


def trusted_by(urls: Iterable[str]) -> ssl.SSLContext:
    """The TLS settings of a client for these URLs.

    If none of the URLs uses HTTPS, no root certificates are loaded, and the client refuses all
    certificates.
    """
    if any(url.lower().startswith("https:") for url in urls):
        return _roots()
    return _no_roots()


@functools.cache
def _no_roots() -> ssl.SSLContext:
    """TLS settings that trust nobody. They are cached because making them takes 0.4 MB."""
    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


@functools.cache
def _roots() -> ssl.SSLContext:
    """The root certificates of `certifi`. Loading them takes approximately 30 ms of CPU.

    Certificates that environment variables name are ignored.
    """
    from grail.http_library import httpx

    return httpx.create_ssl_context(trust_env=False)


def _head(url: Url, headers: dict[str, str], length: int) -> bytes:
    """The bytes of a POST request before its body. Raises `ValueError`."""
    for name, value in headers.items():
        if not (value.isascii() and value.isprintable()):  # do not show the value: it may be secret
            raise ValueError(f"the header {name} has a line break, or a character outside ASCII")
    lines = "".join([f"{name}: {value}\r\n" for name, value in headers.items()]).encode()
    head = b"POST %b HTTP/1.1\r\nHost: %b\r\n%bContent-Length: %d\r\n\r\n"
    return head % (url.target, url.netloc, lines, length)


class Connection:
    """An open connection. It carries one request at a time."""

    def __init__(self, stream: ByteStream) -> None:
        self._stream = stream
        self._socket = stream.extra(SocketAttribute.raw_socket)  # noqa: S610 -- not Django's
        self._since = 0.0

    @property
    def is_fresh(self) -> bool:
        """Whether the connection can be used again. It cannot if the server has closed it."""
        if self._socket.fileno() < 0 or time.monotonic() - self._since >= IDLE_SECONDS:
            return False
        closed = select.poll()
        closed.register(self._socket, select.POLLIN)
        return not closed.poll(0)

    async def ask(self, request: bytes, answer: Answer) -> bool:
        """Send a request, and fill `answer`. Returns whether the connection can be used again."""
        await self._stream.send(request)
        with closing(AnswerReader(answer)) as reader:
            while not reader.complete:
                try:
                    piece = await self._stream.receive(PIECE)
                except anyio.EndOfStream:
                    piece = b""
                reader.feed(piece)
        self._since = time.monotonic()
        # After a full piece, the stream's buffer may have more bytes, which `is_fresh` cannot see.
        return reader.reusable and len(piece) < PIECE

    async def cut(self) -> None:
        """Close the connection at once."""
        # This does not wait for the server. If it were cancelled, anyio 4.9 would leave the socket
        # open until the server has read the request.
        with anyio.CancelScope(shield=True):
            await self._stream.aclose()


class Connections:
    """The open connections of a client. `tls` has the trusted certificates."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        self._tls = tls
        self._idle: defaultdict[tuple[str, str, int | None], list[Connection]] = defaultdict(list)

    async def post(self, to: str, headers: dict[str, str], body: bytes, answer: Answer) -> None:
        """Send a request over an idle connection or a new one, and fill `answer`."""
        url = parse(to)
        request = _head(url, headers, len(body)) + body
        idle = self._idle[url.scheme, url.host, url.port]
        while idle:
            connection = idle.pop()
            if connection.is_fresh:
                break
            await connection.cut()
        else:
            connection = Connection(await self._connected(url))
        reusable = False
        try:
            reusable = await connection.ask(request, answer)
        finally:
            if reusable and len(idle) < MAX_IDLE:
                idle.append(connection)
            else:
                await connection.cut()

    async def _connected(self, url: Url) -> ByteStream:
        if not 0 <= (url.port or 0) <= LAST_PORT:
            raise ValueError(f"got port {url.port}, expected at most {LAST_PORT}")
        if url.scheme == "http":
            return await anyio.connect_tcp(url.host, url.port or 80)
        if url.scheme != "https":  # a mistyped "https" must not send a token without encryption
            raise ValueError(f"got {url.scheme!r}, expected http or https")
        return await anyio.connect_tcp(
            url.host, url.port or 443, ssl_context=self._tls, tls_standard_compatible=False
        )

    async def aclose(self) -> None:
        """Close the idle connections."""
        for idle in self._idle.values():
            while idle:
                await idle.pop().cut()


class _Transport:
    """Sends requests through a transport of httpx that the caller chose, such as a mock."""

    def __init__(self, transport: httpx.AsyncBaseTransport) -> None:
        self._transport = transport
        self.aclose = transport.aclose

    async def post(self, to: str, headers: dict[str, str], body: bytes, answer: Answer) -> None:
        from grail.http_library import httpx

        try:
            await self._send(httpx.Request("POST", to, headers=headers, content=body), answer)
        except httpx.TimeoutException as exc:
            raise TimeoutError from exc
        except (httpx.HTTPError, httpx.InvalidURL) as exc:
            raise _unreachable(answer.who, exc) from exc

    async def _send(self, request: httpx.Request, answer: Answer) -> None:
        response = await self._transport.handle_async_request(request)
        try:
            answer.status, answer.headers = response.status_code, dict(response.headers)
            answer.check()
            async for piece in response.stream:  # type: ignore[union-attr]
                answer.body += piece
                answer.check()
        finally:
            await response.aclose()


class HttpClient:
    """A client for the servers at `urls`. It follows no redirects and stores no cookies.

    It ignores proxy settings in the environment, because a proxy must not see the access tokens of
    servers on this machine.
    """

    def __init__(
        self, urls: Iterable[str], transport: httpx.AsyncBaseTransport | Connections | None = None
    ) -> None:
        way = transport or Connections(trusted_by(urls))
        self._transport = way if isinstance(way, Connections) else _Transport(way)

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
    ) -> tuple[Answer, bytes]:
        """Post a body to a server. Returns the answer and its body, whatever the HTTP status is.

        - `who`: the server's name in error messages, such as "node URL"
        - `kind`: the content type of `body`
        - `seconds`: the timeout for the whole answer
        - `most`: the maximum number of bytes in the answer's body

        Raises `Unavailable` or `TooLarge`, or `DecodeError` for a compressed body, which could
        expand without limit.
        """
        headers = {"Content-Type": kind, "Accept-Encoding": "identity"}
        if authorization:
            headers["Authorization"] = authorization
        answer = Answer(who, most)
        try:
            with anyio.fail_after(seconds):
                await self._transport.post(url, headers, body, answer)
        except TimeoutError as exc:
            raise Unavailable(f"{who}: no answer in time") from exc
        except GrailError:
            raise
        except (
            *(OSError, anyio.BrokenResourceError, anyio.ClosedResourceError, anyio.EndOfStream),
            ValueError,
        ) as exc:
            raise _unreachable(who, exc) from exc
        return answer, bytes(answer.body)


def _unreachable(who: str, cause: Exception) -> Unavailable:
    return Unavailable(
        f"{who}: {type(cause).__name__} {cause}".rstrip(),
        hint=f"is the {who.partition(' ')[0]} up?",
    )
