"""Describes the JSON API in OpenAPI 3.1, from the types and docstrings of its endpoints."""

from __future__ import annotations

import inspect
import re
from collections.abc import Sequence
from typing import Any

import msgspec

from grail.payments.operation import MAX_KEY_LENGTH
from grail.web.api import KEY, MOST_SENT, Endpoint, Problem, Stream

ABOUT = (
    "Reads and uses the wallets and apps of one Grail network. The page's address contains the "
    "access token. All amounts are decimal strings in the smallest unit."
)

ERRORS = {
    400: "The input is invalid, or the wallet has too little.",
    403: "The request comes from a website that is not allowed.",
    404: "The token is wrong, or nothing has this name.",
    409: "A rule of the app, a limit of the caller or the operators refused.",
    429: "Too many requests. Try again after Retry-After seconds.",
    503: "The node or too many operators do not answer. Repeat the call with the same key.",
}

POST_ERRORS = {413: f"The body has more than {MOST_SENT:,} bytes.", 415: "The body is not JSON."}

ONCE = {
    "name": KEY,
    "in": "header",
    "description": "A repeat with this key returns the first receipt, and pays nothing more.",
    "schema": {"type": "string", "minLength": 1, "maxLength": MAX_KEY_LENGTH},
}


def describe(offered: Sequence[Endpoint | Stream]) -> dict[str, Any]:
    """The OpenAPI document. Its server's URL is relative, so it contains no token."""
    types = [Problem, *(type_ for each in offered for type_ in _types(each) if type_)]
    found, components = msgspec.json.schema_components(
        types, ref_template="#/components/schemas/{name}"
    )
    schemas = dict(zip(types, found, strict=True))
    paths: dict[str, dict[str, Any]] = {}
    for each in offered:
        method = each.method if isinstance(each, Endpoint) else "GET"
        source = each.handle if isinstance(each, Endpoint) else each.watcher
        summary, _, more = (inspect.getdoc(source) or "").partition("\n\n")
        errors = ERRORS | (POST_ERRORS if method == "POST" else {})
        operation: dict[str, Any] = {
            "operationId": source.__name__.lower(),
            "summary": summary,
            "description": more,
            "parameters": [
                {"name": name, "in": "path", "required": True, "schema": {"type": "string"}}
                for name in re.findall(r"{(\w+)}", each.path)
            ],
            "responses": {str(n): _answer(said, schemas[Problem]) for n, said in errors.items()},
        }
        if isinstance(each, Stream):
            names = ", ".join(event.__name__ for event in each.events)
            operation["responses"]["200"] = {
                "description": f"Server-sent events. The data of each is JSON, one of: {names}.",
                "content": {"text/event-stream": {"schema": {"type": "string"}}},
            }
        else:
            given, result = each.types
            operation["responses"]["200"] = _answer("The result.", schemas[result])
            operation["parameters"] += [ONCE] if each.pays else []
            if method == "POST":
                body = {"application/json": {"schema": schemas[given] if given else {}}}
                operation["requestBody"] = {"required": True, "content": body}
            elif given:
                operation["parameters"] += _query(components[given.__name__])
        paths.setdefault(f"/{each.path}", {})[method.lower()] = operation
    return {
        "openapi": "3.1.0",
        "info": {"title": "Grail Pro", "version": "1", "description": ABOUT},
        "servers": [{"url": "."}],
        "paths": paths,
        "components": {"schemas": components},
    }


def _types(route: Endpoint | Stream) -> Sequence[Any]:
    return route.types if isinstance(route, Endpoint) else route.events


def _answer(description: str, schema: object) -> dict[str, Any]:
    return {"description": description, "content": {"application/json": {"schema": schema}}}


def _query(struct: dict[str, Any]) -> list[dict[str, Any]]:
    """A query parameter for each field of a struct's schema."""
    return [
        {"name": name, "in": "query", "required": name in struct["required"], "schema": schema}
        for name, schema in struct["properties"].items()
    ]
