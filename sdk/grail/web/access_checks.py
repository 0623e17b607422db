"""Checks each request to the web UI before a view or an action runs (threats D1, D2, D3).

The first segment of each path is a secret token. A cookie would not do, because browsers store no
cookies for a notebook's iframe. A caller without the token learns nothing, not even which views
there are. Other websites are refused even with the token. The user can allow exact origins, which
may then use the JSON API, but not the views and their forms.
"""

from __future__ import annotations

import hmac
import re
import secrets
from collections.abc import Iterable, Sequence

from starlette.responses import RedirectResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from grail.errors import InvalidInput
from grail.user_input.pasted_text import clean_pasted_text
from grail.user_input.short_repr import format_input
from grail.web import api
from grail.web.codespace import Codespace
from grail.web.rejection_page import REJECTION_STYLE_HASH, make_rejection_page

HOST_NAMES = ("localhost", "127.0.0.1")
"""The accepted host names. Passkeys work only with `localhost`."""

HOST = re.compile(rf"({'|'.join(map(re.escape, HOST_NAMES))}):\d{{1,5}}")
"""An accepted `Host` header. A tunnel may have another port than the server."""

ORIGIN = re.compile(r"(https?)://([a-z0-9][a-z0-9.-]*|\[[0-9a-f:]+\])(?::([1-9][0-9]{0,4}))?/?")

PREFLIGHT = {
    "access-control-allow-methods": "GET, POST",
    "access-control-allow-headers": f"Content-Type, {api.IDEMPOTENCY_HEADER}",
    "access-control-max-age": "600",
}

READ_METHODS = ("GET", "HEAD")

WRONG_TOKEN_MESSAGE = (
    "This address is incomplete, or its page was closed.\n"  # noqa: S105 -- not a secret
    "Open the web UI again: `grail page` in a shell, or net.page() in Python.\n"
)

OTHER_HOST = "This host name is not served here. Use localhost in the page's address.\n"

OTHER_SITE = (
    "Pages of other sites may not send requests to this page.\n"
    "To let your own front end use the API: grail page --allow-origin ORIGIN\n"
)

FRAME_ANCESTORS = (
    "http://localhost:* http://127.0.0.1:* https://localhost:* vscode-webview: vscode-file:"
)
"""The sites that may show the page in an iframe: notebooks on this machine.

A browser checks every ancestor of a frame. In VS Code, these are the notebook's webview and the
editor's window. No website can have either scheme."""


def normalize_origins(raw_origins: Iterable[str] | str) -> frozenset[str]:
    """The origins as browsers send them. Raises `InvalidInput` for patterns, paths and `null`."""
    origins = set[str]()
    for origin in [raw_origins] if isinstance(raw_origins, str) else raw_origins:
        match = (
            ORIGIN.fullmatch(clean_pasted_text(origin).lower()) if isinstance(origin, str) else None
        )
        if match is None or int(match[3] or 0) > 65_535:
            raise InvalidInput(
                f"got the origin {format_input(origin)}, expected a scheme, a host and a port",
                hint="write it as http://localhost:5173, without a path and without *",
            )
        scheme, host, port = match.groups()
        is_default_port = port in (None, {"http": "80", "https": "443"}[scheme])
        origins.add(f"{scheme}://{host}" if is_default_port else f"{scheme}://{host}:{port}")
    return frozenset(origins)


