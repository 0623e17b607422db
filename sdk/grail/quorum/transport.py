"""Sends frames to the operators over HTTP, and returns their replies.

A frame is a request to an enclave. The operator's host passes it on.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Protocol, Self

from grail.errors import DecodeError, GrailError, InvalidInput, Refused, Unavailable, one_line
from grail.protocol.requests.frames import MAX_FRAME, Frame, Reply
from grail.types import XOnlyKey

if TYPE_CHECKING:
    import ssl

    import httpx

    from grail.http import Response

CBOR = "application/cbor"
JSON = "application/json"

MAX_PROBLEM = 4_096
"""Maximum number of bytes that are read from a host's JSON answer."""


class Transport(Protocol):
    """Sends frames to operators."""

    async def ask(self, operator: int, frame: Frame) -> Reply:
        """Return an operator's reply to a frame. A rejection is returned too, unverified.

        Raises `Unavailable` if there is no answer, `Refused` if the host does not pass on the
        frame, and `DecodeError` if the reply cannot be read.
        """


@dataclass(frozen=True, slots=True)
class Host:
    """An operator's host: its URL, its access token, and the key of its enclave, if known.

    - `certificate`: the host's TLS certificate (DER). No other one is accepted then. Without it,
      the host needs a certificate for its name from a public certificate authority.
    - `is_unchecked`: accept any certificate. Anybody on the path can then answer for the host, so
      the caller has to check each answer by a hash or a signature.

    Raises `InvalidInput` for a certificate without HTTPS, and for an unchecked host with a token
    or a certificate.
    """

    url: str
    token: str = field(default="", repr=False)
    key: XOnlyKey | None = field(default=None, compare=False)
    certificate: bytes = field(default=b"", repr=False)
    is_unchecked: bool = False

    def __post_init__(self) -> None:
        if self.certificate and not self.url.lower().startswith("https://"):
            raise InvalidInput(
                f"host {one_line(self.url[:200])}: it has a certificate, but no https:// URL"
            )
        if self.is_unchecked and (self.token or self.certificate):
            raise InvalidInput(
                f"host {one_line(self.url[:200])}: an unchecked host has no token or certificate"
            )


NOBODY = Host("http://127.0.0.1:9", "")
"""A placeholder for a host that is unknown or did not answer. Nothing is sent to its URL."""


class HostTransport(Transport, Protocol):
    """A transport that also reaches the hosts' own services, such as queues."""

    @property
    def hosts(self) -> tuple[Host, ...]:
        """The hosts, in the order of the roster."""

    async def tell(
        self, operator: int, path: str, body: Mapping[str, str | bool]
    ) -> dict[str, Any]:
        """Send JSON to a host, and return its answer. Raises the same errors as `ask`."""

    async def post(self, operator: int, path: str, body: bytes) -> bytes:
        """Send CBOR to a host, and return its answer. Raises the same errors as `ask`."""

    async def aclose(self) -> None:
        """Close the connections."""


Connect = Callable[[Sequence[Host]], HostTransport]
"""Creates the transport to these hosts, which are given in the order of the roster."""


class HttpTransport:
    """The transport over HTTP. `hosts` are given in the order of the roster.

    `timeout` is the maximum number of seconds from the first byte of a request to the last byte of
    its answer.
    """

    def __init__(
        self,
        hosts: Sequence[Host],
        *,
        timeout: float = 30,
        transport: httpx.AsyncBaseTransport | None = None,
    ) -> None:
        # imported here, because a network in this process needs no HTTP
        from grail.http import HttpClient

        self.hosts = tuple(hosts)
        self._timeout = timeout
        self._http = HttpClient(
            (host.url for host in hosts if not (host.certificate or host.is_unchecked)), transport
        )

    def __repr__(self) -> str:
        return f"HttpTransport({len(self.hosts)} hosts)"

    async def ask(self, operator: int, frame: Frame) -> Reply:
        """Send the frame to /v1/<kind>. Raises `Unavailable`, `Refused` or `DecodeError`."""
        host = self.hosts[operator]
        response = await self._send_post(host, frame.kind, frame.raw, CBOR)
        if response.headers.get("content-type", "").partition(";")[0] != CBOR:
            raise DecodeError(f"host {host.url}: the response is not CBOR")
        return Reply.parse(response.body, frame.kind)

    async def tell(
        self, operator: int, path: str, body: Mapping[str, str | bool]
    ) -> dict[str, Any]:
        """Send JSON to a host, and return its answer. Raises the same errors as `ask`."""
        host = self.hosts[operator]
        raw = (await self._send_post(host, path, json.dumps(dict(body)).encode(), JSON)).body
        try:
            answer = json.loads(raw[:MAX_PROBLEM])
        except (ValueError, RecursionError) as exc:
            raise DecodeError(f"host {host.url}: the response is not JSON") from exc
        if not isinstance(answer, dict):
            raise DecodeError(f"host {host.url}: the response is not a JSON object")
        return answer

    async def post(self, operator: int, path: str, body: bytes) -> bytes:
        """Send CBOR to a host, and return its answer. Raises the same errors as `ask`."""
        return (await self._send_post(self.hosts[operator], path, body, CBOR)).body

    async def _send_post(self, host: Host, path: str, body: bytes, content_type: str) -> Response:
        if host.url == NOBODY.url:
            raise Unavailable("the URL of an operator's host is not known")
        response = await self._http.post(
            f"host {host.url}",
            f"{host.url}/v1/{path}",
            body,
            content_type=content_type,
            authorization=host.token and f"Bearer {host.token}",
            seconds=self._timeout,
            max_bytes=MAX_FRAME,
            tls=_get_tls_context(host),
        )
        if response.status != HTTPStatus.OK:
            raise host_refusal(host.url, response.status, response.body)
        return response

    async def aclose(self) -> None:
        """Close the connections."""
        await self._http.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


def _get_tls_context(host: Host) -> ssl.SSLContext | None:
    from grail.http import get_pinned_ssl_context, get_unverified_ssl_context

    if host.certificate:
        return get_pinned_ssl_context(host.certificate)
    return get_unverified_ssl_context() if host.is_unchecked else None


def host_refusal(url: str, status: int, raw: bytes) -> GrailError:
    """Return the error for a rejection by the host itself, which no enclave has signed."""
    try:
        problem = json.loads(raw[:MAX_PROBLEM])
        error, message = (
            one_line(str(problem["error"])[:60]),
            one_line(str(problem["message"])[:500]),
        )
    except (ValueError, KeyError, TypeError, RecursionError):
        return Unavailable(f"host {url}: HTTP {status}")
    if status == HTTPStatus.CONFLICT:
        return Refused(error, message, got=one_line(str(problem.get("got", ""))[:200]))
    hint = one_line(str(problem.get("hint", ""))[:200])
    is_quota = status == HTTPStatus.TOO_MANY_REQUESTS  # other hints are for the host's operator
    return Unavailable(
        f"host {url}: HTTP {status}: {error}: {message}", hint=hint if is_quota else ""
    )
