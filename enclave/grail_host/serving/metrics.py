"""A host's metrics for Prometheus. docs/how-to/monitoring.md lists them.

They have their own port and token. So the API's callers cannot read them, and a host on standby,
whose API is closed, still reports. No label has a caller's text, and none tells callers apart.
"""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import socket
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from typing import Final

import msgspec
import uvicorn
from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, ProcessCollector
from prometheus_client.exposition import generate_latest
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from grail.errors import GrailError, Unavailable
from grail.node.node import Node
from grail.protocol.requests.frames import ROSTER_VIEW, EpochSeat, Frame, Reply
from grail.protocol.requests.key_frames import KeyTerms
from grail.protocol.roster.liveness import FRESH_SECONDS
from grail.protocol.roster.shown import RosterShown
from grail_host.runtime.settings import MetricsSettings
from grail_host.serving.error_responses import Problem
from grail_host.serving.server import build_server_config
from grail_host.serving.service import HostService

PATH: Final = "/metrics"
CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

ANSWER_SECONDS: Final = 3.0
"""Timeout for each question to the enclave or the node. Prometheus waits 10 s for a scrape."""

BUCKETS: Final = (0.005, 0.025, 0.1, 0.5, 2.5, 10.0)

MAX_RULES: Final = 128
"""Maximum number of values of the label `rule`. Further rules are counted as `OTHER`."""

OTHER: Final = "other"

MAX_CONNECTIONS: Final = 16

REJECTION_PREFIX: Final = b"\x82\x67refused"
"""The first bytes of an enclave's refusal, in CBOR. Other replies need not be parsed."""


