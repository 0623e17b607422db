"""The ASGI application: the API's endpoints, behind the checks of `HostAccessMiddleware`."""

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

from grail_host.serving.access_checks import Callers, HostAccessMiddleware, PublicAccess
from grail_host.serving.api import HostEndpoint
from grail_host.serving.error_responses import make_problem_response
from grail_host.serving.openapi import build_openapi_document

Lifespan = Callable[[Starlette], AbstractAsyncContextManager[None]]

DESCRIPTION = "/openapi.json"


def create_asgi_app(
    endpoints: Sequence[HostEndpoint],
    *,
    port: int,
    token: str,
    version: str,
    tokens: Sequence[str] = (),
    lifespan: Lifespan | None = None,
    public: PublicAccess | None = None,
) -> Starlette:
    """Make the application for these endpoints. With `public`, some of them need no token."""

    @cache  # few hosts are ever asked for it
    def encode_openapi() -> bytes:
        return msgspec.json.encode(
            build_openapi_document(all_endpoints, version, is_public=public is not None)
        )

    async def serve_openapi(_request: Request) -> bytes:
        return encode_openapi()

    openapi_endpoint = HostEndpoint(
        "GET", DESCRIPTION, "getDescription", "This description.", serve_openapi
    )
    all_endpoints = (*endpoints, replace(openapi_endpoint, callers=Callers.ANYBODY))
    private_paths = {
        endpoint.path for endpoint in all_endpoints if endpoint.callers is not Callers.ANYBODY
    }
    open_paths = {endpoint.path for endpoint in all_endpoints} - private_paths
    access_checks = Middleware(
        HostAccessMiddleware,
        port=port,
        token=token,
        tokens=tokens,
        public=public,
        open_paths=open_paths,
    )
    return Starlette(
        routes=[Route(e.path, e.respond, methods=[e.method], name=e.name) for e in all_endpoints],
        middleware=[access_checks],
        exception_handlers={
            HTTPException: _handle_http_exception,
            Exception: _handle_unexpected_error,
        },
        lifespan=lifespan,
    )


async def _handle_http_exception(_request: Request, exc: Exception) -> Response:
    status = exc.status_code if isinstance(exc, HTTPException) else 500
    return make_problem_response(
        status, {404: "NotFound", 405: "MethodNotAllowed"}.get(status, "Http"), str(exc)
    )


async def _handle_unexpected_error(_request: Request, _exc: Exception) -> Response:
    """Hide the exception from the caller, since its text may contain secrets."""
    return make_problem_response(500, "HostFailed", "the host failed; see its log for details")
