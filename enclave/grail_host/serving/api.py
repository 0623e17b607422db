"""The host's HTTP API: CBOR requests (frames) for the enclave, and a few JSON requests to the host.

Each path is one `Endpoint`. The routes and the OpenAPI description are both made from the list of
endpoints, so they always agree. Every request gets a response of limited size within a limited
time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import TypeVar

import msgspec
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response

from grail.errors import DecodeError, GrailError, Refused, TooLarge, Unavailable
from grail.node import clusters
from grail.protocol.requests import apps, files, frames
from grail.protocol.requests.frames import MAX_FRAME, Frame
from grail_host.chain.follower import NodeBehind
from grail_host.serving.access_checks import ADDRESS, KNOWN, Callers
from grail_host.serving.enclave_turns import EnclaveTurns
from grail_host.serving.error_responses import answer_to, problem
from grail_host.serving.keystore_quota import KeystoreQuota
from grail_host.serving.pool_queues import TurnAnswer, TurnAsked, TurnDone
from grail_host.serving.quota import Quota
from grail_host.serving.service import REQUESTS, SUMMARIES, HostService

CBOR = "application/cbor"
JSON = "application/json"

BODY_SECONDS = 20.0
"""Seconds within which the whole body of a request must arrive."""

MAX_SMALL = 1_024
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

RATIONED = frozenset({frames.ATTEST, frames.KEYSTORE_ASK})
"""Public frames that use something scarce: the attestation device, or room for one-time keys."""

RATION = 60
"""Maximum number of requests per minute from a stranger's IP address, for each of `RATIONED`."""

DOWN = "the host's enclave does not answer"
NODE_DOWN = "the host's Bitcoin node does not answer"
"""What strangers are told in place of an error that names the operator's sockets and URLs."""

S = TypeVar("S", bound=msgspec.Struct)


