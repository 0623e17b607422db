"""The ASGI application: the API's endpoints, behind the access checks of `Guard`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from functools import cache

import msgspec
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from grail_host.serving.access_checks import Callers, Guard, Public
from grail_host.serving.api import Endpoint
from grail_host.serving.error_responses import problem
from grail_host.serving.openapi import describe

Lifespan = Callable[[Starlette], AbstractAsyncContextManager[None]]

DESCRIPTION = "/openapi.json"


def application(
    endpoints: Sequence[Endpoint],
    *,
    port: int,
    token: str,
    version: str,
    tokens: Sequence[str] = (),
    lifespan: Lifespan | None = None,
    public: Public | None = None,
) -> Starlette:
    """Make the application for these endpoints. With `public`, strangers may call some of them."""

    @cache  # few hosts are ever asked for it
    def described() -> bytes:
        return msgspec.json.encode(describe(every, version, is_public=public is not None))

    async def description(_request: Request) -> bytes:
        return described()

    own = Endpoint("GET", DESCRIPTION, "getDescription", "This description.", description)
    every = (*endpoints, replace(own, callers=Callers.ANYBODY))
    closed = {each.path for each in every if each.callers is not Callers.ANYBODY}
    open_paths = {each.path for each in every} - closed
    guard = Middleware(
        Guard, port=port, token=token, tokens=tokens, public=public, open_paths=open_paths
    )
    return Starlette(
        routes=[Route(e.path, e.respond, methods=[e.method], name=e.name) for e in every],
        middleware=[guard],
        exception_handlers={HTTPException: _http_problem, Exception: _crashed},
        lifespan=lifespan,
    )


async def _http_problem(_request: Request, exc: Exception) -> Response:
    status = exc.status_code if isinstance(exc, HTTPException) else 500
    return problem(status, {404: "NotFound", 405: "MethodNotAllowed"}.get(status, "Http"), str(exc))


async def _crashed(_request: Request, _exc: Exception) -> Response:
    """Hide the exception from the caller, since its text may contain secrets."""
    return problem(500, "HostFailed", "the host failed; see its log for details")
