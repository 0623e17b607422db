"""Serves the JSON API below the page's address: reads requests, limits them, and reports errors.

An `Endpoint` is a function with typed input and output. `grail.web.openapi` describes it from these
types. `grail.web.access_checks` has checked the host, the origin and the token before it runs.
"""

from __future__ import annotations

import inspect
import logging
import time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from http import HTTPStatus
from typing import Annotated, Any, Final, TypeVar, get_type_hints

import anyio
import msgspec
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route

from grail.calls import open_payments
from grail.display import notebook
from grail.errors import (
    GrailError,
    InvalidInput,
    QuorumNotReached,
    Refused,
    RuleBroken,
    Unavailable,
)
from grail.payments.joined import adapt_hint_to_network
from grail.payments.session import Session
from grail.web.hints import api_hint
from grail.web.site import Network

T = TypeVar("T")

PREFIX: Final = "/api/"

KEY: Final = "Idempotency-Key"

SOURCE: Final = "app_source"
"""The attribute of an error that has the line of an app's code."""

MOST_SENT = 100_000
"""Maximum number of bytes of a form, or of a script's request."""

RATES: Final = {"GET": (100, 500), "POST": (20, 100)}
"""Requests per second that the API accepts, and the size of a burst, by HTTP method."""

CALLS = 16
"""Maximum number of calls that run at the same time. Further calls wait."""

STREAMS = 50
"""Maximum number of open event streams."""

POLL_SECONDS = 0.5
"""Pause between two looks for new events."""


class Problem(msgspec.Struct, omit_defaults=True):
    """Why a call failed. If `error` is Unsatisfied, `message` has the app's rule that refused."""

    error: Annotated[str, msgspec.Meta(description="The kind of error, such as InvalidInput.")]
    message: str
    hint: Annotated[str, msgspec.Meta(description="What to do next. May be empty.")]
    rule: Annotated[str, msgspec.Meta(description="The operators' rule that refused.")] = ""
    paid: Annotated[
        list[str], msgspec.Meta(description="The txids that the call has sent before it failed.")
    ] = []
    source: Annotated[
        str, msgspec.Meta(description="The line that refused, if this machine deployed the app.")
    ] = ""


class NotFound(InvalidInput):
    """A request names a wallet, an app or another thing that does not exist."""


class _HttpError(Exception):
    """A request is refused before its endpoint runs, or fails after it has paid."""

    def __init__(self, status: HTTPStatus, message: str, hint: str) -> None:
        self.status = status
        self.problem = Problem(status.phrase.replace(" ", ""), message, hint)


def _after_paying(error: Exception, paid: list[str]) -> _HttpError:
    """The answer to a call that has paid and then failed. It names the payments."""
    known = error if isinstance(error, GrailError) else None
    status = HTTPStatus(status_of(known) if known else HTTPStatus.INTERNAL_SERVER_ERROR)
    answer = _HttpError(status, "the call has paid, but its answer could not be made", "")
    if known:
        answer.problem = problem_of(known)
    else:
        logging.getLogger(__name__).error("an endpoint failed after it paid", exc_info=error)
    if open_payments.SAFE_TO_REPEAT_HINT not in answer.problem.hint:
        answer.problem.hint = f"{', '.join(paid)} is paid. {open_payments.SAFE_TO_REPEAT_HINT}"
    answer.problem.paid = paid
    return answer


@dataclass(frozen=True)
class Call:
    """A request to the API: the network, the parameters in its path, and its idempotency key."""

    network: Network
    named: Mapping[str, str] = field(default_factory=dict)
    once: str | None = None

    @property
    def session(self) -> Session:
        """The network's session."""
        return self.network.session


