"""The HTTP client against servers that keep, close and cut their connections."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import importlib.metadata
import ipaddress
import socket
import ssl
from collections.abc import Awaitable, Callable
from pathlib import Path

import anyio
import httpx
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.errors import DecodeError, TooLarge, Unavailable
from grail.http import MAX_IDLE, HttpClient
from grail.quorum.transport import Host, HttpTransport

WHOLE = b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%b"


class Server:
    """Answers each request with its own body, or with what `said` holds. Counts connections."""

    def __init__(self, *said: bytes) -> None:
        self.said = list(said)
        self.writers: list[asyncio.StreamWriter] = []
        self.requests: list[bytes] = []
        self.tasks: list[asyncio.Task[None]] = []

    async def answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.writers.append(writer)
        self.tasks.append(asyncio.current_task())
        try:
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                length = int(head.partition(b"content-length: ")[2].split()[0])
                body = await reader.readexactly(length)
                self.requests.append(head)
                said = self.said.pop(0) if self.said else WHOLE % (length, body)
                writer.write(said)
                if not said.startswith(b"HTTP/1.1"):
                    break
        except (OSError, EOFError):
            pass
        writer.close()
        with contextlib.suppress(OSError):
            await writer.wait_closed()


def talk(
    server: Server,
    what: Callable[[Callable[[bytes], Awaitable[bytes]]], Awaitable[None]],
    *,
    tls: ssl.SSLContext | None = None,
    trusted: ssl.SSLContext | None = None,
) -> None:
    """Run `what` with a function that asks the server."""

    async def main() -> None:
        listening = await asyncio.start_server(server.answer, "127.0.0.1", 0, ssl=tls)
        port = listening.sockets[0].getsockname()[1]
        url = f"{'https' if tls else 'http'}://127.0.0.1:{port}/v1/x?y=1"
        client = HttpClient([url], trusted and httpx.AsyncHTTPTransport(trusted))

        async def ask(body: bytes) -> bytes:
            options = {"content_type": "text/plain", "max_bytes": 100, "authorization": "Me"}
            return (await client.post(f"server {url}", url, body, seconds=5, **options)).body

        try:
            await what(ask)
        finally:
            await client.aclose()
            listening.close()
            await asyncio.gather(*server.tasks)

    asyncio.run(main())


def test_a_connection_is_used_again_until_the_server_closes_it() -> None:
    server = Server()

    async def main(ask) -> None:
        assert [await ask(b"1"), await ask(b""), await ask(b"3")] == [b"1", b"", b"3"]
        assert len(server.writers) == 1
        server.writers[0].close()
        await server.writers[0].wait_closed()
        assert await ask(b"4") == b"4"
        assert len(server.writers) == 2

    talk(server, main)
    assert server.requests[0].startswith(b"post /v1/x?y=1 http/1.1\r\n")
    assert b"authorization: me\r\n" in server.requests[0]


def test_requests_at_the_same_time_have_connections_of_their_own() -> None:
    server = Server()

    async def main(ask) -> None:
        bodies = [b"%d" % number for number in range(20)]
        for _ in range(2):
            assert await asyncio.gather(*map(ask, bodies)) == bodies
        assert len(server.writers) == 20

    talk(server, main)


def test_answers_in_pieces_and_after_other_heads_are_read() -> None:
    chunked = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n"
    early = b"HTTP/1.1 103 Early Hints\r\nlink: </x>\r\n\r\n" + WHOLE % (1, b"d")
    server = Server(chunked, early)

    async def main(ask) -> None:
        assert [await ask(b"1"), await ask(b"2"), await ask(b"3")] == [b"abc", b"d", b"3"]
        assert len(server.writers) == 1

    talk(server, main)


def test_after_a_bad_answer_the_next_request_gets_its_own() -> None:
    server = Server(b"", b"SSH-2.0-x\r\n\r\n", WHOLE % (101, bytes(101)), WHOLE % (9, b"cut"))

    async def main(ask) -> None:
        for _ in range(2):
            with pytest.raises(Unavailable, match="RemoteProtocolError") as caught:
                await ask(b"x")
            assert caught.value.hint == "is the server up?"
        with pytest.raises(TooLarge, match="longer than 100 bytes"):
            await ask(b"x")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(ask(b"x"), 0.2)
        assert await ask(b"y") == b"y"
        assert len(server.writers) == 5

    talk(server, main)


def test_a_server_that_is_down_is_unavailable() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{closed.getsockname()[1]}"

    async def main() -> None:
        client = HttpClient([])
        await client.post("node X", url, b"", content_type="x/y", seconds=5, max_bytes=1)

    with pytest.raises(Unavailable, match=r"node X: \w*Error") as caught:
        asyncio.run(main())
    assert caught.value.hint == "is the node up?"


def test_an_https_server_needs_a_certificate_that_is_trusted(tmp_path: Path) -> None:
    key, name = ec.generate_private_key(ec.SECP256R1()), "127.0.0.1"
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    now = dt.datetime.now(dt.UTC)
    place = x509.IPAddress(ipaddress.ip_address(name))
    made = (
        x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - dt.timedelta(days=1))
        .not_valid_after(now + dt.timedelta(days=1))
        .add_extension(x509.SubjectAlternativeName([place]), critical=False)
        .sign(key, hashes.SHA256())
        .public_bytes(serialization.Encoding.PEM)
    )
    form = serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    file = tmp_path / "server.pem"
    file.write_bytes(made + key.private_bytes(serialization.Encoding.PEM, *form))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(file)

    async def refused(ask) -> None:
        with pytest.raises(Unavailable, match="certificate verify failed"):
            await ask(b"x")

    async def answered(ask) -> None:
        assert [await ask(b"x"), await ask(b"y")] == [b"x", b"y"]

    talk(Server(), refused, tls=tls)
    talk(Server(), answered, tls=tls, trusted=ssl.create_default_context(cadata=made.decode()))


def asked_at(scheme: str, answer, token: str = "secret", seconds: float = 5) -> bytes:
    """Post to a host whose URL has this scheme, and whose connections `answer` serves."""

    async def main() -> bytes:
        listening = await asyncio.start_server(answer, "127.0.0.1", 0)
        url = f"{scheme}://127.0.0.1:{listening.sockets[0].getsockname()[1]}"
        try:
            async with HttpTransport([Host(url, token)], timeout=seconds) as transport:
                return await transport.post(0, "vote", b"1")
        finally:
            listening.close()
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})

    return asyncio.run(main())


def test_a_host_that_hangs_up_during_the_tls_handshake_is_unavailable() -> None:
    """Any other error would end the requests to all other operators, too."""

    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1 << 16)
        writer.close()
        await writer.wait_closed()

    with pytest.raises(Unavailable):
        asked_at("https", hang_up)


def test_a_mistyped_scheme_sends_no_token() -> None:
    server = Server()
    with pytest.raises(Unavailable, match="got 'htps', expected http or https"):
        asked_at("htps", server.answer)
    assert not server.writers


def test_a_host_without_a_token_is_asked_without_one() -> None:
    server = Server(WHOLE % (2, b"ok"))
    assert asked_at("http", server.answer, token="") == b"ok"
    assert b"authorization" not in server.requests[0]


def test_few_connections_stay_open_after_a_burst() -> None:
    server, many = Server(), MAX_IDLE + 8

    async def main(ask) -> None:
        for _ in range(2):
            await asyncio.gather(*(ask(b"1") for _ in range(many)))
        assert len(server.writers) == many + 8

    talk(server, main)


@pytest.mark.parametrize("token", ["secret\r\nX-Other: 1", "secret\n", "secretä", "secret "])
def test_a_token_that_is_no_header_is_neither_sent_nor_shown(token: str) -> None:
    server = Server()
    with pytest.raises(Unavailable, match="Authorization has a line break") as caught:
        asked_at("http", server.answer, token=token)
    assert "secret" not in str(caught.value)
    assert not server.writers


def test_an_impossible_port_is_unavailable() -> None:
    url = "http://127.0.0.1:65536/"
    with pytest.raises(Unavailable, match="got port 65536"):
        asyncio.run(
            HttpClient([url]).post("host", url, b"", content_type="x", seconds=1, max_bytes=1)
        )


OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"transfer-encoding: chunked\r\n\r\n"


@pytest.mark.parametrize(
    ("start", "again"),
    [
        (OK + b"x: ", b"y"),
        (OK, b"x: y\r\n"),
        (CHUNKED + b"1;", b"x"),
        (CHUNKED + b"1\r\nx\r\n0\r\n", b"x: y\r\n"),
    ],
)
def test_headers_without_end_are_refused(start: bytes, again: bytes) -> None:
    async def main(ask) -> None:
        with pytest.raises(Unavailable, match="RemoteProtocolError"):
            await ask(b"x")

    talk(Server(start + again * (200_000 // len(again))), main)


def test_informational_answers_without_end_take_no_longer_than_the_timeout() -> None:
    async def endless(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while True:
                writer.write(b"HTTP/1.1 100 Continue\r\n\r\n" * 10)
                await writer.drain()
                await asyncio.sleep(0)

    with pytest.raises(Unavailable, match="no answer in time"):
        asked_at("http", endless, seconds=0.05)


def test_S33_an_answer_in_very_many_tiny_chunks_is_refused() -> None:
    async def chunked(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
            writer.write(head + b"1\r\nx\r\n" * 2_000 + b"0\r\n\r\n")
            await writer.drain()
            await asyncio.sleep(0.05)

    with pytest.raises(TooLarge):
        asked_at("http", chunked)


def test_a_compressed_body_is_refused() -> None:
    async def main(ask) -> None:
        with pytest.raises(DecodeError):
            await ask(b"x")

    talk(Server(OK + b"Content-Encoding: gzip\r\nContent-Encoding: identity\r\n\r\n"), main)


def test_a_proxy_in_the_environment_gets_no_request(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as proxy:  # it does not listen, so a request to it would fail
        proxy.bind(("127.0.0.1", 0))
        for name in ("http_proxy", "all_proxy"):
            monkeypatch.setenv(name, f"http://127.0.0.1:{proxy.getsockname()[1]}")
        monkeypatch.setenv("no_proxy", "")
        assert asked_at("http", Server().answer) == b"1"


@pytest.mark.skipif(
    tuple(map(int, importlib.metadata.version("anyio").split(".")[:2])) < (4, 16),
    reason="before 4.16, anyio can lose a task's cancellation while it connects",
)
def test_a_request_that_is_cancelled_at_any_step_leaves_no_connection_open() -> None:
    """A transport of httpx keeps a connection whose request is cancelled just after connecting."""
    server = Server(*[OK] * 40)  # no answer ends

    async def main(ask) -> None:
        for steps in range(40):
            request = asyncio.create_task(ask(b"x"))
            for _ in range(steps):
                await asyncio.sleep(0)
            request.cancel()
            await asyncio.gather(request, return_exceptions=True)
        assert server.requests
        _, still_open = await asyncio.wait(server.tasks, timeout=10)
        assert not still_open

    talk(server, main)


@pytest.mark.parametrize("by_scope", [False, True], ids=["task", "cancel scope"])
def test_a_cancelled_tls_handshake_closes_its_socket(by_scope: bool) -> None:
    async def main() -> None:
        accepted = asyncio.Queue()
        scope = anyio.CancelScope()  # as that of a timeout

        async def ask(url: str) -> None:
            async with HttpTransport([Host(url, is_unchecked=True)]) as transport:
                with scope:
                    await transport.post(0, "status", b"")

        server = await asyncio.start_server(lambda *ends: accepted.put_nowait(ends), "127.0.0.1")
        async with server, asyncio.timeout(30):
            port = server.sockets[0].getsockname()[1]
            request = asyncio.create_task(ask(f"https://127.0.0.1:{port}"))
            reader, writer = await accepted.get()
            with contextlib.closing(writer):
                assert await reader.read(1) == b"\x16"  # a handshake record
                (scope if by_scope else request).cancel()
                await asyncio.wait([request])
                await reader.read()
                assert reader.at_eof()

    asyncio.run(main())


@settings(max_examples=sample_size(60), deadline=None)
@given(st.sampled_from([WHOLE % (2, b"ab"), CHUNKED + b"2\r\nab\r\n0\r\n\r\n"]), st.data())
def test_a_damaged_answer_is_read_or_refused_with_a_known_error(raw: bytes, data) -> None:
    at = data.draw(st.integers(0, len(raw)))
    damaged = raw[:at] + data.draw(st.binary(max_size=3)) + raw[at + 1 :]

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n1")
        writer.write(damaged)
        writer.close()
        await writer.wait_closed()

    with contextlib.suppress(Unavailable, DecodeError):
        assert len(asked_at("http", answer)) < len(damaged)
