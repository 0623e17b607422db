"""Makes the OpenAPI 3.1 description of a host's HTTP API from the list of its endpoints."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from grail.protocol.requests.frames import MAX_FRAME
from grail_host.serving.access_checks import Callers
from grail_host.serving.api import CBOR, JSON, MAX_JSON_BYTES, HostEndpoint
from grail_host.serving.error_responses import Problem

TITLE = "Grail Pro operator host"

FAILURES = {
    "400": "The body is malformed.",
    "401": "The bearer token is missing or wrong.",
    "403": "The request came from another website.",
    "408": "Reading the body timed out.",
    "409": "Rejected: an input is spent or is missing the data that the quorum needs to sign, "
    "or only the operator may send this frame.",
    "413": "The body is too long.",
    "415": "The body has the wrong content type.",
    "421": "The Host header does not match this server.",
    "429": "The requester has exceeded its quota, or a queue is full.",
    "503": "The enclave or the node is down.",
}
"""The error responses of the host, by HTTP status."""

BODYLESS_FAILURES = ("403", "421", "429")
"""The errors that a request without a body can get."""


def build_openapi_document(
    endpoints: Sequence[HostEndpoint], version: str, *, is_public: bool = False
) -> dict[str, Any]:
    """Return the OpenAPI description of these endpoints, on a public or a private host."""
    body_types = [
        kind
        for endpoint in endpoints
        for kind in (endpoint.body, endpoint.result)
        if kind is not None
    ]
    types: list[type[msgspec.Struct]] = [Problem, *dict.fromkeys(body_types)]
    _, schemas = msgspec.json.schema_components(types, ref_template="#/components/schemas/{name}")
    paths: dict[str, Any] = {}
    for endpoint in endpoints:
        needs_token = (
            endpoint.callers is Callers.PEERS if is_public else bool(endpoint.request_media_type)
        )
        operation = _describe_operation(endpoint, needs_token=needs_token)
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


def _describe_operation(endpoint: HostEndpoint, *, needs_token: bool) -> dict[str, Any]:
    failures = (
        FAILURES
        if endpoint.request_media_type
        else {code: FAILURES[code] for code in BODYLESS_FAILURES}
    )
    operation: dict[str, Any] = {
        "operationId": endpoint.name,
        "summary": endpoint.summary,
        "responses": {
            "200": {
                "description": "The answer.",
                "content": {endpoint.response_media_type: _build_response_schema(endpoint)},
            },
            **{code: _describe_error_response(text) for code, text in failures.items()},
        },
    }
    if needs_token:
        operation["security"] = [{"token": []}]
        operation["responses"]["401"] = _describe_error_response(FAILURES["401"])
    if endpoint.request_media_type:
        operation["requestBody"] = {
            "required": True,
            "description": _format_size_limit(endpoint),
            "content": {endpoint.request_media_type: {"schema": _build_request_schema(endpoint)}},
        }
    return operation


def _format_size_limit(endpoint: HostEndpoint) -> str:
    if endpoint.body is not None:
        return f"At most {MAX_JSON_BYTES} bytes."
    return f"One frame, [kind, body], at most {MAX_FRAME} bytes."


def _build_request_schema(endpoint: HostEndpoint) -> dict[str, Any]:
    if endpoint.body is not None:
        return {"$ref": f"#/components/schemas/{endpoint.body.__name__}"}
    return {"type": "string", "format": "binary"}


def _build_response_schema(endpoint: HostEndpoint) -> dict[str, Any]:
    if endpoint.result is not None:
        return {"schema": {"$ref": f"#/components/schemas/{endpoint.result.__name__}"}}
    if endpoint.response_media_type == CBOR:
        return {"schema": {"type": "string", "format": "binary"}}
    return {"schema": {"type": "object"}}


def _describe_error_response(text: str) -> dict[str, Any]:
    reference = {"$ref": "#/components/schemas/Problem"}
    return {"description": text, "content": {JSON: {"schema": reference}}}
