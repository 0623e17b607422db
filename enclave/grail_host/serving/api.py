"""The host's HTTP API: CBOR requests (frames) for the enclave, and a few JSON requests to the host.

Each path is one `HostEndpoint`. The routes and the OpenAPI description are both made from the list
of endpoints, so they always agree. Every request gets a response of limited size within a limited
time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace

import msgspec
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response

from grail.errors import DecodeError, GrailError, Refused, TooLarge, Unavailable
from grail.node import clusters
from grail.protocol.requests import apps, files, frames
from grail.protocol.requests.frames import MAX_FRAME, Frame
from grail_host.chain.follower import NodeBehind
from grail_host.serving.access_checks import SCOPE_ADDRESS, SCOPE_TOKEN_NAME, Callers
from grail_host.serving.enclave_turns import EnclaveTurns
from grail_host.serving.error_responses import error_to_response, make_problem_response
from grail_host.serving.keystore_quota import KeystoreQuota
from grail_host.serving.pool_queues import TurnAnswer, TurnAsked, TurnDone
from grail_host.serving.quota import Quota
from grail_host.serving.service import RELAYED_FRAMES, REQUESTS, HostService

CBOR = "application/cbor"
JSON = "application/json"

BODY_SECONDS = 20.0
"""Seconds within which the whole body of a request must arrive."""

MAX_JSON_BYTES = 1_024
"""Maximum number of bytes in the body of a JSON request."""

NO_TOKEN_LIMIT = 120
"""Maximum total number of requests per minute from callers without an access token. That is enough
to monitor a host, and too few to slow down the enclave for other callers."""

PUBLIC_FRAMES = frozenset(
    {
        frames.STATUS,
        frames.ROSTER_VIEW,
        frames.ATTEST,
        *REQUESTS,
        frames.BODY,  # a wallet finishes the rival that blocks its own transaction
        frames.ANCESTORS,
        frames.KEYSTORE_PUT,
        frames.KEYSTORE_GET,
        frames.KEYSTORE_ASK,
        frames.KEYSTORE_OPEN,
    }
)
"""The frames that wallets send. A public host relays all other frames only for its peers."""

SCARCE_FRAMES = frozenset({frames.ATTEST, frames.KEYSTORE_ASK})
"""Public frames that use something scarce: the attestation device, or room for one-time keys."""

SCARCE_FRAME_LIMIT = 60
"""Maximum requests per minute from a stranger's IP address, for each of `SCARCE_FRAMES`."""

ENCLAVE_DOWN = "the host's enclave does not respond"
NODE_DOWN = "the host's Bitcoin node does not respond"
"""What strangers are told in place of an error that names the operator's sockets and URLs."""


