"""Describes the JSON API in OpenAPI 3.1, from the types and docstrings of its endpoints."""

from __future__ import annotations

import inspect
import re
from collections.abc import Sequence
from typing import Any

import msgspec

from grail.payments.operation import MAX_KEY_LENGTH
from grail.web.api import IDEMPOTENCY_HEADER, MOST_SENT, Endpoint, Problem, Stream

API_DESCRIPTION = (
    "Reads and uses the wallets and apps of one Grail network. The web UI's address contains the "
    "access token. All amounts are decimal strings in the smallest unit."
)

ERRORS = {
    400: "The input is invalid, or the wallet's balance is insufficient.",
    403: "The request comes from a website that is not allowed.",
    404: "The access token is wrong, or the name was not found.",
    409: "The call was rejected by an app's rule, the caller's limit or the operators.",
    429: "Too many requests. Try again after Retry-After seconds.",
    503: "The node or too many operators are not responding. Repeat the call with the same key.",
}

POST_ERRORS = {
    413: f"The body has more than {MOST_SENT:,} bytes.",
    415: "The body is not JSON.",
}

IDEMPOTENCY_PARAMETER = {
    "name": IDEMPOTENCY_HEADER,
    "in": "header",
    "description": "A retry with this key returns the first receipt, and does not pay again.",
    "schema": {"type": "string", "minLength": 1, "maxLength": MAX_KEY_LENGTH},
}


def build_openapi_document(
    routes: Sequence[Endpoint | Stream], about: str = API_DESCRIPTION
) -> dict[str, Any]:
    """The OpenAPI document. Its server's URL is relative, so it contains no token."""
    types = [Problem, *(type_ for route in routes for type_ in _get_route_types(route) if type_)]
    type_schemas, components = msgspec.json.schema_components(
        types, ref_template="#/components/schemas/{name}"
    )
    schemas = dict(zip(types, type_schemas, strict=True))
    paths: dict[str, dict[str, Any]] = {}
    for route in routes:
        method = route.method if isinstance(route, Endpoint) else "GET"
        handler = route.handle if isinstance(route, Endpoint) else route.watcher
        summary, _, description = (inspect.getdoc(handler) or "").partition("\n\n")
        errors = ERRORS | (POST_ERRORS if method == "POST" else {})
        operation: dict[str, Any] = {
            "operationId": handler.__name__.lower(),
            "summary": summary,
            "description": description,
            "parameters": [
                {"name": name, "in": "path", "required": True, "schema": {"type": "string"}}
                for name in re.findall(r"{(\w+)}", route.path)
            ],
            "responses": {
                str(n): _describe_response(text, schemas[Problem]) for n, text in errors.items()
            },
        }
        if isinstance(route, Stream):
            names = ", ".join(event.__name__ for event in route.events)
            operation["responses"]["200"] = {
                "description": f"Server-sent events. The data of each is JSON, one of: {names}.",
                "content": {"text/event-stream": {"schema": {"type": "string"}}},
            }
        else:
            input_type, result_type = route.types
            operation["responses"]["200"] = _describe_response("The result.", schemas[result_type])
            operation["parameters"] += [IDEMPOTENCY_PARAMETER] if route.pays else []
            if method == "POST":
                body = {"application/json": {"schema": schemas[input_type] if input_type else {}}}
                operation["requestBody"] = {"required": True, "content": body}
            elif input_type:
                operation["parameters"] += _describe_query_parameters(
                    components[input_type.__name__]
                )
        paths.setdefault(f"/{route.path}", {})[method.lower()] = operation
    return {
        "openapi": "3.1.0",
        "info": {"title": "Grail Pro", "version": "1", "description": about},
        "servers": [{"url": "."}],
        "paths": paths,
        "components": {"schemas": components},
    }


def _get_route_types(route: Endpoint | Stream) -> Sequence[Any]:
    return route.types if isinstance(route, Endpoint) else route.events


def _describe_response(description: str, schema: object) -> dict[str, Any]:
    return {"description": description, "content": {"application/json": {"schema": schema}}}


def _describe_query_parameters(struct: dict[str, Any]) -> list[dict[str, Any]]:
    """A query parameter for each field of a struct's schema."""
    return [
        {"name": name, "in": "query", "required": name in struct["required"], "schema": schema}
        for name, schema in struct["properties"].items()
    ]
