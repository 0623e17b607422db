"""Serves Esplora's API on this machine's loopback addresses, in a separate thread (threat D26)."""

from __future__ import annotations

import json
import re
import threading
import weakref
from collections.abc import Mapping, Sequence
from http import HTTPStatus

import anyio
from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.types import Receive, Scope, Send

from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import Tx
from grail.display import Cell, Renderable
from grail.errors import GrailError, InvalidInput, NodeError
from grail.esplora.follower import follow_node
from grail.esplora.index import ChainIndex
from grail.esplora.routes import UnknownRoute, answer_query
from grail.esplora.submissions import (
    MAX_BODY,
    MAX_PACKAGE_BODY,
    parse_package,
    parse_package_limits,
    parse_tx,
)
from grail.web.api import NotFound
from grail.web.listener import LOOPBACK, bind_sockets, start_server
from grail.web.site import PageConnection
from grail.web.site_app import read_body

TOKEN_WARNING = "an ordinary wallet does not see tokens, and burns those whose coins it spends"  # noqa: S105

FEE_TARGETS = (*range(1, 26), 144, 504, 1008)
"""The numbers of blocks for which Esplora has a fee estimate."""

_LOCALHOST = r"localhost|127\.0\.0\.1|\[::1\]"
_PORT = r"(:[0-9]{1,5})?"

_ALLOWED_HOST = re.compile(rf"({_LOCALHOST}|10\.0\.[23]\.2){_PORT}")
"""Android's emulator reaches this machine's loopback as 10.0.2.2, and Genymotion as 10.0.3.2.
DNS rebinding needs a name, so it cannot produce such a `Host`."""

_ALLOWED_ORIGIN = re.compile(
    rf"https?://({_LOCALHOST}){_PORT}|(chrome|moz|safari-web)-extension://[0-9A-Za-z-]+"
)
"""The emulators' addresses are not origins: outside an emulator, they belong to other machines."""

_HEADERS = {
    "cache-control": "no-store",
    "cross-origin-resource-policy": "same-origin",
    "x-content-type-options": "nosniff",
}

_PREFLIGHT = {"access-control-allow-methods": "GET, POST", "access-control-allow-headers": "*"}


class EsploraServer(Renderable):
    """An Esplora server for wallets such as BDK. It is open until `close()`.

    Pass `url` to a wallet. Every program on this machine can read the chain there, and broadcast.
    """

    def __init__(self, network: PageConnection, *, port: int = 0) -> None:
        """Index the chain, and start. Raises `InvalidInput` unless it is regtest, `Unavailable`."""
        chain = network.session.network.chain
        if chain != REGTEST:
            raise InvalidInput(
                f"Esplora: got the chain {chain.name}, expected regtest",
                hint="use a devnet or grail.local(). For a signet, run Blockstream's electrs",
            )
        app = _EsploraApp(network)
        network.portal.call(app.query, ["blocks", "tip", "height"], {})  # a client might time out
        sockets = bind_sockets(port)
        self.port: int = sockets[0].getsockname()[1]
        self._stop_server = start_server(app, sockets, threading.Event(), sockets)
        # The bound method keeps the server open even if nobody holds it.
        self.close = weakref.finalize(self, self._stop)

    def _stop(self) -> None:
        self._stop_server()

    @property
    def url(self) -> str:
        """The API's base URL. It has no slash at its end, since clients append one."""
        return f"http://{LOOPBACK}:{self.port}"

    def _title(self) -> str:
        return "Esplora API of the network, available while this program runs"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [("address", self.url), ("warning", TOKEN_WARNING)]


def open_esplora(
    network: PageConnection, current: EsploraServer | None, port: int
) -> EsploraServer:
    """Return `current` if it is open, or else a new server. Raises as `EsploraServer` does."""
    if current is None or not current.close.alive:
        return EsploraServer(network, port=port)
    if port not in (0, current.port):
        raise InvalidInput(
            f"port: got {port!r}, but the Esplora server is open at port {current.port}",
            hint="omit the port, or close the server first: net.esplora().close()",
        )
    return current


