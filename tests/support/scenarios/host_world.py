"""A host in this process: real enclave on a real unix socket, a node that is answered by hand."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import httpx
from fakes.made_chain import MadeChain
from starlette.applications import Starlette

from grail.bitcoin.tx import Tx
from grail.codec import compact_size
from grail.node.node import Node
from grail.quorum.transport import Host, HttpTransport
from grail.types import OutPoint
from grail_enclave.enclave import Enclave
from grail_enclave.system.serve import Server
from grail_host.chain.app_copier import AppCopier
from grail_host.chain.auditor import Auditor
from grail_host.chain.confirmed_apps import ConfirmedApps
from grail_host.chain.finisher import Finisher
from grail_host.chain.follower import HeaderFollower
from grail_host.chain.needed_bundles import NeededBundles
from grail_host.chain.prechecks import Prechecks
from grail_host.runtime.enclave_client import EnclaveClient, SocketClient
from grail_host.runtime.peers import Connect, Peers
from grail_host.serving.api import Api
from grail_host.serving.application import create_asgi_app
from grail_host.serving.files import FileService
from grail_host.serving.quota import Quota
from grail_host.serving.service import HostService
from grail_host.storage.app_store import AppStore
from grail_host.storage.file_store import FileStore
from grail_host.storage.journal import FolderJournal
from scenarios.enclave_world import World

PORT = 18_999
TOKEN = "0123456789abcdef0123456789abcdef"
HOSTS_TOKEN = "f" * 32
"""By which other hosts call."""


@dataclass
class FakeNode:
    """bitcoind's side of JSON-RPC over the made chain: headers, unspent outputs, a mempool."""

    world: World
    spent: set[OutPoint] = field(default_factory=set)
    """Outputs that the node lacks, besides those that a block or the mempool spends."""
    mempool: dict[str, str] = field(default_factory=dict)
    calls: list[str] = field(default_factory=list)
    down: bool = False
    least: str = "0.00001000"
    """The fee rate that the mempool asks for, in BTC/kvB."""
    left: MadeChain | None = None

    def client(self, folder: Path) -> Node:
        """A client of this node. Its cookie file is in `folder`."""
        cookie = folder / "cookie"
        cookie.write_text("__cookie__:secret")
        return Node("http://127.0.0.1:1", cookie, transport=httpx.MockTransport(self.handle))

    def accept(self, tx: Tx) -> None:
        """Put a transaction into the mempool."""
        self.mempool[str(tx.txid)] = tx.serialize().hex()

    def _waiting(self) -> list[Tx]:
        return [Tx.parse(bytes.fromhex(raw)) for raw in self.mempool.values() if raw]

    def handle(self, request: httpx.Request) -> httpx.Response:
        if self.down:
            raise httpx.ConnectError("connection refused")
        call = json.loads(request.content)
        if isinstance(call, list):
            return httpx.Response(200, json=[self._answer(each) for each in call])
        answer = self._answer(call)
        return httpx.Response(200 if answer["error"] is None else 500, json=answer)

    def _answer(self, call: dict[str, Any]) -> dict[str, Any]:
        self.calls.append(call["method"])
        try:
            result = getattr(self, "_" + call["method"])(*call["params"])
        except KeyError as exc:
            error = {"code": -5, "message": f"not found: {exc}"}
            return {"id": call["id"], "result": None, "error": error}
        return {"id": call["id"], "result": result, "error": None}

    def _getbestblockhash(self) -> str:
        return str(self.world.chain.blocks[-1].header.hash)

    def _getblockcount(self) -> int:
        return self.world.chain.height

    def _getblockhash(self, height: int) -> str:
        return str(self.world.chain.blocks[height].header.hash)

    def _getblockheader(self, block: str, verbose: bool) -> Any:
        chain = self.world.chain
        off = self.left is not None and block not in {str(b.header.hash) for b in chain.blocks}
        blocks = (self.left or chain).blocks if off else chain.blocks
        height = {str(b.header.hash): i for i, b in enumerate(blocks)}[block]
        header = blocks[height].header
        if not verbose:
            return header.serialize().hex()
        return {
            "hash": block,
            "height": height,
            "confirmations": -1 if off else chain.height - height + 1,
            "time": header.time,
            "mediantime": header.time,
            "chainwork": "02",
            **({"previousblockhash": str(header.previous)} if height else {}),
        }

    def _getblock(self, block: str, verbosity: int) -> Any:
        stale = [] if self.left is None else self.left.blocks
        found = {str(b.header.hash): b for b in (*stale, *self.world.chain.blocks)}[block]
        if verbosity == 1:
            return {"tx": [str(tx.txid) for tx in found.txs]}
        raws = [tx.serialize() for tx in found.txs]
        return b"".join([found.header.serialize(), compact_size(len(raws)), *raws]).hex()

    def _gettxout(self, txid: str, vout: int, mempool: bool) -> Any:
        outpoint = OutPoint.from_text(f"{txid}:{vout}")
        tx = self.world.transactions.get(outpoint.txid)
        if tx is None or outpoint in self.spent or vout >= len(tx.outputs):
            return None
        txs = [each for block in self.world.chain.blocks for each in block.txs]
        txs += self._waiting() if mempool else []
        if any(txin.outpoint == outpoint for each in txs for txin in each.inputs):
            return None
        out = tx.outputs[vout]
        return {
            "value": f"{out.sats / 1e8:.8f}",
            "confirmations": 0 if txid in self.mempool else 1,
            "coinbase": False,
            "scriptPubKey": {"hex": out.script.hex()},
        }

    def _getmempoolinfo(self) -> Any:
        return {"usage": 0, "maxmempool": 300_000_000, "mempoolminfee": self.least}

    def _getmempoolentry(self, txid: str) -> Any:
        return {
            "vsize": 100,
            "fees": {"base": "0.00001000", "ancestor": "0.00001000"},
            "ancestorcount": 1,
            "ancestorsize": 100,
            "descendantcount": 1,
            "depends": [],
            "spentby": [],
            "raw": self.mempool[txid],
        }

    def _gettxspendingprevout(self, asked: list[dict[str, Any]]) -> list[dict[str, Any]]:
        spent = {str(txin.outpoint): str(tx.txid) for tx in self._waiting() for txin in tx.inputs}
        names = [f"{item['txid']}:{item['vout']}" for item in asked]
        return [
            {**item, "spendingtxid": spent[name]} if name in spent else item
            for item, name in zip(asked, names, strict=True)
        ]

    def _getrawtransaction(self, txid: str, verbosity: int, _block: str = "") -> Any:
        for block in self.world.chain.blocks:
            for tx in block.txs:
                if str(tx.txid) == txid:
                    raw = tx.serialize().hex()
                    where = {"blockhash": str(block.header.hash), "confirmations": 1}
                    return {"hex": raw, **where} if verbosity else raw
        return {"hex": self.mempool[txid]} if verbosity else self.mempool[txid]

    def _sendrawtransaction(self, raw: str) -> str:
        tx = Tx.parse(bytes.fromhex(raw))
        self.accept(tx)
        return str(tx.txid)


