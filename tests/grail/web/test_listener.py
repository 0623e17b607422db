"""A server in the user's process: that process's logging, and the sockets that it leaves."""

import asyncio
import gc
import logging
import socket
import threading

import pytest
import uvicorn
from starlette.responses import PlainTextResponse

from grail.web.listener import LOOPBACK, bind_sockets, start_server


async def app(scope, receive, send):
    if scope["path"] == "/bug":
        raise RuntimeError("a bug of the app")
    await PlainTextResponse("ok")(scope, receive, send)


def serve_requests(*requests):
    sockets = bind_sockets(0)
    stop = start_server(app, sockets, threading.Event(), sockets)
    try:
        for request in requests:
            with socket.create_connection((LOOPBACK, sockets[0].getsockname()[1]), 60) as client:
                client.sendall(f"{request}\r\nHost: localhost\r\n\r\n".encode())
                assert client.recv(100).startswith(b"HTTP/1.1")
    finally:
        stop()


@pytest.fixture
def log_file(tmp_path, caplog, monkeypatch):
    for name in ("uvicorn.error", "uvicorn.access"):  # a host of an earlier test has changed them
        caplog.set_level(logging.INFO, name)
        monkeypatch.setattr(logging.getLogger(name), "propagate", True)
    handler = logging.FileHandler(tmp_path / "run.log", "w")
    logging.getLogger().addHandler(handler)
    yield tmp_path / "run.log"
    logging.getLogger().removeHandler(handler)
    handler.close()


def test_the_programs_log_and_that_of_its_own_uvicorn_go_on(log_file):
    serve_requests()
    logging.getLogger("mine").warning("my line")
    logging.getLogger("uvicorn.access").info("my server's line")
    assert log_file.read_text().endswith("my line\nmy server's line\n")


def test_the_log_gets_errors_but_no_url_and_no_malformed_request(log_file):
    serve_requests("GET /?token=secret HTTP/1.1", "nonsense", "GET /bug HTTP/1.1")
    log = log_file.read_text()
    assert "a bug of the app" in log
    assert "secret" not in log
    assert "Invalid" not in log


@pytest.fixture
def list_open_connections():
    """Return a function that lists the open sockets at a port. No collector closes them first."""

    def list_at(port):
        sockets = [each for each in gc.get_objects() if type(each) is socket.socket]
        return [
            each
            for each in sockets
            if each.fileno() >= 0
            and each.family == socket.AF_INET
            and each.getsockname() == (LOOPBACK, port)
        ]

    gc.disable()
    yield list_at
    gc.enable()


@pytest.mark.parametrize("loop_steps", [1, 2, 3, 4])
def test_a_connection_that_arrives_as_the_server_stops_is_closed(
    loop_steps, list_open_connections, monkeypatch, caplog
):
    """asyncio takes three steps of its loop to accept a connection and tell uvicorn of it."""
    sockets = bind_sockets(0)
    port = sockets[0].getsockname()[1]
    is_connected = threading.Event()
    with socket.socket() as client:

        async def connect_and_end(_server):
            client.connect((LOOPBACK, port))
            is_connected.set()
            for _ in range(loop_steps):
                await asyncio.sleep(0)

        monkeypatch.setattr(uvicorn.Server, "main_loop", connect_and_end)
        stop = start_server(app, sockets, threading.Event(), sockets)
        assert is_connected.wait(60)
        stop()
        assert not list_open_connections(port)
    assert not [record for record in caplog.records if record.levelno >= logging.ERROR]


def test_a_connection_whose_client_reads_nothing_is_closed(list_open_connections):
    sockets = bind_sockets(0)
    port = sockets[0].getsockname()[1]
    stop = start_server(PlainTextResponse(bytes(32_000_000)), sockets, threading.Event(), sockets)
    with socket.create_connection((LOOPBACK, port), 60) as client:
        client.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert client.recv(100).startswith(b"HTTP/1.1")
        stop()
        assert not list_open_connections(port)