class _EsploraApp:
    """The ASGI app. Only the network's event loop touches the index."""

    def __init__(self, network: PageConnection) -> None:
        self._network = network
        self._index = ChainIndex()
        self._index_lock = anyio.Lock()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        response = _reject_foreign_request(request)
        if response is None:
            response = await self._respond(request)
            if origin := request.headers.get("origin"):
                response.headers["access-control-allow-origin"] = origin
        response.headers.update(_HEADERS)
        await response(scope, receive, send)

    async def _respond(self, request: Request) -> Response:
        path = request.scope["path"].strip("/").split("/")
        query = request.query_params
        call = self._network.portal.call
        try:
            match request.method, path:
                case "OPTIONS", _:
                    return Response(status_code=HTTPStatus.NO_CONTENT, headers=_PREFLIGHT)
                case "POST", ["tx"]:
                    body = await read_body(request, MAX_BODY)
                    tx = parse_tx(body.decode("ascii", "replace"))
                    result = await anyio.to_thread.run_sync(call, self._broadcast, tx)
                case "POST", ["txs", "package"]:
                    txs = parse_package(await read_body(request, MAX_PACKAGE_BODY))
                    limits = parse_package_limits(query)
                    result = await anyio.to_thread.run_sync(call, self._submit_package, txs, limits)
                case "GET" | "HEAD", _:
                    result = await anyio.to_thread.run_sync(call, self.query, path, query)
                case _:
                    raise UnknownRoute
        except ClientDisconnect:
            return Response(status_code=HTTPStatus.BAD_REQUEST)
        except GrailError as exc:
            return PlainTextResponse(f"{exc}\n{exc.hint}".strip(), _choose_status(exc))
        if isinstance(result, bytes):
            return Response(result, media_type="application/octet-stream")
        return PlainTextResponse(result) if isinstance(result, str) else JSONResponse(result)

    async def query(self, path: Sequence[str], parameters: Mapping[str, str]) -> object:
        """Answer from the node's present state, so that a test need not wait after a block."""
        session = self._network.session
        if path == ["fee-estimates"]:
            await session._refresh_fee_rates()  # noqa: SLF001 -- `refresh` may send transactions
            return dict.fromkeys(map(str, FEE_TARGETS), float(session.rate))
        async with self._index_lock:
            await follow_node(self._index, session.node)
            return answer_query(self._index, path, parameters)

    async def _broadcast(self, tx: Tx) -> object:
        try:
            return str(await self._network.session.node.sendrawtransaction(tx.serialize()))
        except NodeError as exc:
            raise _make_rpc_error("sendrawtransaction", exc) from exc

    async def _submit_package(self, txs: Sequence[Tx], limits: Sequence[str]) -> object:
        """Return the node's verdict on each transaction. As in Esplora, a rejection is no error."""
        package = [tx.serialize().hex() for tx in txs]
        try:
            verdicts = await self._network.session.node.call("submitpackage", package, *limits)
        except NodeError as exc:
            raise _make_rpc_error("submitpackage", exc) from exc
        return json.loads(json.dumps(verdicts, default=float))  # the fees are `Decimal`


def _make_rpc_error(method: str, error: NodeError) -> InvalidInput:
    """Clients look for the node's code in this text."""
    fields = {"code": error.code, "message": str(error).removeprefix(f"{method}: ")}
    return InvalidInput(f"{method} RPC error: {json.dumps(fields, separators=(',', ':'))}")


def _choose_status(error: GrailError) -> HTTPStatus:
    match error:
        case UnknownRoute():  # clients take 404 for an unknown or unconfirmed transaction
            return HTTPStatus.NOT_IMPLEMENTED
        case NotFound():
            return HTTPStatus.NOT_FOUND
        case InvalidInput():
            return HTTPStatus.BAD_REQUEST
    return HTTPStatus.SERVICE_UNAVAILABLE


def _reject_foreign_request(request: Request) -> Response | None:
    """The response to a request from another website, directly or by DNS rebinding."""
    if not _ALLOWED_HOST.fullmatch(request.headers.get("host", "").lower()):
        return PlainTextResponse(
            "this API is served only as localhost, and as 10.0.2.2 in Android's emulator\n"
            "for a phone, forward the port: adb reverse tcp:PORT tcp:PORT",
            HTTPStatus.MISDIRECTED_REQUEST,
        )
    if not all(map(_ALLOWED_ORIGIN.fullmatch, request.headers.getlist("origin"))):
        return PlainTextResponse(
            "only browser extensions and pages on localhost may use this API", HTTPStatus.FORBIDDEN
        )
    return None
