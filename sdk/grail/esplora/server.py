"""Serves Esplora's API on this machine's loopback addresses, in a separate thread (threat D26)."""

from __future__ import annotations

import json
import re
import threading
import weakref
from collections.abc import Sequence
from http import HTTPStatus

import anyio
from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.types import Receive, Scope, Send

from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import MAX_STANDARD_WEIGHT, Tx
from grail.display import Cell, Renderable
from grail.errors import GrailError, InvalidInput, NodeError
from grail.esplora.follower import follow_node
from grail.esplora.index import ChainIndex
from grail.esplora.routes import answer_query, make_unknown_route_error
from grail.web.api import NotFound
from grail.web.listener import LOOPBACK, bind_sockets, start_server
from grail.web.site import Network
from grail.web.site_app import read_body

TOKEN_WARNING = "an ordinary wallet does not see tokens, and burns those whose coins it spends"  # noqa: S105

FEE_TARGETS = (*range(1, 26), 144, 504, 1008)
"""The numbers of blocks for which Esplora has a fee estimate."""

MAX_BODY = 2 * MAX_STANDARD_WEIGHT
"""No transaction that a node relays has more hexadecimal digits."""

_LOCAL_HOST = r"(localhost|127\.0\.0\.1|\[::1\])(:[0-9]{1,5})?"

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

    def __init__(self, network: Network, *, port: int = 0) -> None:
        """Index the chain, and start. Raises `InvalidInput` unless it is regtest, `Unavailable`."""
        chain = network.session.network.chain
        if chain != REGTEST:
            raise InvalidInput(
                f"Esplora: got the chain {chain.name}, expected regtest",
                hint="use a devnet or grail.local(). For a signet, run Blockstream's electrs",
            )
        app = _EsploraApp(network)
        network.portal.call(app.query, ["blocks", "tip", "height"])  # a client might time out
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


def open_esplora(network: Network, current: EsploraServer | None, port: int) -> EsploraServer:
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

    def __init__(self, network: Network) -> None:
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
        call = self._network.portal.call
        try:
            match request.method, path:
                case "OPTIONS", _:
                    return Response(status_code=HTTPStatus.NO_CONTENT, headers=_PREFLIGHT)
                case "POST", ["tx"]:
                    tx = _parse_tx(await read_body(request, MAX_BODY))
                    result = await anyio.to_thread.run_sync(call, self._broadcast, tx)
                case "GET" | "HEAD", _:
                    result = await anyio.to_thread.run_sync(call, self.query, path)
                case _:
                    raise make_unknown_route_error()
        except ClientDisconnect:
            return Response(status_code=HTTPStatus.BAD_REQUEST)
        except GrailError as exc:
            text = f"{exc}\n{exc.hint}".strip()
            status = 404 if isinstance(exc, NotFound) else 400
            return PlainTextResponse(text, status if isinstance(exc, InvalidInput) else 503)
        if isinstance(result, bytes):
            return Response(result, media_type="application/octet-stream")
        return PlainTextResponse(result) if isinstance(result, str) else JSONResponse(result)

    async def query(self, path: Sequence[str]) -> object:
        """Answer from the node's present state, so that a test need not wait after a block."""
        session = self._network.session
        if path == ["fee-estimates"]:
            await session._refresh_fee_rates()  # noqa: SLF001 -- `refresh` may send transactions
            return dict.fromkeys(map(str, FEE_TARGETS), float(session.rate))
        async with self._index_lock:
            await follow_node(self._index, session.node)
            return answer_query(self._index, path)

    async def _broadcast(self, tx: Tx) -> object:
        try:
            return str(await self._network.session.node.sendrawtransaction(tx.serialize()))
        except NodeError as exc:  # clients look for the node's code in this text
            error = {"code": exc.code, "message": str(exc).removeprefix("sendrawtransaction: ")}
            error_json = json.dumps(error, separators=(",", ":"))
            raise InvalidInput(f"sendrawtransaction RPC error: {error_json}") from exc


def _reject_foreign_request(request: Request) -> Response | None:
    """The response to a request from another website, directly or by DNS rebinding."""
    if not re.fullmatch(_LOCAL_HOST, request.headers.get("host", "").lower()):
        return PlainTextResponse(
            "this API is served only as localhost", HTTPStatus.MISDIRECTED_REQUEST
        )
    origins = request.headers.getlist("origin")
    if not all(re.fullmatch(f"https?://{_LOCAL_HOST}", origin) for origin in origins):
        return PlainTextResponse("only pages on localhost may use this API", HTTPStatus.FORBIDDEN)
    return None


def _parse_tx(body: bytes) -> Tx:
    try:
        return Tx.parse(bytes.fromhex(body.decode("ascii")))
    except ValueError as exc:
        raise InvalidInput(
            f"the body is not a transaction: {exc}", hint="send the signed transaction as hex"
        ) from exc
