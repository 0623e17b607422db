"""Checks who may call the host, before any handler runs (threats D1, D2, D3).

A request is refused if its Host header names another server (DNS rebinding), or its Origin header
names another website. A request that changes state also needs a token. The host never
sends CORS headers, so browsers do not let another website read the responses.

A public host also answers to its public name, and opens some paths to callers without a token. All
its other paths need a token, whatever the method is.
"""

from __future__ import annotations

import hmac
import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from enum import Enum

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from grail_host.serving.addresses import Proxies, address_to_quota_key, parse_address
from grail_host.serving.error_responses import make_problem_response

LOCAL_HOSTNAMES = ("127.0.0.1", "localhost")
"""The host names under which the API may be called, with or without the port."""

SAFE_METHODS = ("GET", "HEAD")

SCOPE_TOKEN_NAME = "grail.known"  # noqa: S105 -- not a secret
"""Key in the ASGI scope. Its value is the name of the caller's token, or "" if there is none."""

SCOPE_ADDRESS = "grail.address"
"""Key in the ASGI scope of a public host: the caller's IP address, or its /64 network for IPv6."""

STATE_ON_AUTHENTICATED = "grail.recognise"
"""Key in the scope's `state`: a function that tells the connection the name of its caller."""

MAX_ANONYMOUS_REQUESTS = 512
"""Maximum number of requests without a token that a public host handles at one time. The limit on
connections is not enough, since a request's work goes on after its connection is closed."""

MAX_REQUESTS_PER_ADDRESS = 128
"""Maximum number of these requests from one IP address."""

_HOST = re.compile(r"(?:\[(?P<ipv6>[^\]]+)\]|(?P<name>[^:]+))(?::[0-9]{1,5})?")

SECURITY_HEADERS = [
    (b"cache-control", b"no-store"),
    (b"content-security-policy", b"default-src 'none'; frame-ancestors 'none'"),
    (b"referrer-policy", b"no-referrer"),
    (b"x-content-type-options", b"nosniff"),
]


class Callers(Enum):
    """Who may call a path of a public host."""

    PEERS = "peers"
    """Only callers with a token: other operators' hosts, and the operator's own programs."""
    ANYBODY = "anybody"
    """Also strangers, within the quota of their IP address."""


@dataclass(frozen=True, slots=True)
class PublicAccess:
    """What a public host knows about its callers.

    `name` is the host name in its URL. `peer` returns the name of the peer with a given token, or
    "" if there is none.
    """

    name: str
    peer: Callable[[bytes], str] = lambda _token: ""
    proxies: Proxies = field(default_factory=Proxies)

    def is_allowed_host(self, header: str) -> bool:
        """Whether a Host header has the host's name or an IP address, with any port.

        A load balancer's health check names an IP address. DNS rebinding needs a domain name.
        """
        match = _HOST.fullmatch(header)
        name = "" if match is None else match["ipv6"] or match["name"]
        return name == self.name or parse_address(name) is not None


