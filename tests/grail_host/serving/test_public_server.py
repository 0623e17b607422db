"""A public host on a real port: its certificate, its peers, and the connections of strangers."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import socket
import ssl
import weakref
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from scenarios.public_host import BOB, EVE, IDENTITY, NAME, process_of, public_host, settings_of

from grail.errors import InvalidInput, Unavailable
from grail.http import get_pinned_ssl_context
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.quorum.transport import Host, HttpTransport
from grail_host.runtime.card_peers import CardPeer
from grail_host.runtime.certificate import TlsIdentity, generate_tls_identity
from grail_host.serving.access_checks import Callers
from grail_host.serving.connections import ConnectionLimiter

STATUS, LIST = Frame(frames.STATUS), Frame(frames.KEYSTORE_LIST, bytes(32))


async def ask(host: Host, frame: Frame = STATUS):
    async with HttpTransport([host]) as transport:
        return await transport.ask(0, frame)


def test_D23_wallets_need_no_token_and_peers_are_known_by_their_card_keys(world, tmp_path):
    async def main():
        async with public_host(world, tmp_path) as host:
            (await ask(host.seen_by())).unwrap()
            await ask(host.seen_by(BOB), LIST)
            await ask(host.seen_by(EVE))  # a newcomer is served like a wallet
            for stranger in (None, EVE):
                with pytest.raises(Unavailable, match="401"):
                    await ask(host.seen_by(stranger), LIST)
            async with HttpTransport([host.seen_by(BOB), host.seen_by(EVE)]) as transport:
                await transport.ask(0, LIST)
                host.peers[:] = [CardPeer(EVE.public, "https://eve.invalid", b"")]
                await transport.ask(1, LIST)
                with pytest.raises(Unavailable, match="401"):  # even on his open connection
                    await transport.ask(0, LIST)

    asyncio.run(main())


def test_further_routes_and_loops_run_with_the_host(world, tmp_path):
    began = asyncio.Event()

    async def loop():
        began.set()

    async def echo(body):
        return body

    def endpoints(process):
        route = process.api.make_cbor_endpoint
        return route("echo", "", echo, callers=Callers.ANYBODY), route("closed", "", echo)

    async def main():
        async with (
            public_host(world, tmp_path, endpoints=endpoints, loops=[loop]) as host,
            HttpTransport([host.seen_by(), host.seen_by(BOB)]) as transport,
        ):
            await began.wait()
            assert await transport.post(0, "echo", b"1") == b"1"
            assert await transport.post(1, "closed", b"2") == b"2"
            with pytest.raises(Unavailable, match="401"):
                await transport.post(0, "closed", b"")

    asyncio.run(main())


def test_D24_only_the_pinned_certificate_is_accepted(world, tmp_path):
    async def main():
        async with public_host(world, tmp_path) as host:
            wrong = replace(host.seen_by(BOB), certificate=generate_tls_identity(NAME).certificate)
            hosts = [host.seen_by(), Host(host.url, is_unchecked=True), wrong, Host(host.url)]
            async with HttpTransport(hosts) as transport:
                for right in (0, 1):  # their idle connections must not serve the others
                    await transport.ask(right, STATUS)
                with pytest.raises(Unavailable, match="wrong certificate") as caught:
                    await transport.ask(2, STATUS)
                assert host.url in str(caught.value)
                with pytest.raises(Unavailable, match="CERTIFICATE_VERIFY_FAILED"):
                    await transport.ask(3, STATUS)
            assert host.server.server_state.total_requests == 2

    asyncio.run(main())


@pytest.mark.parametrize(
    "given",
    [
        {"url": "http://ann.invalid", "certificate": b"x"},
        {"url": "https://ann.invalid", "token": "t", "is_unchecked": True},
        {"url": "https://ann.invalid", "certificate": b"x", "is_unchecked": True},
    ],
)
def test_D24_a_token_or_a_pin_is_never_used_without_the_check(given):
    with pytest.raises(InvalidInput):
        Host(**given)


def test_a_key_and_a_certificate_that_do_not_match_are_refused_at_the_start(world, tmp_path):
    mixed = TlsIdentity(generate_tls_identity().key, IDENTITY.certificate)
    with pytest.raises(InvalidInput, match=r"key\.pem"):
        process_of(world, tmp_path, settings_of(world, tmp_path, 1, mixed), [])


def test_D1_other_tools_reach_the_host_by_its_name_and_health_checks_log_nothing(
    world, tmp_path, caplog
):
    """As curl does with `--cacert`, through a load balancer that has another port."""
    checked = ssl.create_default_context(cadata=IDENTITY.certificate)

    async def main():
        async with public_host(world, tmp_path) as host:
            for sent in (b"", b"GET / HTTP/1.1\r\n\r\n"):
                reader, writer = await asyncio.open_connection("127.0.0.1", host.port)
                writer.write(sent)
                writer.write_eof()
                await reader.read()
                writer.close()
            for name, status in ((NAME, 200), ("10.0.1.7:443", 200), ("evil.example", 421)):
                reader, writer = await asyncio.open_connection(
                    "127.0.0.1", host.port, ssl=checked, server_hostname=NAME
                )
                writer.write(f"GET /v1/status HTTP/1.1\r\nHost: {name}\r\n\r\n".encode())
                assert int((await reader.readline()).split()[1]) == status
                writer.transport.abort()

    asyncio.run(main())
    assert not [record for record in caplog.records if record.levelno >= logging.WARNING]


def test_a_standby_host_fails_a_health_check_until_it_takes_over(world, tmp_path):
    waiting, taken, listeners = asyncio.Event(), asyncio.Event(), []

    @contextlib.asynccontextmanager
    async def on_standby(_loops):
        waiting.set()
        await taken.wait()
        yield

    def listen(*_):
        listeners.append(socket.create_server(("127.0.0.1", 0)))
        return listeners[0]

    async def main():
        process = process_of(world, tmp_path, settings_of(world, tmp_path, 1), [])
        process._run_lifespan = on_standby
        server = process.build_server()
        server.config.load()
        server.lifespan = server.config.lifespan_class(server.config)
        starting = asyncio.create_task(server.startup())
        await waiting.wait()
        assert not listeners
        taken.set()
        await starting
        url = f"https://127.0.0.1:{listeners[0].getsockname()[1]}"
        with pytest.raises(Unavailable, match="401"):
            await ask(Host(url, certificate=IDENTITY.certificate), LIST)
        await server.shutdown()

    with (
        patch("grail_host.serving.public_server._create_listener", listen),
        patch("uvicorn.Config.configure_logging"),
    ):
        asyncio.run(main())


def test_a_port_that_is_taken_ends_the_host_with_a_message(world, tmp_path, caplog):
    with socket.create_server(("127.0.0.1", 0)) as other, patch("uvicorn.Config.configure_logging"):
        port = other.getsockname()[1]
        assert process_of(world, tmp_path, settings_of(world, tmp_path, port), []).serve() == 3
    assert f"port {port}" in caplog.text


SLOW = SimpleNamespace(
    handshake=None,
    idle=b"",
    head=b"POST /v1/status HTTP/1.1\r\nHo",
    body=b"POST /v1/status HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/cbor\r\n"
    b"Content-Length: 99\r\n\r\n",
)


@pytest.mark.parametrize("kind", vars(SLOW))
def test_D25_slow_strangers_do_not_shut_out_a_peer(world, tmp_path, kind):
    sent = getattr(SLOW, kind)
    tls = None if sent is None else get_pinned_ssl_context(IDENTITY.certificate)

    async def main():
        async with (
            public_host(world, tmp_path) as host,
            HttpTransport([host.seen_by(BOB)]) as transport,
        ):
            connections = host.server.connections = ConnectionLimiter(max_public=4, max_per_owner=4)
            await transport.ask(0, LIST)
            (kept,) = connections._owners
            strangers = []
            for _ in range(10):
                strangers.append(await asyncio.open_connection("127.0.0.1", host.port, ssl=tls))
                strangers[-1][1].write(sent or b"")
            await ask(host.seen_by(BOB), LIST)  # on a new connection
            assert kept in connections._owners
            assert len(connections) <= 4 + 2
            with contextlib.suppress(ConnectionError):
                assert await asyncio.wait_for(strangers[0][0].read(), 8) == b""
            for _, writer in strangers:
                writer.transport.abort()

    asyncio.run(main())


def test_D25_a_failed_handshake_frees_its_buffer_without_the_garbage_collector(world, tmp_path):
    made, original = weakref.WeakSet(), asyncio.sslproto.SSLProtocol

    class Counted(original):
        def __init__(self, *args, **named):
            super().__init__(*args, **named)
            made.add(self)

    async def main():
        async with public_host(world, tmp_path) as host:
            for sent in (b"", b"GET / HTTP/1.1\r\n\r\n") * 10:
                reader, writer = await asyncio.open_connection("127.0.0.1", host.port)
                writer.write(sent)
                writer.write_eof()
                await reader.read()
                writer.close()
            assert len(made) <= 2  # the last ones may still be closing
            assert len(host.server.connections) <= 2

    gc.disable()
    try:
        with patch("asyncio.sslproto.SSLProtocol", Counted):
            asyncio.run(main())
    finally:
        gc.enable()


def test_a_host_stops_without_waiting_for_idle_callers(world, tmp_path, caplog):
    async def main():
        async with contextlib.AsyncExitStack() as outer, public_host(world, tmp_path) as host:
            transport = await outer.enter_async_context(HttpTransport([host.seen_by()]))
            await transport.ask(0, STATUS)
        assert not host.server.server_state.connections

    asyncio.run(main())
    assert not [record for record in caplog.records if record.levelno >= logging.WARNING]