@dataclass(frozen=True)
class Endpoint:
    """A route of the API. `path` is relative to `api/`.

    `handle` takes a `Call` and, optionally, a `msgspec.Struct`: the query of a GET request, or the
    body of a POST request. A coroutine function runs in the network's event loop. Any other
    function runs in a thread, and may use the connection's blocking methods. The docstring of
    `handle` describes the endpoint. Only an endpoint that `pays` gets an idempotency key.
    """

    method: str
    path: str
    handle: Callable[..., Any]
    pays: bool = False

    @cached_property
    def types(self) -> tuple[Any, Any]:
        """The type of the input (None without input), and the type of the result."""
        hints = get_type_hints(self.handle, include_extras=True)
        result, (_, *given) = hints.pop("return"), hints.values()
        return next(iter(given), None), result


@dataclass(frozen=True)
class Stream:
    """A route that sends server-sent events. `path` is relative to `api/`.

    `watcher` makes an object for each client. The server awaits `watcher(call)` repeatedly, and
    sends the structs that it returns. `events` are their types; the tag of each is its event name.
    """

    path: str
    watcher: Callable[[], Callable[[Call], Any]]
    events: Sequence[type[msgspec.Struct]]


class RateLimit:
    """A token bucket: it allows `burst` requests at once, and then `rate` per second."""

    def __init__(self, rate: int, burst: int, clock: Callable[[], float] = time.monotonic) -> None:
        self._rate, self._burst, self._clock = rate, burst, clock
        self._tokens, self._at = float(burst), clock()

    def take(self) -> bool:
        """Count a request. Returns False if it is over the limit."""
        now = self._clock()
        self._tokens = min(self._burst, self._tokens + (now - self._at) * self._rate)
        self._at = now
        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True


class Api:
    """The API's routes on one server. `ended` returns whether the server is stopping."""

    def __init__(self, network: Callable[[], Network], ended: Callable[[], bool]) -> None:
        self._network, self._ended = network, ended
        self._limits = {method: RateLimit(*rate) for method, rate in RATES.items()}
        self._threads = anyio.CapacityLimiter(CALLS)
        self._streams = 0

    def routes(self, offered: Sequence[Endpoint | Stream]) -> list[Route]:
        """One route for each path, so that a wrong method gets the whole list of allowed ones."""
        paths: dict[str, dict[str, Endpoint | Stream]] = {}
        for each in offered:
            paths.setdefault(each.path, {})[getattr(each, "method", "GET")] = each
        return [
            Route(PREFIX + path, partial(self._answer, found), methods=list(found))
            for path, found in paths.items()
        ]

    async def _answer(self, found: Mapping[str, Endpoint | Stream], request: Request) -> Response:
        method = "POST" if request.method == "POST" else "GET"
        route = found[method]
        try:
            self._check_limits(method, route)
            if isinstance(route, Stream):
                return StreamingResponse(self._events(route), media_type="text/event-stream")
            given = await _input(route, request)
            once = request.headers.get(KEY) if route.pays else None
            return await self._run(_json, route.handle, request.path_params, once, *given)
        except _HttpError as exc:
            return _json(exc.problem, exc.status)
        except GrailError as exc:
            return _json(problem_of(exc), status_of(exc))

    def _check_limits(self, method: str, route: Endpoint | Stream) -> None:
        if not self._limits[method].take():
            said = f"more than {RATES[method][0]} {method} requests per second"
            raise _HttpError(HTTPStatus.TOO_MANY_REQUESTS, said, "try again in a second")
        if isinstance(route, Stream) and self._streams >= STREAMS:
            raise _HttpError(
                HTTPStatus.TOO_MANY_REQUESTS, f"{STREAMS} streams are open", "close one"
            )

    async def _run(
        self,
        render: Callable[[Any], T],
        handle: Callable[..., Any],
        named: Mapping[str, str],
        once: str | None,
        *given: object,
    ) -> T:
        """Run an endpoint to its end, even if the client goes away. Errors get names for ids.

        A payment counts as received only when its answer is rendered. If that fails, the error
        names the payment, and a repeated request pays nothing more.
        """

        def run() -> Any:
            net = self._network()
            call = Call(net, named, once)
            try:
                with notebook.quiet():  # a note would appear below an unrelated cell
                    if inspect.iscoroutinefunction(handle):
                        return net.portal.call(handle, call, *given)
                    return handle(call, *given)
            except GrailError as exc:
                exc.args = (net.session.labels.named(str(exc)), *exc.args[1:])
                exc.hint = adapt_hint_to_network(
                    net.session.labels.named(exc.hint), net.session.file
                )
                raise

        @open_payments.acknowledged_on_return
        def answer() -> T:
            try:
                return render(run())
            except Exception as exc:
                if paid := open_payments.get_paid_txids():
                    raise _after_paying(exc, list(paid)) from exc
                raise

        return await anyio.to_thread.run_sync(answer, limiter=self._threads)

    async def _events(self, stream: Stream) -> AsyncIterator[bytes]:
        watch = stream.watcher()

        async def look(call: Call) -> Any:
            return await watch(call)

        self._streams += 1
        try:
            while not self._ended():
                try:
                    for event in await self._run(list, look, {}, None):
                        name = event.__struct_config__.tag.encode()
                        yield b"event: %s\ndata: %s\n\n" % (name, encode(event))
                except GrailError:
                    yield b": the network does not answer\n\n"
                await anyio.sleep(POLL_SECONDS)
        finally:
            self._streams -= 1