class AccessMiddleware:
    """ASGI middleware that checks the host, the origin and the token of each request.

    It removes the token from the path of an accepted request, and adds security headers to each
    answer.

    Other programs can read a browser's command line, so the token must not appear there. The
    browser is started with a path from `ticket()` instead, which redirects to the page only once.

    `allowed` are the origins of other websites that may use the JSON API. In a `codespace`, the
    forwarded address of `port` is the page's own too, and the codespace's editor may frame it.
    """

    def __init__(
        self,
        app: ASGIApp,
        *,
        port: int,
        style_hashes: Sequence[str] = (),
        codespace: Codespace | None = None,
    ) -> None:
        self._app = app
        self._origins = {f"http://{name}:{port}" for name in HOST_NAMES}
        self._forwarded_host = None
        frame_ancestors = [FRAME_ANCESTORS]
        if codespace is not None:
            self._forwarded_host = codespace.format_host(port)
            # GitHub's proxy may change the page's own origin to localhost, with either scheme.
            self._origins |= {codespace.format_origin(port), f"https://localhost:{port}"}
            frame_ancestors += codespace.editor_origins
        self.allowed = frozenset[str]()
        self.token = secrets.token_urlsafe(16)
        self._tickets = set[str]()
        attributes = " ".join(("'unsafe-hashes'", *style_hashes)) if style_hashes else "'none'"
        policy = (
            "default-src 'none'; script-src 'self'; connect-src 'self'; "
            f"style-src 'self' {REJECTION_STYLE_HASH}; "
            f"style-src-attr {attributes}; form-action 'self'; base-uri 'self'; "
            f"frame-ancestors {' '.join(frame_ancestors)}"
        )
        self._sealed = [
            (b"cache-control", b"no-store"),
            (b"content-security-policy", policy.encode()),
            (b"cross-origin-resource-policy", b"same-origin"),
            # with "no-referrer" browsers would hide the origin of a form, too
            (b"referrer-policy", b"same-origin"),
            (b"x-content-type-options", b"nosniff"),
        ]

    def ticket(self) -> str:
        """A path that opens the page once."""
        ticket = secrets.token_urlsafe(16)
        self._tickets.add(ticket)
        return ticket

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass on accepted requests, and answer the others with an error."""
        if scope["type"] != "http":
            return  # the server handles only HTTP
        hosts = _get_header_values(scope, b"host")
        origins = _get_header_values(scope, b"origin")
        _, path_token, subpath = (*scope["path"].split("/", 2), "", "")[:3]
        is_api = f"/{subpath}".startswith(api.PREFIX)
        is_cors_allowed = is_api and len(origins) == 1 and origins[0] in self.allowed
        cors_headers = (
            [(b"access-control-allow-origin", origins[0].encode())] if is_cors_allowed else []
        )

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                message["headers"] = [*message.get("headers", ()), *self._sealed, *cors_headers]
            await send(message)

        def make_rejection(status: int, text: str) -> Response:
            if is_api:
                return api.make_error_response(status, text.strip())
            message, _, hint = text.strip().partition("\n")
            return make_rejection_page(status, message, hint)

        handler = self._app
        if len(hosts) != 1 or not (HOST.fullmatch(hosts[0]) or hosts[0] == self._forwarded_host):
            handler = make_rejection(421, OTHER_HOST)
        elif not is_cors_allowed and not {*origins} <= self._get_own_origins(hosts[0]):
            handler = make_rejection(403, OTHER_SITE)
        # Browsers send an origin with each POST. So a call without one is from another program.
        elif scope["method"] not in READ_METHODS and len(origins) != 1 and not is_api:
            handler = make_rejection(
                403, "Cross-site request rejected: changes must come from this page.\n"
            )
        elif is_cors_allowed and scope["method"] == "OPTIONS":
            handler = Response(status_code=204, headers=PREFLIGHT)
        elif path_token in self._tickets:
            self._tickets.discard(path_token)
            handler = RedirectResponse(
                f"{'../' * (scope['path'].count('/') - 1)}{self.token}/", 303
            )
        elif not hmac.compare_digest(path_token.encode(), self.token.encode()):
            handler = make_rejection(404, WRONG_TOKEN_MESSAGE)
        elif scope["path"] == f"/{path_token}":  # relative links need the slash
            handler = RedirectResponse(f"{self.token}/", 303)
        await handler({**scope, "path": f"/{subpath}"}, receive, send_with_headers)

    def _get_own_origins(self, host: str) -> set[str]:
        """The origins of the page itself, for a request with this `Host` header."""
        origin = f"http://{host}"
        is_own_port = origin in self._origins or host == self._forwarded_host
        return self._origins if is_own_port else {origin}


def _get_header_values(scope: Scope, header: bytes) -> list[str]:
    return [v.decode("latin-1").lower() for name, v in scope["headers"] if name.lower() == header]