class HostAccessMiddleware:
    """ASGI middleware that checks the Host header, then the Origin header, then the token."""

    def __init__(
        self,
        app: ASGIApp,
        *,
        port: int,
        token: str,
        tokens: Sequence[str] = (),
        public: PublicAccess | None = None,
        open_paths: Collection[str] = (),
    ) -> None:
        """`open_paths` need no token if the host is `public`."""
        self._app = app
        self._public = public
        self._open_paths = frozenset(open_paths)
        self._anonymous_requests = Counter[str]()
        """The number of requests without a token that are being handled, by IP address."""
        self._hosts = {
            name for hostname in LOCAL_HOSTNAMES for name in (hostname, f"{hostname}:{port}")
        }
        self._origins = {f"http://{hostname}:{port}" for hostname in LOCAL_HOSTNAMES}
        self._tokens = {
            f"token {n}": secret.encode() for n, secret in enumerate((token, *tokens)) if secret
        }

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass on requests that are allowed, and refuse all others."""
        if scope["type"] == "lifespan":
            await self._app(scope, receive, send)
            return
        if scope["type"] != "http":
            # The host has no websockets, so it refuses every handshake.
            await send({"type": "websocket.close", "code": 1008})
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                message["headers"] = [*message.get("headers", ()), *SECURITY_HEADERS]
            await send(message)

        authorization = [
            value for name, value in scope["headers"] if name.lower() == b"authorization"
        ]
        token_name = self._identify_token(authorization)
        rejection = self._find_rejection(scope, token_name=token_name)
        if rejection is not None:
            await make_problem_response(*rejection)(scope, receive, send_with_headers)
        elif self._public is None:
            await self._app({**scope, SCOPE_TOKEN_NAME: token_name}, receive, send_with_headers)
        else:
            scope = {
                **scope,
                SCOPE_TOKEN_NAME: token_name,
                SCOPE_ADDRESS: _resolve_client_address(scope, self._public.proxies),
            }
            await (self._serve_authenticated if token_name else self._serve_anonymous)(
                scope, receive, send_with_headers
            )

    async def _serve_authenticated(self, scope: Scope, receive: Receive, send: Send) -> None:
        if on_authenticated := scope.get("state", {}).get(STATE_ON_AUTHENTICATED):
            on_authenticated(scope[SCOPE_TOKEN_NAME])
        await self._app(scope, receive, send)

    async def _serve_anonymous(self, scope: Scope, receive: Receive, send: Send) -> None:
        address = scope[SCOPE_ADDRESS]
        in_flight = self._anonymous_requests
        if (
            in_flight[address] >= MAX_REQUESTS_PER_ADDRESS
            or in_flight.total() >= MAX_ANONYMOUS_REQUESTS
        ):
            response = make_problem_response(
                429, "HostBusy", "too many requests without a token are waiting"
            )
            await response(scope, receive, send)
            return
        in_flight[address] += 1
        try:
            await self._app(scope, receive, send)
        finally:
            in_flight[address] -= 1
            if not in_flight[address]:
                del in_flight[address]

    def _find_rejection(self, scope: Scope, *, token_name: str) -> tuple[int, str, str] | None:
        values: dict[bytes, list[bytes]] = {}
        for name, value in scope["headers"]:
            values.setdefault(name.lower(), []).append(value)
        hosts = [value.decode("latin-1").lower() for value in values.get(b"host", [])]
        if len(hosts) != 1 or not self._is_allowed_host(hosts[0]):
            return 421, "HostForbidden", "the Host header does not match this server"
        origins = [value.decode("latin-1").lower() for value in values.get(b"origin", [])]
        if any(origin not in self._origins for origin in origins):
            return 403, "OriginForbidden", "cross-origin requests to this host are not allowed"
        return None if token_name else self._find_anonymous_rejection(scope)

    def _is_allowed_host(self, header: str) -> bool:
        return header in self._hosts or (
            self._public is not None and self._public.is_allowed_host(header)
        )

    def _find_anonymous_rejection(self, scope: Scope) -> tuple[int, str, str] | None:
        if self._public is None:
            if scope["method"] not in SAFE_METHODS:
                return 401, "TokenMissing", "the bearer token is missing or wrong"
        elif scope["path"] not in self._open_paths:
            return (
                401,
                "TokenMissing",
                "this path is not public, and the caller is not a known peer",
            )
        return None

    def _identify_token(self, authorization: list[bytes]) -> str:
        if len(authorization) != 1:
            return ""
        scheme, _, bearer = authorization[0].partition(b" ")
        if scheme.lower() != b"bearer":
            return ""
        names = [name for name, token in self._tokens.items() if hmac.compare_digest(bearer, token)]
        if names or self._public is None:
            return "".join(names[:1])
        return self._public.peer(bearer)


def _resolve_client_address(scope: Scope, proxies: Proxies) -> str:
    headers: Iterable[tuple[bytes, bytes]] = scope["headers"]
    forwarded = b",".join(value for name, value in headers if name.lower() == b"x-forwarded-for")
    socket_address = (scope.get("client") or ("",))[0]
    return address_to_quota_key(
        proxies.resolve_client_address(socket_address, forwarded.decode("latin-1"))
    )