class HostStatus(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The state of the host, its enclave and its node. It contains no secrets.

    `rank` is the enclave's index in the roster, the list of operators. `recovered` says whether the
    enclave has begun to vote in the newest roster. `alarm` is the txid of an incorrect transaction
    that a quorum has signed; after an alarm the enclave signs only roster changes. `instance` is
    always null. `room` has the bytes that uploads may still add to the stored `bundles`,
    `descriptions` and `keys`.
    """

    enclave: str
    key: str | None = None
    network: str | None = None
    configuration: str | None = None
    height: int | None = None
    best: str | None = None
    rank: int | None = None
    epoch: int | None = None
    instance: int | None = None
    recovered: bool | None = None
    alarm: str | None = None
    room: dict[str, int] | None = None


Handler = Callable[[Request], Awaitable[bytes]]
"""Returns the body of the response, or raises a `GrailError`."""


@dataclass(frozen=True)
class HostEndpoint:
    """One path of the API: its HTTP method, its handler, and the types of request and response.

    `callers` says who may call the path if the host is public.
    """

    method: str
    path: str
    name: str
    summary: str
    handler: Handler
    request_media_type: str | None = None
    body: type[msgspec.Struct] | None = None
    response_media_type: str = JSON
    result: type[msgspec.Struct] | None = None
    callers: Callers = Callers.PEERS

    async def respond(self, request: Request) -> Response:
        """Call the handler. If the handler raises an error, the response describes the error."""
        try:
            return Response(await self.handler(request), media_type=self.response_media_type)
        except GrailError as exc:
            response = error_to_response(exc)
            if isinstance(exc, Unavailable) and _is_anonymous(request):
                return make_problem_response(
                    response.status_code, "Unavailable", _format_public_cause(exc)
                )
            return response
        except TimeoutError:
            return make_problem_response(
                408, "BodySlow", f"the body took longer than {BODY_SECONDS:g} s"
            )
        except ClientDisconnect:
            return Response(status_code=400)


def _make_post_endpoint(
    path: str,
    summary: str,
    handler: Handler,
    body: type[msgspec.Struct] | None = None,
    callers: Callers = Callers.PEERS,
) -> HostEndpoint:
    """An endpoint that takes a CBOR frame, or this kind of JSON `body`."""
    name = "post" + "".join(part.title() for part in path.replace("/", "_").split("_"))
    media_type, result = (CBOR, None) if body is None else (JSON, TurnAnswer)
    return HostEndpoint(
        "POST", f"/v1/{path}", name, summary, handler, media_type, body, media_type, result, callers
    )


@dataclass(frozen=True)
class Api:
    """The handlers of all paths. `strangers` is a public host's quota per anonymous address."""

    service: HostService
    quota: Quota
    without_token: Quota = field(default_factory=lambda: Quota(NO_TOKEN_LIMIT, MAX_FRAME))
    keystore: KeystoreQuota = field(default_factory=KeystoreQuota)
    strangers: Quota = field(default_factory=lambda: Quota(NO_TOKEN_LIMIT, MAX_FRAME))
    rations: Quota = field(default_factory=lambda: Quota(SCARCE_FRAME_LIMIT, 1))
    enclave_turns: EnclaveTurns = field(default_factory=EnclaveTurns)

    def endpoints(self) -> tuple[HostEndpoint, ...]:
        """All endpoints except the one for the OpenAPI description."""
        return (
            HostEndpoint(
                "GET",
                "/v1/status",
                "getStatus",
                "The state of the host and its enclave.",
                self.handle_status,
                result=HostStatus,
                callers=Callers.ANYBODY,
            ),
            _make_post_endpoint(
                "turn",
                "Join the queue for a pool's latest output, or ask how many users are ahead.",
                self.handle_turn_request,
                TurnAsked,
                Callers.ANYBODY,
            ),
            _make_post_endpoint(
                "turn/done",
                "End a turn, so that the next one begins.",
                self.handle_turn_done,
                TurnDone,
                Callers.ANYBODY,
            ),
            self.make_cbor_endpoint(
                apps.ASK,
                "An app's bundle or description, or null if this host does not have it.",
                self.service.files.serve_app_file,
                callers=Callers.ANYBODY,
            ),
            self._make_upload_endpoint(
                apps.KEEP,
                "Store an app that is used by a transaction which the enclave or the node knows.",
                self.service.files.receive_app,
                MAX_FRAME,
            ),
            self._make_upload_endpoint(
                apps.STOCK,
                "The free space for apps, and which of the listed files this host is missing.",
                self.service.files.serve_inventory,
                40 * apps.MAX_ASKED,
            ),
            self.make_cbor_endpoint(
                files.ASK,
                "A piece of the file with this SHA-256, or null if this host does not have it.",
                self.service.files.serve_file_piece,
                callers=Callers.ANYBODY,
                max_bytes=64,
            ),
            self._make_upload_endpoint(
                files.KEEP,
                "Store a piece of a proving key that is listed in a stored app's bundle.",
                self.service.files.receive_key_piece,
                files.PIECE + 256,
            ),
            self.make_cbor_endpoint(
                clusters.PATH,
                "A transaction in the mempool with its unconfirmed relatives, parents first.",
                self.service.prechecks.fetch_mempool_cluster,
                callers=Callers.ANYBODY,
                max_bytes=64,
            ),
            *(
                _make_post_endpoint(
                    kind,
                    summary,
                    self._make_relay_handler(kind),
                    callers=_get_allowed_callers(kind),
                )
                for kind, summary in RELAYED_FRAMES.items()
            ),
        )

    def make_cbor_endpoint(
        self,
        path: str,
        summary: str,
        handler: Callable[[bytes], Awaitable[bytes]],
        *,
        callers: Callers = Callers.PEERS,
        max_bytes: int = MAX_FRAME,
    ) -> HostEndpoint:
        """Return `POST /v1/<path>`, where `handler` answers a CBOR body of up to `max_bytes`.

        The request counts against the caller's quota.
        """

        async def handle_request(request: Request) -> bytes:
            return self._charge_response(
                request, await handler(await self._read_body(request, max_bytes=max_bytes))
            )

        return _make_post_endpoint(path, summary, handle_request, callers=callers)

    def _make_upload_endpoint(
        self,
        path: str,
        summary: str,
        handler: Callable[[bytes, str], Awaitable[bytes]],
        max_bytes: int,
    ) -> HostEndpoint:
        """Like `make_cbor_endpoint`, but public. `handler` gets anonymous callers' addresses."""

        async def handle_upload(request: Request) -> bytes:
            address = _get_client_address(request) if _is_anonymous(request) else ""
            return self._charge_response(
                request, await handler(await self._read_body(request, max_bytes=max_bytes), address)
            )

        return _make_post_endpoint(path, summary, handle_upload, callers=Callers.ANYBODY)

    async def handle_turn_request(self, request: Request) -> bytes:
        """Give the caller a place in a pool's queue."""
        turn_request = await self._read_json_body(request, TurnAsked)
        return msgspec.json.encode(
            await self.service.turns.request_turn(turn_request, _get_client_address(request))
        )

    async def handle_turn_done(self, request: Request) -> bytes:
        """End the caller's turn at a pool, so that the next user in the queue may trade."""
        return msgspec.json.encode(
            self.service.turns.end_turn(await self._read_json_body(request, TurnDone))
        )

    async def handle_status(self, request: Request) -> bytes:
        """The host's status, even if the enclave does not answer."""
        self._charge_request(request, 0)
        try:
            enclave_status = await self._get_service_for_caller(request).enclave.fetch_status()
        except GrailError as exc:
            host_status = HostStatus(f"down: {ENCLAVE_DOWN if _is_anonymous(request) else exc}")
        else:
            host_status = HostStatus(
                "up",
                str(enclave_status.key),
                enclave_status.network.hex(),
                enclave_status.configuration.hex(),
                enclave_status.best.height,
                str(enclave_status.best.hash),
                enclave_status.index,
                enclave_status.epoch,
                None,
                enclave_status.seats[-1].begun if enclave_status.seats else None,
                None if enclave_status.alarm is None else str(enclave_status.alarm),
            )
        free_bytes = self.service.apps.get_free_bytes()._asdict()
        return msgspec.json.encode(msgspec.structs.replace(host_status, room=free_bytes))

    def _make_relay_handler(self, kind: str) -> Handler:
        async def relay_frame(request: Request) -> bytes:
            max_bytes, _ = frames.most_of(kind)
            frame = Frame.parse(await self._read_body(request, max_bytes=max_bytes))
            if frame.kind != kind:
                raise DecodeError(f"frame: got kind {frame.kind!r}, expected {kind!r} on this path")
            service = self._get_service_for_caller(request)
            if kind in SCARCE_FRAMES and _is_anonymous(request):
                self.rations.consume(f"{_get_client_address(request)} {kind}", 0)
            elif kind == frames.ATTEST and SCOPE_ADDRESS in request.scope:
                # One peer must not use up the documents that wallets need to join.
                self.rations.consume(f"{request.scope[SCOPE_TOKEN_NAME]} {kind}", 0)
            if kind == frames.KEYSTORE_PUT and _is_anonymous(request):
                await self.keystore.consume_anonymous(
                    _get_client_address(request), frame, service.enclave
                )
            elif kind == frames.KEYSTORE_PUT:
                # By token alone: a program on this machine can choose among many addresses.
                await self.keystore.consume(request.scope[SCOPE_TOKEN_NAME], frame, service.enclave)
            return self._charge_response(request, await service.relay(frame))

        return relay_frame

    def _get_service_for_caller(self, request: Request) -> HostService:
        if not _is_anonymous(request):
            return self.service
        enclave = self.enclave_turns.make_throttled_client(
            self.service.enclave, _get_client_address(request)
        )
        return replace(self.service, enclave=enclave)

    async def _read_json_body[S: msgspec.Struct](self, request: Request, kind: type[S]) -> S:
        try:
            raw = await self._read_body(request, JSON, MAX_JSON_BYTES)
            return msgspec.json.decode(raw, type=kind)
        except (msgspec.DecodeError, UnicodeDecodeError) as exc:
            raise DecodeError(f"body: {exc}") from exc

    async def _read_body(
        self, request: Request, media_type: str = CBOR, max_bytes: int = MAX_FRAME
    ) -> bytes:
        """Read the whole body of a request, within the limits on its size and time."""
        content_type = request.headers.get("content-type", "").partition(";")[0].strip().lower()
        if content_type != media_type:
            raise Refused("ContentType", f"got {content_type[:60]!r}, expected {media_type}")
        content_length = request.headers.get("content-length", "0")
        size = (
            int(content_length)
            if content_length.isdecimal() and len(content_length) < 12
            else max_bytes + 1
        )
        if size > max_bytes:
            raise TooLarge(f"body: {content_length[:20]} bytes announced, at most {max_bytes}")
        self._charge_request(request, size)
        chunks = []
        received_bytes = 0
        async with asyncio.timeout(BODY_SECONDS):
            async for chunk in request.stream():
                received_bytes += len(chunk)
                if received_bytes > max_bytes:
                    raise TooLarge(f"body: more than {max_bytes} bytes")
                chunks.append(chunk)
        # a body in chunks announces no length, so it is counted afterwards
        if received_bytes > size:
            self._charge_request(request, received_bytes - size)
        return b"".join(chunks)

    def _charge_request(self, request: Request, size: int) -> None:
        """Count a request against the caller's quota. Raises `Refused` QuotaExceeded.

        Each access token has separate quotas for links between enclaves, for votes, and for all
        other requests. So a program that sends too many requests does not block the votes of other
        operators. All callers without a token share one quota. Quotas are not by IP address,
        because a malicious web page in a user's browser has the same address as the user.

        A public host has a quota for each IP address of strangers, apart from those of its peers.
        A peer has the same quota at all of its addresses.
        """
        token_name = request.scope.get(SCOPE_TOKEN_NAME)
        if token_name:
            address = "" if SCOPE_ADDRESS in request.scope else _get_client_address(request)
            self.quota.consume(
                f"{token_name} {address} {_get_quota_category(request.scope['path'])}", size
            )
        elif _is_anonymous(request):
            self.strangers.consume(_make_quota_key(request), size)
        else:
            self.without_token.consume("", size)

    def _charge_response(self, request: Request, answer: bytes) -> bytes:
        """Charge a response to an anonymous caller's quota: a request can fetch megabytes."""
        if _is_anonymous(request):
            self.strangers.charge(_make_quota_key(request), len(answer))
        return answer


def _format_public_cause(error: Unavailable) -> str:
    """Return which part of the operator has failed, without an address or a path."""
    if isinstance(error, NodeBehind):
        return "the host's Bitcoin node is behind the chain"
    return NODE_DOWN if error.is_node else ENCLAVE_DOWN


def _get_allowed_callers(kind: str) -> Callers:
    return Callers.ANYBODY if kind in PUBLIC_FRAMES else Callers.PEERS


def _is_anonymous(request: Request) -> bool:
    """Whether the host is public, and the caller has no token."""
    return SCOPE_ADDRESS in request.scope and not request.scope[SCOPE_TOKEN_NAME]


def _make_quota_key(request: Request) -> str:
    """Return an anonymous caller's quota key. Votes have their own, apart from downloads."""
    return f"{_get_client_address(request)} {_get_quota_category(request.scope['path'])}"


def _get_quota_category(path: str) -> str:
    kind = path.removeprefix("/v1/")
    if kind in (frames.LINK_ANSWER, frames.LINK_CARRY):
        return "links"
    return "votes" if kind in REQUESTS else "others"


def _get_client_address(request: Request) -> str:
    if SCOPE_ADDRESS in request.scope:
        return str(request.scope[SCOPE_ADDRESS])
    return request.client.host if request.client else "unknown"