class HostStatus(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The state of the host, its enclave and its node. It contains no secrets.

    `rank` is the enclave's index in the roster, the list of operators. `recovered` says whether the
    enclave has begun to vote in the newest roster. `alarm` is the txid of an incorrect transaction
    that a quorum has signed; after an alarm the enclave signs only roster changes. `instance` is
    always null, and exists for programs that were written for an earlier version. `room` has
    the bytes that uploads may still add to the stored `bundles`, `descriptions` and `keys`.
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
class Endpoint:
    """One path of the API: its HTTP method, its handler, and the types of request and response.

    `callers` says who may call the path if the host is public.
    """

    method: str
    path: str
    name: str
    summary: str
    handler: Handler
    takes: str | None = None
    body: type[msgspec.Struct] | None = None
    gives: str = JSON
    result: type[msgspec.Struct] | None = None
    callers: Callers = Callers.PEERS

    async def respond(self, request: Request) -> Response:
        """Call the handler. If the handler raises an error, the response describes the error."""
        try:
            return Response(await self.handler(request), media_type=self.gives)
        except GrailError as exc:
            answer = answer_to(exc)
            if isinstance(exc, Unavailable) and _is_stranger(request):
                return problem(answer.status_code, "Unavailable", _public_cause(exc))
            return answer
        except TimeoutError:
            return problem(408, "BodySlow", f"the body took longer than {BODY_SECONDS:g} s")
        except ClientDisconnect:
            return Response(status_code=400)


def _post(
    path: str,
    summary: str,
    handler: Handler,
    body: type[msgspec.Struct] | None = None,
    callers: Callers = Callers.PEERS,
) -> Endpoint:
    """An endpoint that takes a CBOR frame, or this kind of JSON `body`."""
    name = "post" + "".join(part.title() for part in path.replace("/", "_").split("_"))
    kind, result = (CBOR, None) if body is None else (JSON, TurnAnswer)
    return Endpoint(
        "POST", f"/v1/{path}", name, summary, handler, kind, body, kind, result, callers
    )


@dataclass(frozen=True)
class Api:
    """The handlers of all paths. `strangers` is the quota of each IP address at a public host."""

    service: HostService
    quota: Quota
    without_token: Quota = field(default_factory=lambda: Quota(NO_TOKEN_LIMIT, MAX_FRAME))
    keystore: KeystoreQuota = field(default_factory=KeystoreQuota)
    strangers: Quota = field(default_factory=lambda: Quota(NO_TOKEN_LIMIT, MAX_FRAME))
    rations: Quota = field(default_factory=lambda: Quota(RATION, 1))
    enclave_turns: EnclaveTurns = field(default_factory=EnclaveTurns)

    def endpoints(self) -> tuple[Endpoint, ...]:
        """All endpoints except the one for the OpenAPI description."""
        return (
            Endpoint(
                "GET",
                "/v1/status",
                "getStatus",
                "The state of the host and its enclave.",
                self.status,
                result=HostStatus,
                callers=Callers.ANYBODY,
            ),
            _post(
                "turn",
                "Queue up for a pool's newest output, or ask how many users are ahead.",
                self.turn,
                TurnAsked,
                Callers.ANYBODY,
            ),
            _post(
                "turn/done",
                "End a turn, so that the next one begins.",
                self.turn_done,
                TurnDone,
                Callers.ANYBODY,
            ),
            self.route(
                apps.ASK,
                "An app's bundle or description, or null if this host does not have it.",
                self.service.files.app,
                callers=Callers.ANYBODY,
            ),
            self._upload_route(
                apps.KEEP,
                "Store an app that is used by a transaction which the enclave or the node knows.",
                self.service.files.keep_app,
                MAX_FRAME,
            ),
            self._upload_route(
                apps.STOCK,
                "The room that is left for apps, and which of the named files this host lacks.",
                self.service.files.stock,
                40 * apps.MAX_ASKED,
            ),
            self.route(
                files.ASK,
                "A piece of the file with this SHA-256, or null if this host does not have it.",
                self.service.files.piece,
                callers=Callers.ANYBODY,
                most=64,
            ),
            self._upload_route(
                files.KEEP,
                "Store a piece of a proving key that the bundle of a stored app names.",
                self.service.files.keep,
                files.PIECE + 256,
            ),
            self.route(
                clusters.PATH,
                "A transaction in the mempool with its unconfirmed relatives, parents first.",
                self.service.prechecks.cluster,
                callers=Callers.ANYBODY,
                most=64,
            ),
            *(
                _post(kind, summary, self._relay(kind), callers=_callers_of(kind))
                for kind, summary in SUMMARIES.items()
            ),
        )

    def route(
        self,
        path: str,
        summary: str,
        act: Callable[[bytes], Awaitable[bytes]],
        *,
        callers: Callers = Callers.PEERS,
        most: int = MAX_FRAME,
    ) -> Endpoint:
        """The endpoint `POST /v1/<path>`, where `act` answers a CBOR body of at most `most` bytes.

        The request counts against the caller's quota.
        """

        async def handle(request: Request) -> bytes:
            return self._charged(request, await act(await self._body(request, most=most)))

        return _post(path, summary, handle, callers=callers)

    def _upload_route(
        self, path: str, summary: str, act: Callable[[bytes, str], Awaitable[bytes]], most: int
    ) -> Endpoint:
        """Like `route`, for anybody. `act` also gets a stranger's address, for his quota."""

        async def handle(request: Request) -> bytes:
            address = _requester(request) if _is_stranger(request) else ""
            return self._charged(request, await act(await self._body(request, most=most), address))

        return _post(path, summary, handle, callers=Callers.ANYBODY)

    async def turn(self, request: Request) -> bytes:
        """Give the caller a place in a pool's queue."""
        asked = await self._small(request, TurnAsked)
        return msgspec.json.encode(await self.service.turns.take(asked, _requester(request)))

    async def turn_done(self, request: Request) -> bytes:
        """End the caller's turn at a pool, so that the next user in the queue may trade."""
        return msgspec.json.encode(self.service.turns.done(await self._small(request, TurnDone)))

    async def status(self, request: Request) -> bytes:
        """The host's status, even if the enclave does not answer."""
        self._count(request, 0)
        try:
            found = await self._service_for(request).enclave.status()
        except GrailError as exc:
            told = HostStatus(f"down: {DOWN if _is_stranger(request) else exc}")
        else:
            told = HostStatus(
                "up",
                str(found.key),
                found.network.hex(),
                found.configuration.hex(),
                found.best.height,
                str(found.best.hash),
                found.index,
                found.epoch,
                None,
                found.seats[-1].begun if found.seats else None,
                None if found.alarm is None else str(found.alarm),
            )
        room = self.service.apps.left()._asdict()
        return msgspec.json.encode(msgspec.structs.replace(told, room=room))

    def _relay(self, kind: str) -> Handler:
        async def relay(request: Request) -> bytes:
            most, _ = frames.most_of(kind)
            frame = Frame.parse(await self._body(request, most=most))
            if frame.kind != kind:
                raise DecodeError(f"frame: got kind {frame.kind!r}, expected {kind!r} on this path")
            service = self._service_for(request)
            if kind in RATIONED and _is_stranger(request):
                self.rations.take(f"{_requester(request)} {kind}", 0)
            elif kind == frames.ATTEST and ADDRESS in request.scope:
                # One peer must not use up the documents that wallets need to join.
                self.rations.take(f"{request.scope[KNOWN]} {kind}", 0)
            if kind == frames.KEYSTORE_PUT and _is_stranger(request):
                await self.keystore.take_public(_requester(request), frame, service.enclave)
            elif kind == frames.KEYSTORE_PUT:
                # By token alone: a program on this machine can choose among many addresses.
                await self.keystore.take(request.scope[KNOWN], frame, service.enclave)
            return self._charged(request, await service.relay(frame))

        return relay

    def _service_for(self, request: Request) -> HostService:
        if not _is_stranger(request):
            return self.service
        enclave = self.enclave_turns.client(self.service.enclave, _requester(request))
        return replace(self.service, enclave=enclave)

    async def _small(self, request: Request, kind: type[S]) -> S:
        try:
            raw = await self._body(request, JSON, MAX_SMALL)
            return msgspec.json.decode(raw, type=kind)
        except (msgspec.DecodeError, UnicodeDecodeError) as exc:
            raise DecodeError(f"body: {exc}") from exc

    async def _body(self, request: Request, wanted: str = CBOR, most: int = MAX_FRAME) -> bytes:
        """Read the whole body of a request, within the limits on its size and time."""
        kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
        if kind != wanted:
            raise Refused("ContentType", f"got {kind[:60]!r}, expected {wanted}")
        announced = request.headers.get("content-length", "0")
        size = int(announced) if announced.isdecimal() and len(announced) < 12 else most + 1
        if size > most:
            raise TooLarge(f"body: {announced[:20]} bytes announced, at most {most}")
        self._count(request, size)
        pieces, got = [], 0
        async with asyncio.timeout(BODY_SECONDS):
            async for piece in request.stream():
                got += len(piece)
                if got > most:
                    raise TooLarge(f"body: more than {most} bytes")
                pieces.append(piece)
        if got > size:  # a body in chunks announces no length, so it is counted afterwards
            self._count(request, got - size)
        return b"".join(pieces)

    def _count(self, request: Request, size: int) -> None:
        """Count a request against the caller's quota. Raises `Refused` QuotaExceeded.

        Each access token has separate quotas for links between enclaves, for votes, and for all
        other requests. So a program that sends too many requests does not block the votes of other
        operators. All callers without a token share one quota. Quotas are not by IP address,
        because a malicious web page in a user's browser has the same address as the user.

        A public host has a quota for each IP address of strangers, apart from those of its peers.
        A peer has the same quota at all of its addresses.
        """
        known = request.scope.get(KNOWN)
        if known:
            place = "" if ADDRESS in request.scope else _requester(request)
            self.quota.take(f"{known} {place} {_share(request.scope['path'])}", size)
        elif _is_stranger(request):
            self.strangers.take(_account(request), size)
        else:
            self.without_token.take("", size)

    def _charged(self, request: Request, answer: bytes) -> bytes:
        """Count an answer against a stranger's quota, since a short request can fetch megabytes."""
        if _is_stranger(request):
            self.strangers.charge(_account(request), len(answer))
        return answer


def _public_cause(error: Unavailable) -> str:
    """Return which part of the operator has failed, without an address or a path."""
    if isinstance(error, NodeBehind):
        return "the host's Bitcoin node is behind the chain"
    return NODE_DOWN if error.is_node else DOWN


def _callers_of(kind: str) -> Callers:
    return Callers.ANYBODY if kind in PUBLIC_FRAMES else Callers.PEERS


def _is_stranger(request: Request) -> bool:
    """Whether the host is public, and the caller has no token."""
    return ADDRESS in request.scope and not request.scope[KNOWN]


def _account(request: Request) -> str:
    """A stranger's account in the quota. Votes have their own, so a download blocks no payment."""
    return f"{_requester(request)} {_share(request.scope['path'])}"


def _share(path: str) -> str:
    kind = path.removeprefix("/v1/")
    if kind in (frames.LINK_ANSWER, frames.LINK_CARRY):
        return "links"
    return "votes" if kind in REQUESTS else "others"


def _requester(request: Request) -> str:
    if ADDRESS in request.scope:
        return str(request.scope[ADDRESS])
    return request.client.host if request.client else "unknown"
