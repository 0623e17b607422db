"""The host's error responses as data and as HTTP responses."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

import msgspec

from grail.errors import GrailError, InvalidInput, Refused, TooLarge, Unavailable

if TYPE_CHECKING:
    from starlette.responses import Response
from grail_host.runtime.enclave_client import choose_log_level

log = logging.getLogger("grail_host")


class Problem(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The JSON body of an error of the host. A refusal by the enclave is signed CBOR instead."""

    error: str
    message: str
    hint: str = ""
    got: str = ""

    def serialize(self) -> bytes:
        """Return the JSON of the problem. Long strings are truncated."""
        short = Problem(self.error, self.message[:500], self.hint[:200], self.got[:200])
        return msgspec.json.encode(short)


STATUS_BY_ERROR: tuple[tuple[type[GrailError], int], ...] = (
    (TooLarge, 413),
    (InvalidInput, 400),
    (Unavailable, 503),
)
"""The HTTP status for each class of error. The first matching class counts."""

STATUS_BY_RULE = {"QuotaExceeded": 429, "QueueFull": 429, "ContentType": 415}
"""The HTTP status for some refusals by the name of their rule. All other refusals get 409."""


def error_to_problem(error: GrailError) -> tuple[int, Problem]:
    """The HTTP status and the body for an error. Logs errors that are not the caller's fault."""
    if isinstance(error, Refused):
        problem = Problem(error.rule, error.detail, error.hint, error.got)
        return STATUS_BY_RULE.get(error.rule, 409), problem
    if isinstance(error, Unavailable):
        log.log(choose_log_level(error), "a request was not answered: %s", error)
    for kind, status in STATUS_BY_ERROR:
        if isinstance(error, kind):
            return status, Problem(type(error).__name__, str(error), error.hint)
    log.error("unexpected %s: %s", type(error).__name__, error)
    return 500, Problem(type(error).__name__, "the host failed")


def make_problem_response(status: int, error: str, message: str) -> Response:
    """The response for an error that is not a `GrailError`."""
    return _make_json_response(status, Problem(error, message))


def error_to_response(error: GrailError) -> Response:
    """The response for a `GrailError`."""
    return _make_json_response(*error_to_problem(error))


def _make_json_response(status: int, body: Problem) -> Response:
    from starlette.responses import Response  # a network inside one process does not need it

    return Response(body.serialize(), status, media_type="application/json")