@dataclass
class Running:
    """A host and what it runs on."""

    app: Starlette
    enclave: Enclave
    node: FakeNode
    follower: HeaderFollower
    finisher: Finisher
    link: EnclaveClient
    socket: Path
    auditor: Auditor
    service: HostService
    rpc: Node

    def client(self, **headers: str) -> httpx.AsyncClient:
        """A caller with the token, on the host's own name."""
        given = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/cbor"} | headers
        return httpx.AsyncClient(
            transport=httpx.ASGITransport(self.app),
            base_url=f"http://127.0.0.1:{PORT}",
            headers=given,
        )


def stored_apps(world: World, node: Node, link: EnclaveClient) -> tuple[FileService, NeededBundles]:
    """The parts of a host's service that store apps, in memory."""
    apps, terms = AppStore(), world.configuration
    copier = AppCopier(apps, ConfirmedApps(node, apps, terms), link, Peers([]))
    return FileService(FileStore(apps), node, copier), NeededBundles(node, link, apps, terms)


@contextlib.asynccontextmanager
async def served(path: Path, enclave: Enclave) -> AsyncIterator[asyncio.Task[None]]:
    """The enclave's own server on a socket in a private folder."""
    path.parent.chmod(0o700)
    ready = asyncio.Event()
    task = asyncio.create_task(Server(path, enclave.answer).run(ready.set))
    await ready.wait()
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


@contextlib.asynccontextmanager
async def running(
    world: World,
    folder: Path,
    *,
    quota: Quota | None = None,
    peers: tuple[Host, ...] = (),
    connect: Connect = HttpTransport,
    enclave: Enclave | None = None,
    journal: FolderJournal | None = None,
) -> AsyncIterator[Running]:
    """A host over an enclave that knows the roster, and a node that knows the chain."""
    enclave, fake = enclave or world.enclave(), FakeNode(world)
    node, socket = fake.client(folder), folder / "e.sock"
    link = SocketClient(socket, seconds=5)
    follower = HeaderFollower(node, link)
    others = Peers(peers, connect)
    finisher = Finisher(node, link, world.network, others, grace_seconds=0.01, journal=journal)
    auditor = Auditor(node, link, part_pause=0)
    stored = stored_apps(world, node, link)
    service = HostService(link, follower, Prechecks(node), finisher, *stored, auditor=auditor)
    api = Api(service, quota or Quota(1_000, 10**9))
    app = create_asgi_app(
        api.endpoints(), port=PORT, token=TOKEN, tokens=[HOSTS_TOKEN], version="0.0.0"
    )
    async with served(socket, enclave):
        try:
            yield Running(
                app,
                enclave,
                fake,
                follower,
                finisher,
                link,
                socket,
                auditor,
                service,
                node,
            )
        finally:
            await finisher.aclose()
            await link.aclose()
            await node.aclose()
