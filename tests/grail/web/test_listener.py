"""A server in the user's process, and that process's logging."""

import logging
import socket
import threading

import pytest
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
