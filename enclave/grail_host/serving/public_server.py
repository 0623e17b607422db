"""The HTTP server of a host that accepts anonymous callers.

It accepts connections itself. uvicorn learns of a connection only after the TLS handshake, so it
could not limit the connections that never finish one.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import resource
import socket
import ssl
from functools import partial

import uvicorn

from grail_host.serving.access_checks import STATE_ON_AUTHENTICATED
from grail_host.serving.addresses import Proxies, address_to_quota_key
from grail_host.serving.connections import ConnectionLimiter
from grail_host.serving.request_timeout import HEAD_SECONDS, HeaderTimeoutProtocol
from grail_host.serving.server import HostServer

OPEN_FILES = 8_192
"""The limit on open files that the host asks for: enough for the connections of all its callers."""

RETRY_SECONDS = 0.1
"""Seconds until the next attempt, if no connection could be accepted."""

log = logging.getLogger("grail_host")


class PublicServer(HostServer):
    """A server with limits on each caller's connections. Without `tls`, it speaks plain HTTP."""

    def __init__(
        self, config: uvicorn.Config, tls: ssl.SSLContext | None, proxies: Proxies
    ) -> None:
        config.limit_concurrency = None  # it would count peers and strangers together
        super().__init__(config)
        self.connections = ConnectionLimiter()
        self._tls = tls
        self._proxies = proxies
        self._tasks: set[asyncio.Task[None]] = set()

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Start the application, and only then listen. So a standby machine fails health checks."""
        await super().startup(sockets=[])
        if not self.started:
            return
        _raise_open_file_limit()
        try:
            listeners = sockets or [_create_listener(self.config.host, self.config.port)]
        except OSError as exc:
            location = f"port {self.config.port} of {self.config.host}"
            log.error("the host cannot listen at %s: %s", location, exc.strerror)  # noqa: TRY400
            await self.lifespan.shutdown()
            self.started = False
            self.should_exit = True
            return
        self._tasks |= {
            asyncio.create_task(self._accept_connections(listener)) for listener in listeners
        }

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Stop listening, end the handshakes, and let uvicorn finish the requests."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await super().shutdown(sockets)

    async def _accept_connections(self, listener: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        listener.setblocking(False)
        with listener:
            while True:
                try:
                    client_socket, (address, *_) = await loop.sock_accept(listener)
                except ConnectionError:
                    continue
                except OSError as exc:
                    log.warning("the host cannot accept a connection: %s", exc)
                    await asyncio.sleep(RETRY_SECONDS)
                    continue
                connection = _CountedConnection(self, client_socket)
                is_proxy = address in self._proxies
                self.connections.admit(connection, address_to_quota_key(address), is_proxy=is_proxy)
                task = asyncio.create_task(connection.open(self._tls))
                self._tasks.add(task)
                task.add_done_callback(self._tasks.discard)
                await asyncio.sleep(0)  # `sock_accept` does not yield while connections wait


class _CountedConnection(HeaderTimeoutProtocol):
    """An HTTP connection that is counted from before its TLS handshake."""

    def __init__(self, server: PublicServer, client_socket: socket.socket) -> None:
        on_authenticated = partial(server.connections.assign_to_token, self)
        state = {**server.lifespan.state, STATE_ON_AUTHENTICATED: on_authenticated}
        super().__init__(server.config, server.server_state, state)
        self._limiter = server.connections
        self._socket = client_socket
        self._last_data_at = self.loop.time()

    async def open(self, tls: ssl.SSLContext | None) -> None:
        """Do the handshake, and then serve requests."""
        seconds = None if tls is None else HEAD_SECONDS
        try:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await self.loop.connect_accepted_socket(
                lambda: self,
                self._socket,
                ssl=tls,
                ssl_handshake_timeout=seconds,
                ssl_shutdown_timeout=seconds,
            )
        except OSError as exc:  # a health check, a port scan, or a caller without TLS
            # The traceback is in a reference cycle with asyncio's buffer of 256 kB. A flood of
            # failed handshakes would take hundreds of megabytes between two garbage collections.
            exc.__traceback__ = None
        finally:
            if self.transport is None:
                self._limiter.remove(self)

    @property
    def priority(self) -> tuple[bool, float]:
        return self._is_served, self._last_data_at

    @property
    def _is_served(self) -> bool:
        return not self._is_idle and not self.cycle.more_body

    def drop(self) -> None:
        if self.transport is not None:
            self.transport.abort()
        with contextlib.suppress(OSError):  # this also ends a handshake
            self._socket.shutdown(socket.SHUT_RDWR)

    def connection_lost(self, exc: Exception | None) -> None:
        self._limiter.remove(self)
        super().connection_lost(exc)
        if exc is not None:
            self.transport.close()  # frees the buffer of TLS, as uvicorn does after no error

    def shutdown(self) -> None:
        """Wait only for answers. An idle caller would not acknowledge the end of TLS in time."""
        if self._is_served or (
            not self.transport.is_closing() and self.transport.get_write_buffer_size()
        ):
            super().shutdown()
        else:
            self.drop()


def _create_listener(address: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    is_dual = address == "::" and socket.has_dualstack_ipv6()
    return socket.create_server(
        (address, port), family=family, backlog=socket.SOMAXCONN, dualstack_ipv6=is_dual
    )


def _raise_open_file_limit() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    limit = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
    if soft != resource.RLIM_INFINITY and soft < limit:
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
