"""The ASGI app of the web UI: views, actions, the JSON API and files. It checks no access."""

from __future__ import annotations

import base64
import hashlib
import json
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import cache, partial
from importlib.resources import files
from typing import Any
from urllib.parse import parse_qsl

import anyio
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, RedirectResponse, Response, StreamingResponse
from starlette.routing import BaseRoute, Route
from starlette.types import Receive, Scope, Send

from grail.display import CUT, STYLE
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.web import site
from grail.web.api import MOST_SENT, PREFIX, Endpoint, JsonApi, Stream, make_error_response
from grail.web.error_texts import NETWORK_DOWN
from grail.web.openapi import build_openapi_document
from grail.web.site import (
    PageAction,
    PageConnection,
    PageRequest,
    PageResponse,
    PageView,
    content,
    failed,
    framed,
)

STYLE_SHEETS = ("page.css", "forms.css", "views.css", "metrics.css", "liquidity.css")
"""The files that are served together as `page.css`."""

SEPARATE_SCRIPTS = ("browser-check.js", "passkeys.js")
"""The scripts that are not part of `page.js`."""

TABS = 200
"""Maximum number of views that get updates at the same time."""

SHARE = 10
"""Minimum pause between two updates of a view, as a multiple of the time that an update took. This
leaves processor time for the network's own work."""

STYLE_HASH = f"'sha256-{base64.b64encode(hashlib.sha256(CUT.encode()).digest()).decode()}'"
"""The hash that the content security policy needs to allow the only `style` attribute."""

Open = Callable[[], PageConnection]
"""A function that returns the connection to the network. It raises `GrailError` if there is
none."""


class SiteApp:
    """Serves one user's views of a network. Live updates end when `stop_event` is set.

    With `has_token`, the browser's paths begin with a segment that a middleware has removed.
    Sites that share an `update_lock` spend at most half of the time on live updates together.
    """

    def __init__(
        self,
        network: Open,
        views: Sequence[PageView],
        actions: Sequence[PageAction | Endpoint | Stream],
        stop_event: threading.Event,
        *,
        has_token: bool,
        update_lock: anyio.Lock | None = None,
        for_visitors: bool = False,
    ) -> None:
        self._for_visitors = for_visitors
        self._update_lock = update_lock
        self._network = network
        self._name = "Grail"
        self._network_id = ""
        self._views = views
        self._actions = [route for route in actions if isinstance(route, PageAction)]
        self._api = [route for route in actions if not isinstance(route, PageAction)]
        self._tabs = anyio.CapacityLimiter(TABS)
        self._ended = stop_event
        self._root_slashes = 2 if has_token else 1
        handlers: dict[Any, Any] = {404: self._handle_not_found, 405: _handle_wrong_method}
        self._app = Starlette(routes=self._build_routes(), exception_handlers=handlers)
        self._app.router.redirect_slashes = False  # its redirect would lose the token

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer a request."""
        await self._app(scope, receive, send)

    def _build_routes(self) -> list[BaseRoute]:
        api = JsonApi(self._network, self._ended.is_set, for_visitors=self._for_visitors)
        return [
            *(Route(v.path, partial(self._handle_view, v), methods=["GET"]) for v in self._views),
            *(
                Route(a.path, partial(self._handle_action, a), methods=["POST"])
                for a in self._actions
            ),
            *api.build_routes(self._api),
            Route(
                f"{PREFIX}openapi.json", lambda _: JSONResponse(build_openapi_document(self._api))
            ),
            *_build_static_routes(),
        ]

    def _get_relative_root(self, request: Request) -> str:
        """The page's root as a relative URL, so that a proxy can serve the page below any path."""
        depth: int = request.scope["raw_path"].count(b"/") - self._root_slashes
        return "../" * depth or "./"

    async def _handle_not_found(self, request: Request, _error: Exception) -> Response:
        if request.scope["path"].startswith(PREFIX):
            return make_error_response(
                404, "the API has no such route", "api/openapi.json lists the routes"
            )
        page = failed(InvalidInput("this page has no such view"))
        return self._make_html_response(page, request, 404, live=False)

    async def _handle_view(self, view: PageView, request: Request) -> Response:
        if "text/event-stream" in request.headers.get("accept", ""):
            return StreamingResponse(
                self._stream_updates(view, request), media_type="text/event-stream"
            )
        status, page = await anyio.to_thread.run_sync(self._render_view, view, request)
        if isinstance(page, str):
            return RedirectResponse(self._get_relative_root(request) + page, 303)
        return self._make_html_response(page, request, status)

    def _make_html_response(
        self, page: PageResponse, request: Request, status: int, *, live: bool = True
    ) -> Response:
        root = self._get_relative_root(request)
        path = request.url.path
        text = framed(
            page,
            self._views,
            root=root,
            path=path,
            network=self._name,
            live=live,
            network_id=self._network_id,
            for_visitors=self._for_visitors,
        )
        return Response(text, status, media_type="text/html")

    def _render_view(self, view: PageView, request: Request) -> tuple[int, PageResponse | str]:
        """The HTTP status and the view's content. If the view fails, the content is the error."""
        try:
            return 200, self._call_handler(view.make, request, request.query_params)
        except GrailError as exc:
            if isinstance(exc, InvalidInput):
                return 404, failed(exc)
            if self._for_visitors:  # only the site's author can act on the cause
                return 503, failed(Unavailable(NETWORK_DOWN, hint="This page keeps trying."))
            return 503, failed(exc)

    def _call_handler[T](
        self,
        handler: Callable[[PageRequest], Awaitable[T]],
        request: Request,
        fields: Mapping[str, Any],
    ) -> T:
        """Run a view or an action in the network's event loop."""
        net = self._network()
        self._name = net.name
        if net.session is not None:  # the page for a passkey has none
            self._network_id = net.session.network.id.hex()

        async def run_handler() -> T:
            return await handler(
                PageRequest(net.session, request.url.path, request.path_params, fields, net)
            )

        return net.portal.call(run_handler)

    async def _stream_updates(self, view: PageView, request: Request) -> AsyncIterator[str]:
        """The view's sections as server-sent events, one after each change."""
        last_html = ""
        while not self._ended.is_set():
            lock = self._update_lock if last_html else None  # a user waits for the first one
            async with lock or nullcontext():
                start_time = anyio.current_time()
                _, page = await anyio.to_thread.run_sync(self._render_view, view, request)
                seconds = anyio.current_time() - start_time
                if lock is not None and lock.statistics().tasks_waiting:
                    await anyio.sleep(seconds)
            html = page if isinstance(page, str) else content(page)
            if html != last_html:
                last_html = html
                yield f"data: {json.dumps(html)}\n\n"
            pause = max(view.seconds, SHARE * seconds)
            await anyio.to_thread.run_sync(
                self._ended.wait, pause, abandon_on_cancel=True, limiter=self._tabs
            )

    async def _handle_action(self, action: PageAction, request: Request) -> Response:
        """Handle a POST request. Errors are returned as a page, or as JSON to a script."""
        is_json = request.headers.get("content-type", "").startswith("application/json")
        try:
            fields = await parse_post_body(request, is_json=is_json)
            result = await anyio.to_thread.run_sync(self._call_handler, action.act, request, fields)
        except GrailError as exc:
            if is_json:
                return JSONResponse({"error": str(exc), "hint": exc.hint}, 400)
            page = replace(failed(exc), title="Not done")
            return self._make_html_response(page, request, 400, live=False)  # its path has no view
        if isinstance(result, str):
            return RedirectResponse(self._get_relative_root(request) + result, 303)
        return JSONResponse(dict(result))


