"""A Jupyter server extension that serves the pages of kernels at `BASE_URL/grail/PORT/`.

Installing this package enables it. It adds checks to those of the page, and removes none (threats
D1, D2, D3):

- Jupyter checks the host name and the user's login.
- A request that names an origin must name Jupyter's own. Only then does the page see its own.
- A POST that has only Jupyter's cookie must name its origin.
- The page checks its token, as always.

Requests go to Unix sockets in a private folder, never to a port. On a shared machine another user
could listen at the port of a closed page, and would then run scripts in Jupyter's origin. Jupyter's
cookies and tokens are not forwarded.
"""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

import httpx
from jupyter_server.auth.decorator import authorized
from jupyter_server.base.handlers import JupyterHandler
from jupyter_server.utils import url_path_join
from tornado import web
from tornado.iostream import StreamClosedError

from grail.web.jupyter import SOCKET_FOLDER_ENV, URL_PREFIX_ENV

FORWARDED_HEADERS = (
    "Accept",
    "Content-Type",
    "Grail-Display",
    "Idempotency-Key",
    "Last-Event-ID",
    "Sec-Fetch-Site",
)
"""The headers of a request that the page gets."""

DROPPED_HEADERS = frozenset(
    {"connection", "content-length", "date", "set-cookie", "transfer-encoding"}
)
"""The headers of an answer that the browser does not get."""

EVENT_STREAM_TYPE = "text/event-stream"

MAX_STREAMS = 3
"""Maximum number of event streams; a new one ends the oldest. A browser opens six connections to a
server, and Jupyter needs some of them to save notebooks."""

CLOSED = "This page is closed. Run the cell with net.page() again.\n"


class PageHandler(JupyterHandler):
    """Forwards a request to the page of a kernel, and streams the answer back."""

    auth_resource = "kernels"  # a page can do what its kernel can

    def initialize(self, folder: Path, prefix: str, streams: list[PageHandler]) -> None:
        """Tornado calls this for each request. All handlers share `streams`."""
        self._folder = folder
        self._prefix = prefix
        self._streams = streams
        self._forwarding: asyncio.Task[None] | None = None

    def check_xsrf_cookie(self) -> None:
        """Do nothing: the page's token in the path, and the origin, protect against forgery."""

    @web.authenticated
    @authorized(action="execute")  # type: ignore[untyped-decorator]  # with arguments it is
    async def get(self, port: str) -> None:
        """Forward the request, unless it comes from another site."""
        origins = self.request.headers.get_list("Origin")
        host = self.request.host.lower()
        is_cross_site = any(origin.lower().partition("://")[2] != host for origin in origins)
        is_cookie_post = self.request.method == "POST" and not self.token_authenticated
        if is_cross_site or (is_cookie_post and not origins):
            self._respond_with_text(
                403, "Pages of other sites may not send requests to this page.\n"
            )
            return
        self._forwarding = asyncio.create_task(
            self._forward_request(port, has_origin=bool(origins))
        )
        with contextlib.suppress(asyncio.CancelledError, StreamClosedError):
            await self._forwarding

    head = post = get

    def on_connection_close(self) -> None:
        """Stop reading from the page."""
        if self._forwarding is not None:
            self._forwarding.cancel()

    async def _forward_request(self, port: str, *, has_origin: bool) -> None:
        request = self.request
        origin = f"http://localhost:{port}"
        root = f"{self._prefix}{port}"
        headers = {
            name: request.headers[name] for name in FORWARDED_HEADERS if name in request.headers
        }
        if has_origin:
            headers["Origin"] = origin
        transport = httpx.AsyncHTTPTransport(uds=str(self._folder / port), verify=False)
        subpath = re.sub(rf"^.*?/grail/{port}/", "/", request.uri or "", count=1)
        response = None
        try:
            # it counts even if the kernel never answers
            if EVENT_STREAM_TYPE in headers.get("Accept", ""):
                self._register_stream()
            async with transport:
                upstream_request = httpx.Request(
                    request.method or "", origin + subpath, headers=headers, content=request.body
                )
                response = await transport.handle_async_request(upstream_request)
                await self._relay_response(response, root)
        except (httpx.HTTPError, httpx.InvalidURL, UnicodeError):
            if response is None:
                self._respond_with_text(404, CLOSED)
        finally:
            if self in self._streams:
                self._streams.remove(self)

    async def _relay_response(self, response: httpx.Response, root: str) -> None:
        self.set_status(response.status_code)
        for name, value in response.headers.items():
            if name == "location" and value.startswith("/"):
                self.set_header(name, root + value)
            elif name == "content-security-policy":  # only Jupyter may show the page in a frame
                self.set_header(name, re.sub(r"(frame-ancestors)[^;]*", r"\1 'self'", value))
            elif name not in DROPPED_HEADERS:
                self.set_header(name, value)
        if response.headers.get("content-type", "").startswith(EVENT_STREAM_TYPE):
            self.set_header("X-Accel-Buffering", "no")  # for nginx in front of a hub
            self._register_stream()
        async for chunk in response.aiter_raw():
            self.write(chunk)
            await self.flush()

    def _register_stream(self) -> None:
        if self not in self._streams:
            self._streams.append(self)
        for oldest in self._streams[:-MAX_STREAMS]:
            oldest.on_connection_close()

    def set_default_headers(self) -> None:
        """Send none of Jupyter's headers: those that let other sites read it do not apply here."""

    def set_cors_headers(self) -> None:
        """Send no CORS headers, for the same reason."""

    def _respond_with_text(self, status: int, text: str) -> None:
        self.set_status(status)
        self.set_header("Content-Type", "text/plain; charset=utf-8")
        self.write(text)


def _jupyter_server_extension_points() -> list[dict[str, str]]:
    return [{"module": __name__}]


def _load_jupyter_server_extension(server: Any) -> None:
    """Add the route, and tell future kernels about it."""
    if sys.platform == "win32":  # Python has no Unix sockets there
        return
    folder = tempfile.mkdtemp(prefix="grail-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    prefix = url_path_join(server.base_url, "grail/")
    os.environ.update({SOCKET_FOLDER_ENV: folder, URL_PREFIX_ENV: prefix})
    handler_kwargs = {"folder": Path(folder), "prefix": prefix, "streams": []}
    route = rf"{re.escape(prefix)}([0-9]{{1,5}})/.*"
    server.web_app.add_handlers(".*$", [(route, PageHandler, handler_kwargs)])
