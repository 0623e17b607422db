"""The HTTP client against servers that keep, close and cut their connections."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import gc
import ipaddress
import ssl
from collections.abc import Awaitable, Callable
from pathlib import Path
from types import SimpleNamespace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from grail.errors import TooLarge, Unavailable
from grail.http_answer import Answer
from grail.http_client import MAX_IDLE, PIECE, Connection, Connections, HttpClient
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
        client = HttpClient([url], None if trusted is None else Connections(trusted))

        async def ask(body: bytes) -> bytes:
            options = {"kind": "text/plain", "seconds": 5, "most": 100, "authorization": "Me"}
            return (await client.ask(f"server {url}", url, body, **options))[1]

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
    async def main() -> None:
        client = HttpClient([])
        await client.ask("node X", "http://127.0.0.1:1", b"", kind="x/y", seconds=5, most=1)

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


def asked_at(scheme: str, answer, token: str = "secret") -> bytes:
    """Post to a host whose URL has this scheme, and whose connections `answer` serves."""

    async def main() -> bytes:
        listening = await asyncio.start_server(answer, "127.0.0.1", 0)
        url = f"{scheme}://127.0.0.1:{listening.sockets[0].getsockname()[1]}"
        try:
            async with HttpTransport([Host(url, token)], timeout=5) as transport:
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


@pytest.mark.parametrize("token", ["secret\r\nX-Other: 1", "secret\n", "secretä"])
def test_a_token_that_is_no_header_is_neither_sent_nor_shown(token: str) -> None:
    server = Server()
    with pytest.raises(Unavailable, match="Authorization has a line break") as caught:
        asked_at("http", server.answer, token=token)
    assert "secret" not in str(caught.value)
    assert not server.writers


def test_an_impossible_port_is_unavailable() -> None:
    url = "http://127.0.0.1:65536/"
    with pytest.raises(Unavailable, match="got port 65536"):
        asyncio.run(HttpClient([url]).ask("host", url, b"", kind="x", seconds=1, most=1))


def scripted(*pieces: bytes) -> Connection:
    """A connection whose stream gives these pieces."""
    left = list(pieces)

    async def send(_: bytes) -> None:
        pass

    async def receive(_: int) -> bytes:
        return left.pop(0)

    return Connection(SimpleNamespace(send=send, receive=receive, extra=lambda _: None))


@pytest.mark.parametrize(("size", "again"), [(PIECE - 1, True), (PIECE, False)])
def test_a_connection_that_may_have_buffered_more_than_its_answer_is_closed(size, again) -> None:
    length = size - len(WHOLE % (size, b""))
    connection = scripted(WHOLE % (length, bytes(length)))
    assert asyncio.run(connection.ask(b"", Answer("host", PIECE))) is again


def test_an_answer_that_is_cut_short_does_not_wait_for_the_garbage_collector() -> None:
    async def main() -> None:
        with contextlib.suppress(ValueError):
            await scripted(WHOLE % (9, b"cut"), b"").ask(b"", Answer("cut short", 9))

    gc.disable()
    try:
        asyncio.run(main())
        assert not [
            each for each in gc.get_objects() if type(each) is Answer and each.who == "cut short"
        ]
    finally:
        gc.enable()