class HostMetrics:
    """Counts a host's requests, and asks its enclave and its node at each scrape."""

    def __init__(self, service: HostService, node: Node, is_working: Callable[[], bool]) -> None:
        """`is_working` returns False while the host is on standby."""
        self._service = service
        self._node = node
        self._is_working = is_working
        self._rules: set[str] = set()
        self._registry = CollectorRegistry()
        ProcessCollector(registry=self._registry)
        self._requests = Counter(
            "grail_requests_total",
            "Requests to the API, by kind and HTTP status.",
            ("kind", "status"),
            registry=self._registry,
        )
        self._rejections = Counter(
            "grail_refusals_total",
            "Requests that the host or the enclave rejected, by kind and rule.",
            ("kind", "by", "rule"),
            registry=self._registry,
        )
        self._over_quota = Counter(
            "grail_quota_refusals_total",
            "Requests that were rejected because of a quota or a full queue.",
            registry=self._registry,
        )
        self._durations = Histogram(
            "grail_request_duration_seconds",
            "Time from a request's headers to the end of its response.",
            ("kind",),
            buckets=BUCKETS,
            registry=self._registry,
        )

    def make_counting_middleware(self, app: ASGIApp, paths: Iterable[str]) -> ASGIApp:
        """ASGI middleware that counts requests. Paths that are not in `paths` count as one kind."""
        kinds = {path: path.removeprefix("/v1/") for path in paths}

        async def serve_and_count(scope: Scope, receive: Receive, send: Send) -> None:
            if scope["type"] != "http":
                await app(scope, receive, send)
                return
            kind = kinds.get(scope["path"], OTHER)
            started_at = time.monotonic()
            status, body = 500, b""  # what the caller gets if the application raises

            async def capture_and_send(message: Message) -> None:
                nonlocal status, body
                status, body = message.get("status", status), body or message.get("body", b"")
                await send(message)

            try:
                await app(scope, receive, capture_and_send)
            finally:
                self._durations.labels(kind).observe(time.monotonic() - started_at)
                self._count_response(kind, status, body)

        return serve_and_count

    def _count_response(self, kind: str, status: int, body: bytes) -> None:
        self._requests.labels(kind, status).inc()
        if status == 429:
            self._over_quota.inc()
        if 400 <= status < 500 or body.startswith(REJECTION_PREFIX):
            rule = _parse_rejection_rule(status, body)
            if len(self._rules) < MAX_RULES:
                self._rules.add(rule)
            rejected_by = "enclave" if status == 200 else "host"
            self._rejections.labels(kind, rejected_by, rule if rule in self._rules else OTHER).inc()

    async def scrape(self) -> bytes:
        """All metrics, in Prometheus's text format. A value that is not known now is left out."""
        registry = CollectorRegistry()

        def set_gauge(name: str, help_text: str, value: int) -> None:
            Gauge(f"grail_{name}", help_text, registry=registry).set(value)

        enclave = self._service.enclave
        status, height = await asyncio.gather(
            _await_or_none(enclave.fetch_status()), _await_or_none(self._node.getblockcount())
        )
        set_gauge("host_working", "1 on the working machine, 0 on standby.", self._is_working())
        set_gauge("enclave_up", "1 if the enclave responds.", status is not None)
        set_gauge("node_up", "1 if the Bitcoin node responds.", height is not None)
        set_gauge(
            "transactions_unfinished",
            "Transactions that the enclave locked, and that the host still waits for.",
            self._service.finisher.pending_count,
        )
        free_gauge = Gauge(
            "grail_room_left_bytes", "Bytes left for uploads.", ["room"], registry=registry
        )
        used_gauge = Gauge(
            "grail_room_used_bytes", "Bytes of apps' files.", ["room"], registry=registry
        )
        for area in self._service.apps.areas:
            free_gauge.labels(area.kind).set(area.get_free_bytes())
            used_gauge.labels(area.kind).set(area.used_bytes)
        missing = len(self._service.files.copier.missing)
        set_gauge("bundles_missing", "Bundles on the chain that no member has delivered.", missing)
        if height is not None:
            set_gauge("node_height", "Height of the node's best block.", height)
        if status is not None:
            alarm = status.alarm is not None
            set_gauge("enclave_height", "Height of the enclave's best block.", status.best.height)
            set_gauge("alarm", "1 if a quorum has signed an incorrect transaction.", alarm)
        if status is not None and status.seats:
            seat = status.seats[-1]
            has_share, view = await asyncio.gather(
                _await_or_none(self._has_share(seat)), _await_or_none(self._fetch_roster_view())
            )
            set_gauge("epoch", "Epoch of the latest roster.", seat.epoch)
            set_gauge("members", "Members of the latest roster.", len(seat.keys))
            set_gauge("quorum", "Members that have to sign.", seat.quorum)
            set_gauge("seat_held", "1 if the enclave is a member.", seat.index is not None)
            set_gauge("voting", "1 if the enclave has begun to vote in this epoch.", seat.begun)
            if has_share is not None:
                set_gauge("share_held", "1 if the enclave has a share of the group key.", has_share)
            if view is not None:
                members = [member for member in view.sights if member.key in seat.keys]
                ages = [member.alive for member in members if member.key not in view.guilty]
                alive = sum(age is not None and age <= 1_000 * FRESH_SECONDS for age in ages)
                silent = sum(member.silent for member in members)
                set_gauge("links", "Open links to other enclaves.", view.links)
                set_gauge("members_alive", "Members that were alive in the last minute.", alive)
                set_gauge(
                    "members_silent",
                    "Members that should be replaced because they do not respond.",
                    silent,
                )
                set_gauge("members_guilty", "Members with a proven equivocation.", len(view.guilty))
        return generate_latest(registry) + generate_latest(self._registry)

    async def _has_share(self, seat: EpochSeat) -> bool:
        return await self._service.enclave.has_share(KeyTerms(seat.keys, seat.quorum))

    async def _fetch_roster_view(self) -> RosterShown:
        reply = await self._service.enclave.ask(Frame(ROSTER_VIEW))
        return RosterShown.from_fields(reply.unwrap())

    def build_application(self, token: str) -> ASGIApp:
        """The ASGI application that gives the metrics to callers with this token."""
        expected = f"Bearer {token}".encode()

        async def respond(request: Request) -> Response:
            authorization = request.headers.get("authorization", "").encode()
            if not hmac.compare_digest(authorization, expected):
                headers = {"WWW-Authenticate": "Bearer"}
                return PlainTextResponse(
                    "expected the token of the setting `metrics`", 401, headers
                )
            if (request.method, request.scope["path"]) != ("GET", PATH):
                return PlainTextResponse(f"expected GET {PATH}", 404)
            return Response(await self.scrape(), media_type=CONTENT_TYPE)

        async def app(scope: Scope, receive: Receive, send: Send) -> None:
            await (await respond(Request(scope)))(scope, receive, send)

        return app

    @contextlib.asynccontextmanager
    async def serve(self, settings: MetricsSettings) -> AsyncIterator[None]:
        """Serve the metrics inside the `with` block. Raises `Unavailable` if the port is taken."""
        family = socket.AF_INET6 if ":" in settings.address else socket.AF_INET
        try:
            listener = socket.create_server((settings.address, settings.port), family=family)
        except OSError as exc:
            reason = exc.strerror
            raise Unavailable(
                f"metrics: cannot listen at {settings.address} port {settings.port}: {reason}",
                hint="choose another address or port in the setting `metrics`",
            ) from exc
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # connections inherit it
        config = build_server_config(
            self.build_application(settings.token), settings.address, settings.port
        )
        config.lifespan = "off"
        config.limit_concurrency = MAX_CONNECTIONS
        config.load()
        # `Server.serve` would take the signals away from the API's server.
        server = uvicorn.Server(config)
        server.lifespan = config.lifespan_class(config)
        with listener:
            await server.startup([listener])
            try:
                yield
            finally:
                await server.shutdown()


def _parse_rejection_rule(status: int, body: bytes) -> str:
    """Return the name of the rule in a rejection by the enclave (CBOR) or the host (JSON)."""
    try:
        if status != 200:
            return msgspec.json.decode(body, type=Problem).error
        rejection = Reply.parse(body).refusal
    except (GrailError, msgspec.DecodeError):
        return OTHER
    return OTHER if rejection is None else rejection.rule


async def _await_or_none[T](request: Awaitable[T]) -> T | None:
    """The answer, or None if it is an error or comes late."""
    try:
        async with asyncio.timeout(ANSWER_SECONDS):
            return await request
    except (GrailError, TimeoutError):
        return None
