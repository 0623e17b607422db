"""The host's HTTP server: uvicorn's, but it sleeps while it has nothing to do.

uvicorn wakes up ten times a second to see whether a signal has told it to stop. For sixteen idle
hosts on one machine, that is a quarter of their CPU time.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from types import FrameType

import uvicorn
from starlette.types import ASGIApp

from grail_host.serving.request_timeout import HeaderTimeoutProtocol

TICK_SECONDS = 1.0
"""Seconds between two updates of the header `Date`."""

MAX_CONNECTIONS = 256
"""Maximum number of open connections. Requests on further connections get status 503. A public host
has other limits (`grail_host.serving.connections`)."""

IDLE_SECONDS = 30
"""Seconds for which a connection may stay open between two requests."""


def build_server_config(app: ASGIApp, address: str, port: int) -> uvicorn.Config:
    """The settings of uvicorn for a host."""
    return uvicorn.Config(
        app,
        host=address,
        port=port,
        loop="asyncio",
        http=HeaderTimeoutProtocol,
        ws="none",
        log_config=None,  # uvicorn's own format has no times
        log_level="warning",
        access_log=False,
        server_header=False,
        proxy_headers=False,
        limit_concurrency=MAX_CONNECTIONS,
        timeout_keep_alive=IDLE_SECONDS,
        timeout_graceful_shutdown=2,
    )


class HostServer(uvicorn.Server):
    """A server that is woken by the signal to stop."""

    _wake: Callable[[], object] | None = None

    async def main_loop(self) -> None:
        """Return once the server is told to stop."""
        loop = asyncio.get_running_loop()
        stopped = asyncio.Event()
        self._wake = lambda: loop.call_soon_threadsafe(stopped.set)
        try:
            while not await self.on_tick(0):
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(TICK_SECONDS):
                        await stopped.wait()
        finally:
            self._wake = None

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        """Handle SIGTERM and SIGINT."""
        super().handle_exit(sig, frame)
        if self._wake is not None:
            self._wake()
