"""The HTTP client for nodes and operators: httpx, with limits on each answer's time and size.

It uses the transports of httpx, and not its client. The client would store cookies, read proxies
from the environment, decompress answers, and log each request.
"""

from __future__ import annotations

import functools
import hashlib
import ssl
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Final

import anyio
import httpx
from anyio.abc import AsyncResource

from grail.errors import DecodeError, TooLarge, Unavailable, one_line

IDLE_SECONDS: Final = 5.0
"""How long an idle connection can be used again. Servers close it after about 30 seconds."""

MAX_IDLE: Final = 32
"""Maximum number of idle connections to one server."""

MAX_PORT: Final = 65_535


@dataclass(frozen=True, slots=True)
class Response:
    """A server's complete answer. The names of the headers are in lower case."""

    status: int
    headers: dict[str, str] = field(repr=False)
    body: bytes = field(repr=False)


class HttpClient:
    """A client for the servers at `urls`. It follows no redirects and stores no cookies.

    It ignores proxy settings in the environment, because a proxy must not see the access tokens of
    servers on this machine. A given `transport`, such as a mock, carries all requests.
    """

    def __init__(
        self, urls: Iterable[str], transport: httpx.AsyncBaseTransport | None = None
    ) -> None:
        self._custom_transport = transport
        self._tls = select_ssl_context(urls)
        self._idle: defaultdict[object, list[httpx.AsyncBaseTransport]] = defaultdict(list)

    async def aclose(self) -> None:
        """Close the idle connections."""
        if self._custom_transport is not None:
            await self._custom_transport.aclose()
        for idle in list(self._idle.values()):
            while idle:
                await idle.pop().aclose()

    async def post(
        self,
        server_name: str,
        url: str,
        body: bytes,
        *,
        content_type: str,
        seconds: float,
        max_bytes: int,
        authorization: str = "",
        tls: ssl.SSLContext | None = None,
    ) -> Response:
        """Post a body to a server, and return the answer, whatever its status is.

        - `server_name`: the server's name in error messages, such as "node URL"
        - `seconds`: the timeout for the whole answer
        - `max_bytes`: the maximum size of the answer's body
        - `tls`: `get_pinned_ssl_context(...)` or `get_unverified_ssl_context()`, in place of the
          public certificate authorities

        Raises `Unavailable` or `TooLarge`, or `DecodeError` for a compressed body, which could
        expand without limit.
        """
        headers = {"Content-Type": content_type, "Accept-Encoding": "identity"}
        if authorization:
            headers["Authorization"] = authorization
        try:
            with anyio.fail_after(seconds):
                return await self._send_on_exclusive_transport(
                    _build_post_request(url, headers, body), server_name, max_bytes, tls
                )
        except _OtherCertificateError as exc:
            raise Unavailable(
                f"{server_name}: wrong certificate: {exc}",
                hint="a different server responds at this address, "
                f"or the {server_name.partition(' ')[0]} has a new certificate: ask its operator",
            ) from exc
        except (TimeoutError, httpx.TimeoutException) as exc:
            raise Unavailable(f"{server_name}: no answer in time") from exc
        except (httpx.HTTPError, httpx.InvalidURL, OSError, UnicodeError) as exc:
            raise Unavailable(
                f"{server_name}: {type(exc).__name__} {one_line(str(exc)[:200])}".rstrip(),
                hint=f"is the {server_name.partition(' ')[0]} up?",
            ) from exc

    async def _send_on_exclusive_transport(
        self, request: httpx.Request, server_name: str, max_bytes: int, tls: ssl.SSLContext | None
    ) -> Response:
        """Send a request by a transport that carries no other request meanwhile.

        So a failed request can close its transport. A shared one would keep the connection of a
        request that is cancelled right after it connects, and would examine all its connections
        for each request.
        """
        if self._custom_transport is not None:
            return await _send_and_read_response(
                self._custom_transport, request, server_name, max_bytes
            )
        idle = self._idle[request.url.scheme, request.url.netloc, tls]
        transport = idle.pop() if idle else _create_transport(tls or self._tls)
        tcp_streams = _track_tcp_streams(request)
        is_reusable = False
        try:
            response = await _send_and_read_response(transport, request, server_name, max_bytes)
            is_reusable = len(idle) < MAX_IDLE
        finally:
            if is_reusable:
                idle.append(transport)
            else:
                with anyio.CancelScope(shield=True):
                    for stream in tcp_streams:
                        await stream.aclose()
                    await transport.aclose()
        return response


