"""The operators' hosts as they run: who may call, what they bear, what they finish themselves."""

from __future__ import annotations

import asyncio
import json
import socket
import time
from collections.abc import Iterator

import httpx
import pytest

from grail.connection.connection import Connection, connect
from grail.protocol.requests import frames
from grail.protocol.requests.frames import MAX_FRAME, Frame, Reply
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.devnet


@pytest.fixture(scope="module")
def url(devnet: Devnet) -> str:
    """One host's address."""
    return devnet.file.operators[0].url


@pytest.fixture(scope="module")
def bearer(devnet: Devnet) -> dict[str, str]:
    return {"Authorization": f"Bearer {devnet.file.token}", "Content-Type": "application/cbor"}


@pytest.fixture(scope="module")
def net(devnet: Devnet) -> Iterator[Connection]:
    with connect(devnet.file, progress=False) as connection:
        yield connection


STATUS = Frame(frames.STATUS).raw


def test_D1_D2_a_real_host_is_served_to_its_own_callers_only(url, bearer):
    with httpx.Client(base_url=url, trust_env=False) as client:
        ask = "/v1/status"
        assert client.post(ask, content=STATUS, headers=bearer).status_code == 200
        for foreign in ("evil.example", "localhost.evil.example", "127.0.0.1:1"):
            answer = client.post(ask, content=STATUS, headers=bearer | {"Host": foreign})
            assert answer.status_code == 421, foreign
        page = bearer | {"Origin": "http://evil.example"}
        assert client.post(ask, content=STATUS, headers=page).status_code == 403
        del page["Authorization"], page["Origin"]
        assert client.post(ask, content=STATUS, headers=page).status_code == 401
        assert client.options(ask, headers={"Origin": "http://evil.example"}).status_code == 403
        described = client.get("/openapi.json").json()
        assert set(described["paths"]) >= {"/v1/status", "/v1/vote", "/v1/share"}
        assert "server" not in client.get(ask).headers


def vote(url: str, frame: Frame, bearer: dict[str, str]) -> Reply:
    """What one host answers to a vote frame."""
    answer = httpx.post(f"{url}/v1/vote", content=frame.raw, headers=bearer, timeout=30)
    return Reply.parse(answer.content)


def raw(url: str, request: bytes, seconds: float = 30) -> bytes:
    """Bytes to a host, and the first that comes back; nothing when it closes."""
    host, _, port = url.removeprefix("http://").partition(":")
    with socket.create_connection((host, int(port)), timeout=seconds) as line:
        try:
            line.sendall(request)
            return line.recv(65_536)
        except ConnectionError:  # closed with a reset: it had not read all
            return b""


@pytest.mark.parametrize(
    "request_",
    [
        b"\x00" * 64 + b"\r\n\r\n",
        b"GET / HTTP/9.9\r\n\r\n",
        b"POST /v1/vote HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: -1\r\n\r\n",
        b"GET " + b"a" * 100_000 + b" HTTP/1.1\r\n\r\n",
        b"POST /v1/vote HTTP/1.1\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    ],
)
def test_what_is_no_request_ends_its_own_connection_and_nothing_else(url, bearer, request_):
    answer = raw(url, request_)
    assert answer == b"" or answer.startswith(b"HTTP/1.1 4")
    assert httpx.post(f"{url}/v1/status", content=STATUS, headers=bearer, timeout=30).is_success


def test_S33_many_open_lines_and_a_slow_one_hinder_nobody(url, bearer):
    """Two hundred half requests are held open; a whole one is answered beside them."""
    host, _, port = url.removeprefix("http://").partition(":")
    lines = [socket.create_connection((host, int(port)), timeout=5) for _ in range(200)]
    try:
        for line in lines:
            line.sendall(b"POST /v1/vote HTTP/1.1\r\nHost: ")
        begun = time.monotonic()
        answer = httpx.post(f"{url}/v1/status", content=STATUS, headers=bearer, timeout=10)
        assert answer.status_code == 200
        assert time.monotonic() - begun < 5
    finally:
        for line in lines:
            line.close()


def test_S33_a_body_too_long_is_refused_at_its_head(url, bearer):
    head = (
        f"POST /v1/vote HTTP/1.1\r\nHost: {url.removeprefix('http://')}\r\n"
        f"Authorization: {bearer['Authorization']}\r\nContent-Type: application/cbor\r\n"
        f"Content-Length: {MAX_FRAME + 1}\r\n\r\n"
    )
    assert raw(url, head.encode()).startswith(b"HTTP/1.1 413")


def test_the_enclaves_own_refusal_comes_through_signed(devnet, url, bearer):
    frame = frames.vote_frame(b"no request")
    reply = vote(url, frame, bearer)
    assert reply.refusal is not None
    operator = devnet.file.operators[0]
    reply.refusal.verify(bytes(reply.refusal.network), operator.key, frame.subject)


def test_a_new_block_reaches_every_enclave(devnet, net):
    net.mine()

    async def heights() -> set[int]:
        async with httpx.AsyncClient(trust_env=False, timeout=30) as client:
            answers = await asyncio.gather(
                *(client.get(f"{operator.url}/v1/status") for operator in devnet.file.operators)
            )
        return {json.loads(answer.content)["height"] for answer in answers}

    deadline = time.monotonic() + 60
    while (found := asyncio.run(heights())) != {net.height}:
        assert time.monotonic() < deadline, found
        time.sleep(0.2)
