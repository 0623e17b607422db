"""Runs a web server on this machine's loopback addresses, in a separate thread."""

from __future__ import annotations

import asyncio
import errno
import socket
import sys
import threading
from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

import uvicorn
from starlette.types import ASGIApp

from grail.errors import InvalidInput, Unavailable
from grail.user_input.short_repr import format_input
from grail.web.server_config import EmbeddedConfig

LOOPBACK = "127.0.0.1"

TRIES = 20
"""Maximum number of ports to try, because a port that is free on 127.0.0.1 can be taken on ::1."""

STOP_SECONDS = 5.0

GRACE_SECONDS = 1
"""The time that running requests get when the server stops."""


class Closeable(Protocol):
    """A socket, or an object that owns some."""

    def close(self) -> None:
        """Close it."""


class _ClosingServer(uvicorn.Server):
    """A server that leaves no connection open. uvicorn relies on the end of the process."""

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Stop accepting, give the requests their grace period, and drop what is still open."""
        loop = asyncio.get_running_loop()
        for listener in sockets or ():
            loop.remove_reader(listener)

        # uvicorn closes only the connections that it knows. asyncio reports an accepted one two
        # steps of the loop later: the first creates its transport, the second calls its protocol.
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        await super().shutdown(sockets)

        # uvicorn has cancelled the slow requests, which may still send their last response.
        if self.server_state.tasks:
            await asyncio.wait(self.server_state.tasks, timeout=GRACE_SECONDS)
        for server in self.servers:
            server.abort_clients()  # such as a client that reads no more of its response
        await asyncio.sleep(0)  # a transport closes its socket in the next step


def start_server(
    app: ASGIApp,
    listeners: list[socket.socket],
    stop_event: threading.Event,
    closeables: Sequence[Closeable],
    *,
    protocol: type[asyncio.Protocol] | None = None,
) -> Callable[[], None]:
    """Serve an app. The returned function sets `stop_event`, stops it, and closes `closeables`."""
    config = EmbeddedConfig(
        app,
        loop="asyncio",
        http=protocol or "h11",
        ws="none",
        lifespan="off",
        server_header=False,
        proxy_headers=False,
        timeout_graceful_shutdown=GRACE_SECONDS,
    )
    server = _ClosingServer(config)
    thread = threading.Thread(
        target=_run_server, args=(server, listeners), name="grail page", daemon=True
    )
    thread.start()
    return partial(_stop_server, server, thread, stop_event, closeables)


def bind_sockets(port: int) -> list[socket.socket]:
    """Listen at the same port of 127.0.0.1 and of ::1.

    Clients try ::1 first for localhost, and on macOS and Windows they stall if it does not answer.
    Another program that listened there would get the URL's secret.

    Raises `Unavailable` if the port is taken, and `InvalidInput` if it is invalid.
    """
    check_port_number(port)
    for _ in range(TRIES):
        sockets = []
        try:
            sockets.append(open_listener(socket.AF_INET, LOOPBACK, port))
            sockets += _reserve_ipv6_port(sockets[0].getsockname()[1])
        except OSError as exc:
            for sock in sockets:
                sock.close()
            if port:
                raise Unavailable(
                    f"port {port} of this machine is taken",
                    hint="omit the port to get a free one",
                ) from exc
            continue
        return sockets
    raise Unavailable("this machine has no free port")


def check_port_number(port: object) -> None:
    """Raise `InvalidInput` unless this is a port, or 0 for any free one."""
    if isinstance(port, bool) or not isinstance(port, int) or not 0 <= port <= 65_535:
        raise InvalidInput(
            f"port: got {format_input(port)}, expected 1 to 65535",
            hint="omit the port to get a free one",
        )


def _reserve_ipv6_port(port: int) -> list[socket.socket]:
    """Listen at the port of ::1. Returns [] if there is no IPv6."""
    if not socket.has_ipv6:
        return []
    try:
        return [open_listener(socket.AF_INET6, "::1", port)]
    except OSError as exc:
        if exc.errno in (errno.EADDRINUSE, errno.EACCES):  # Windows uses both for a taken port
            raise
        return []  # `has_ipv6` describes Python's build; the kernel may still lack IPv6


def open_listener(family: socket.AddressFamily, address: str, port: int) -> socket.socket:
    """Return a listening socket. Raises `OSError`."""
    # asyncio sets TCP_NODELAY only if the protocol is named. Without it, each answer waits 40 ms.
    listener = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        if sys.platform == "win32":  # there, SO_REUSEADDR would share the port with other programs
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_EXCLUSIVEADDRUSE, 1)
        else:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((address, port))
        listener.listen()  # a request then waits until the server's thread has started
    except OSError:
        listener.close()
        raise
    return listener


def _run_server(server: uvicorn.Server, listeners: list[socket.socket]) -> None:
    # The default loop of Windows prints a traceback when a browser resets a connection.
    with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
        runner.run(server.serve(listeners))


def _stop_server(
    server: uvicorn.Server,
    thread: threading.Thread,
    stop_event: threading.Event,
    sockets: Sequence[Closeable],
) -> None:
    """End the updates of open views, and stop the server."""
    stop_event.set()
    server.should_exit = True
    thread.join(STOP_SECONDS)
    for sock in sockets:
        sock.close()