def _track_tcp_streams(request: httpx.Request) -> list[AsyncResource]:
    """Return a list that will receive each TCP stream that is opened for this request.

    A transport owns a stream only after the TLS handshake, and httpcore does not close the stream
    of a cancelled handshake. Closing a stream twice is harmless.
    """
    streams: list[AsyncResource] = []

    async def record_stream(event: str, details: dict[str, Any]) -> None:
        if event == "connection.connect_tcp.complete":
            streams.append(details["return_value"])

    request.extensions["trace"] = record_stream
    return streams


def _create_transport(tls: ssl.SSLContext) -> httpx.AsyncHTTPTransport:
    return httpx.AsyncHTTPTransport(tls, limits=httpx.Limits(keepalive_expiry=IDLE_SECONDS))


def _build_post_request(url: str, headers: dict[str, str], body: bytes) -> httpx.Request:
    """A POST request. Raises an error of httpx, which does not show the value of a header."""
    for name, value in headers.items():
        if not (value.isascii() and value.isprintable() and value == value.strip()):
            raise httpx.LocalProtocolError(
                f"the header {name} has a line break, a space at its end, or a character "
                "outside ASCII"
            )
    request = httpx.Request("POST", url, headers=headers, content=body)
    if request.url.scheme not in ("http", "https"):  # a mistyped "https" must not send a token
        raise httpx.InvalidURL(f"got {request.url.scheme!r}, expected http or https")
    if not 0 <= (request.url.port or 0) <= MAX_PORT:
        raise httpx.InvalidURL(f"got port {request.url.port}, expected at most {MAX_PORT}")
    return request


async def _send_and_read_response(
    transport: httpx.AsyncBaseTransport, request: httpx.Request, server_name: str, max_bytes: int
) -> Response:
    response = await transport.handle_async_request(request)
    assert isinstance(response.stream, httpx.AsyncByteStream)
    try:
        if response.headers.get("content-encoding", "identity") != "identity":
            raise DecodeError(
                f"{server_name}: got a compressed response, expected an uncompressed one"
            )
        body = bytearray()
        chunk_count = 0
        async for chunk in response.stream:
            body += chunk
            chunk_count += 1
            # parsing tiny chunks would block the event loop
            if chunk_count > 1_000 + len(body) // 256:
                raise TooLarge(
                    f"{server_name}: the response has {chunk_count} chunks for {len(body)} bytes"
                )
            if len(body) > max_bytes:
                raise TooLarge(f"{server_name}: the response is longer than {max_bytes} bytes")
    finally:
        await response.aclose()
    return Response(response.status_code, dict(response.headers.items()), bytes(body))


class _OtherCertificateError(Exception):
    """A server showed another certificate than the pinned one. httpx passes this error on."""


@functools.lru_cache(maxsize=64)
def get_pinned_ssl_context(certificate: bytes) -> ssl.SSLContext:
    """TLS settings that accept only this certificate (DER). Its names and dates do not matter.

    The handshake proves that the server has the certificate's key. The certificate is compared as
    the handshake's last step, so a wrong server gets no byte of a request.
    """

    class PinnedSSLObject(ssl.SSLObject):
        def do_handshake(self) -> None:
            super().do_handshake()
            peer_certificate = self.getpeercert(binary_form=True) or b""
            if peer_certificate != certificate:
                got, expected = (
                    hashlib.sha256(c).hexdigest()[:16] for c in (peer_certificate, certificate)
                )
                raise _OtherCertificateError(f"got SHA-256 {got}..., expected {expected}...")

    context = _create_unverified_context()
    context.sslobject_class = PinnedSSLObject
    return context


@functools.cache
def get_unverified_ssl_context() -> ssl.SSLContext:
    """TLS settings that accept any certificate: for content with a known hash or a signature."""
    return _create_unverified_context()


def _create_unverified_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def select_ssl_context(urls: Iterable[str]) -> ssl.SSLContext:
    """The TLS settings of a client for these URLs.

    If none of the URLs uses HTTPS, no root certificates are loaded, and the client refuses all
    certificates.
    """
    return (
        _get_certifi_context()
        if any(url.lower().startswith("https:") for url in urls)
        else _get_empty_trust_context()
    )


@functools.cache
def _get_empty_trust_context() -> ssl.SSLContext:
    """TLS settings that trust nobody. They are cached because making them takes 0.4 MB."""
    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


@functools.cache
def _get_certifi_context() -> ssl.SSLContext:
    """The root certificates of `certifi`. Those that environment variables name are ignored."""
    return httpx.create_ssl_context(trust_env=False)
