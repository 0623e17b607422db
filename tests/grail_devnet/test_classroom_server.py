"""One student's requests neither command the node, nor keep it from the others."""

from __future__ import annotations

import json
import socket
from dataclasses import replace
from types import SimpleNamespace

import anyio
import httpx
import pytest
import uvicorn

import grail
from grail.errors import Unavailable
from grail.http import IDLE_SECONDS
from grail.node.http_line import HttpNodeTransport
from grail.quorum.report import format_transport_error
from grail.quorum.transport import host_refusal
from grail.storage.store import MemoryStore
from grail_devnet import classroom
from grail_devnet.class_register import ClassRegister
from grail_devnet.classroom import NEW_CLASS_HINT, Classroom

MINE = {"method": "generatetodescriptor", "params": [60, "raw(51)"]}


class Room:
    """A class's server before a node and hosts that note their requests, and hang on demand."""

    def __init__(self, file, zkbtc, monkeypatch):
        self.got, self.tips, self.hangs = [], iter("aab"), None
        monkeypatch.setattr(Classroom, "__post_init__", lambda _: None)
        monkeypatch.setattr(httpx.AsyncHTTPTransport, "handle_async_request", self.answer)
        monkeypatch.setattr(classroom, "POLL_SECONDS", 0, raising=False)
        self.server = Classroom(file, None)
        self.server.register = ClassRegister(MemoryStore(), zkbtc)
        transport = httpx.ASGITransport(self.server.build_asgi_app())
        self.http = httpx.AsyncClient(transport=transport, base_url="http://teacher")

    async def answer(self, request):
        self.got.append(request.content)
        if b"slow" in request.content:
            await self.hangs.wait()
        tip = next(self.tips) if b"getbestblockhash" in request.content else None
        return httpx.Response(200, json={"result": tip})

    async def node(self, body, student="eve"):
        raw = body if isinstance(body, str) else json.dumps(body)
        token = f"{student}.{self.server._derive_secret(student, 16)}"
        return await self.http.post("/node", content=raw, auth=("student", token))


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    cookie = tmp_path_factory.mktemp("class") / "cookie"
    cookie.write_text("user:password")
    with grail.local(operators=4, quorum=3, proofs=False) as net:
        file = replace(net.session.file, node_url="http://node/", node_cookie=cookie)
        return file, net.session.zkbtc.token


@pytest.fixture
def room(network, monkeypatch):
    return Room(*network, monkeypatch)


@pytest.mark.parametrize(
    "body",
    [
        '{"method": "uptime", "method": "getblockcount"}',
        '[{"method": "uptime", "\\u006dethod": "getblockcount"}]',
        '{"method": "generatetodescriptor", "params": ["uptime"], "params": [1, "raw(51)"]}',
    ],
)
def test_D17_the_node_gets_only_the_call_that_was_checked(room, body):
    assert anyio.run(room.node, body).status_code == 200
    assert b"uptime" not in room.got[0]


@pytest.mark.parametrize(
    "body",
    [[MINE, MINE], [{"method": "waitfornewblock"}], {"method": "waitfornewblock", "params": [-1]}],
)
def test_a_batch_neither_mines_more_than_a_call_nor_waits(room, body):
    assert anyio.run(room.node, body).json()["title"] == "InvalidInput"
    assert not room.got


@pytest.mark.parametrize(("params", "polls"), [([], 3), ([10**400, "a"], 3), ([0, "older"], 1)])
def test_waiting_for_a_block_holds_no_thread_of_the_node(room, params, polls):
    anyio.run(room.node, {"method": "waitfornewblock", "params": params, "id": 7})
    *asked, last = map(json.loads, room.got)
    assert asked == [{"method": "getbestblockhash"}] * polls
    assert last == {"method": "waitfornewblock", "params": [1], "id": 7}


def test_slow_calls_of_one_student_leave_the_node_to_the_others(room, monkeypatch):
    async def read_text(_path):  # without a thread, all tasks get as far as they can
        return "user:password"

    async def flood():
        room.hangs = anyio.Event()
        async with anyio.create_task_group() as group:
            for _ in range(8):
                group.start_soon(room.node, {"method": "getblock", "id": "slow"})
            while len(room.got) < 2:
                await anyio.lowlevel.checkpoint()
            for _ in range(5):
                assert (await room.node({"method": "getblockcount"}, "ann")).status_code == 200
            held = sum(b"slow" in each for each in room.got)
            room.hangs.set()
        return held

    monkeypatch.setattr(anyio.Path, "read_text", read_text)
    assert anyio.run(flood) == 2


@pytest.mark.parametrize("path", ["/join", "/fund", "/class", "/node", "/operator-01/v1/turn"])
def test_the_body_of_a_stranger_is_not_kept(room, path):
    sent = []

    async def body():
        for _ in range(100):
            sent.append(1)
            yield bytes(10_000)

    async def post():
        return await room.http.post(path, content=body())

    assert anyio.run(post).status_code in {400, 401}
    assert len(sent) <= 1


def test_a_join_code_with_a_lone_surrogate_is_a_wrong_code(room):
    async def join():
        return await room.http.post("/join", content=json.dumps({"code": "\ud800"}))

    response = anyio.run(join)
    assert (response.status_code, response.json()["title"]) == (401, "TokenMissing")


def test_a_token_of_an_earlier_network_sends_the_student_to_the_teacher(room):
    transport = httpx.ASGITransport(room.server.build_asgi_app())
    cookie = room.server.network.node_cookie
    node = HttpNodeTransport(
        "http://teacher/node", cookie, timeout=60, max_reply=4_096, transport=transport
    )
    with pytest.raises(Unavailable) as caught:
        anyio.run(node.ask, "getblockcount", {})
    assert caught.value.hint == NEW_CLASS_HINT
    assert anyio.run(room.http.post, "/class").json()["hint"] == NEW_CLASS_HINT


def test_an_rpc_method_with_a_lone_surrogate_is_rejected(room):
    assert anyio.run(room.node, {"method": "\ud800"}).status_code == 400


@pytest.mark.usefixtures("room")
def test_the_server_sends_without_delay_and_outlasts_idle_clients(network, monkeypatch):
    runs = []
    monkeypatch.setattr(uvicorn.Server, "run", lambda self, sockets: runs.append((self, *sockets)))
    classroom.serve(SimpleNamespace(file=network[0]), "127.0.0.1", 0, lambda _: None)
    [(server, listener)] = runs
    with listener:
        assert listener.proto == socket.IPPROTO_TCP  # only then does asyncio set TCP_NODELAY
    assert server.config.timeout_keep_alive > IDLE_SECONDS


def test_a_wallet_reads_why_an_operator_does_not_answer(room, monkeypatch):
    async def refuse(*_):
        raise httpx.ConnectError("refused")

    async def post():
        token = f"ann.{room.server._derive_secret('ann', 16)}"
        return await room.http.post("/operator-01/v1/turn", auth=("student", token))

    monkeypatch.setattr(httpx.AsyncHTTPTransport, "handle_async_request", refuse)
    response = anyio.run(post)
    error = host_refusal("http://teacher", response.status_code, response.content)
    assert format_transport_error(error) == response.json()["detail"]
