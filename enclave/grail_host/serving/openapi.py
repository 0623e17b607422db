"""Makes the OpenAPI 3.1 description of a host's HTTP API from the list of its endpoints."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from grail.protocol.requests.frames import MAX_FRAME
from grail_host.serving.access_checks import Callers
from grail_host.serving.api import CBOR, JSON, MAX_SMALL, Endpoint
from grail_host.serving.error_responses import Problem

TITLE = "Grail Pro operator host"

FAILURES = {
    "400": "The body is malformed.",
    "401": "The bearer token is missing or wrong.",
    "403": "The request came from another website.",
    "408": "The body came too slowly.",
    "409": "The host refuses: an input is spent or lacks the data that the quorum needs to sign, "
    "or only the operator may send this frame.",
    "413": "The body is too long.",
    "415": "The body has the wrong content type.",
    "421": "The Host header does not name this server.",
    "429": "The requester has exceeded its quota, or a queue is full.",
    "503": "The enclave or the node is down.",
}
"""The error responses of the host, by HTTP status."""

WITHOUT_BODY = ("403", "421", "429")
"""The errors that a request without a body can get."""


def describe(
    endpoints: Sequence[Endpoint], version: str, *, is_public: bool = False
) -> dict[str, Any]:
    """The description of these endpoints, on a public host or on one that strangers cannot call."""
    named = [kind for each in endpoints for kind in (each.body, each.result) if kind is not None]
    types: list[type[msgspec.Struct]] = [Problem, *dict.fromkeys(named)]
    _, schemas = msgspec.json.schema_components(types, ref_template="#/components/schemas/{name}")
    paths: dict[str, Any] = {}
    for endpoint in endpoints:
        needs_token = endpoint.callers is Callers.PEERS if is_public else bool(endpoint.takes)
        operation = _operation(endpoint, needs_token=needs_token)
        paths.setdefault(endpoint.path, {})[endpoint.method.lower()] = operation
    return {
        "openapi": "3.1.0",
        "info": {"title": TITLE, "version": version},
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }


def _operation(endpoint: Endpoint, *, needs_token: bool) -> dict[str, Any]:
    failures = FAILURES if endpoint.takes else {code: FAILURES[code] for code in WITHOUT_BODY}
    operation: dict[str, Any] = {
        "operationId": endpoint.name,
        "summary": endpoint.summary,
        "responses": {
            "200": {"description": "The answer.", "content": {endpoint.gives: _answer(endpoint)}},
            **{code: _problem(text) for code, text in failures.items()},
        },
    }
    if needs_token:
        operation["security"] = [{"token": []}]
        operation["responses"]["401"] = _problem(FAILURES["401"])
    if endpoint.takes:
        operation["requestBody"] = {
            "required": True,
            "description": _size(endpoint),
            "content": {endpoint.takes: {"schema": _body(endpoint)}},
        }
    return operation


def _size(endpoint: Endpoint) -> str:
    if endpoint.body is not None:
        return f"At most {MAX_SMALL} bytes."
    return f"One frame, [kind, body], at most {MAX_FRAME} bytes."


def _body(endpoint: Endpoint) -> dict[str, Any]:
    if endpoint.body is not None:
        return {"$ref": f"#/components/schemas/{endpoint.body.__name__}"}
    return {"type": "string", "format": "binary"}


def _answer(endpoint: Endpoint) -> dict[str, Any]:
    if endpoint.result is not None:
        return {"schema": {"$ref": f"#/components/schemas/{endpoint.result.__name__}"}}
    if endpoint.gives == CBOR:
        return {"schema": {"type": "string", "format": "binary"}}
    return {"schema": {"type": "object"}}


def _problem(text: str) -> dict[str, Any]:
    reference = {"$ref": "#/components/schemas/Problem"}
    return {"description": text, "content": {JSON: {"schema": reference}}}