async def _handle_wrong_method(request: Request, error: HTTPException) -> Response:
    allowed = (error.headers or {})["Allow"]
    return make_error_response(405, f"got {request.method}, expected {allowed}", Allow=allowed)


async def read_body(request: Request, max_bytes: int) -> bytes:
    """Return a request's body. Raises `InvalidInput` as soon as it is too large."""
    raw = bytearray()
    async for chunk in request.stream():
        raw += chunk
        if len(raw) > max_bytes:
            raise InvalidInput(f"more than {max_bytes:,} bytes were sent")
    return bytes(raw)


async def parse_post_body(request: Request, *, is_json: bool) -> Mapping[str, Any]:
    """The fields of a form, or the JSON object that a script sent. Raises `InvalidInput`."""
    raw = await read_body(request, MOST_SENT)
    try:
        if not is_json:
            return dict(parse_qsl(raw.decode(), keep_blank_values=True))
        payload = json.loads(raw)
    except (ValueError, RecursionError) as exc:
        raise InvalidInput("the body of the request cannot be read") from exc
    if not isinstance(payload, dict):
        raise InvalidInput(f"got {type(payload).__name__}, expected an object")
    return payload


@cache
def _build_static_routes() -> Sequence[Route]:
    assets = files("grail.web")
    style = STYLE.removeprefix("<style>").removesuffix("</style>")
    # In a layer, the rules for notebooks' results lose against all rules of the web UI.
    style = f"@layer results {{{style}}}"
    style += "".join((assets / name).read_text("utf-8") for name in STYLE_SHEETS)
    # A request for each script would run into a proxy's rate limit when a class opens the page.
    script = "".join((assets / name).read_text("utf-8") for name in site.SCRIPTS)
    return (
        _make_static_route("/page.css", style, "text/css"),
        _make_static_route("/page.js", script, "text/javascript"),
        *(
            _make_static_route(f"/{name}", (assets / name).read_text("utf-8"), "text/javascript")
            for name in SEPARATE_SCRIPTS
        ),
    )


def _make_static_route(path: str, text: str, media_type: str) -> Route:

    async def serve_file(_request: Request) -> Response:
        return Response(text, media_type=media_type)

    return Route(path, serve_file)