async def _input(endpoint: Endpoint, request: Request) -> list[object]:
    """The endpoint's input, as a list of at most one value. Raises `InvalidInput`, `_HttpError`."""
    wanted, raw = endpoint.types[0], b""
    if endpoint.method == "POST":
        kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
        if kind != "application/json":
            raise _HttpError(
                HTTPStatus.UNSUPPORTED_MEDIA_TYPE,
                f"got the content type {kind[:60]!r}, expected application/json",
                "send the header Content-Type: application/json",
            )
        raw = await _body(request)
    if wanted is None:
        return []
    try:
        if endpoint.method == "GET":
            return [msgspec.convert(dict(request.query_params), wanted, strict=False)]
        return [msgspec.json.decode(raw or b"{}", type=wanted)]
    except (msgspec.DecodeError, UnicodeError, RecursionError) as exc:
        raise InvalidInput(
            f"the request cannot be read: {str(exc)[:200]}",
            hint='write amounts as strings, such as "5000". api/openapi.json lists all fields',
        ) from exc


async def _body(request: Request) -> bytes:
    raw = bytearray()
    try:
        async for part in request.stream():
            raw += part
            if len(raw) > MOST_SENT:
                said = f"more than {MOST_SENT:,} bytes were sent"
                raise _HttpError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, said, "send less")
    except ClientDisconnect as exc:
        raise InvalidInput("the request ended before its body did") from exc
    return bytes(raw)


def status_of(error: GrailError) -> int:
    """The HTTP status for an error."""
    if isinstance(error, InvalidInput):
        return 404 if isinstance(error, NotFound) else 400
    return 503 if isinstance(error, Unavailable | QuorumNotReached) else 409


def problem_of(error: GrailError) -> Problem:
    """An error as the API reports it."""
    rule = error.rule if isinstance(error, Refused | RuleBroken) else ""
    source = vars(error).get(SOURCE, "")
    return Problem(type(error).__name__, str(error), api_hint(error.hint), rule, source=source)


def refusal(status: int, message: str, hint: str = "", **headers: str) -> Response:
    """The answer to a request that reaches no endpoint."""
    answer = _json(_HttpError(HTTPStatus(status), message, hint).problem, status)
    answer.headers.update(headers)
    return answer


def encode(value: object) -> bytes:
    """Encode an answer as JSON. A subclass of `str` or `int`, such as `Id`, counts as its base."""
    return msgspec.json.encode(value, enc_hook=_as_base)


def _as_base(value: object) -> object:
    if isinstance(value, str):
        return "".join(value)  # `str(value)` may return the subclass again
    if isinstance(value, int):
        return int(value)
    raise NotImplementedError(f"{type(value).__name__} has no form in JSON")


def _json(value: object, status: int = 200) -> Response:
    wait = {"Retry-After": "1"} if status == HTTPStatus.TOO_MANY_REQUESTS else {}
    return Response(encode(value), status, wait, media_type="application/json")
