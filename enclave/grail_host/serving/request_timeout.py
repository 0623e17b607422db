"""Closes HTTP connections on which no complete request arrives in time.

uvicorn waits for the first request without a time limit. So a few hundred connections with
incomplete requests could keep all other callers out. If the maximum number of connections is
reached, a new connection replaces the one that has been idle for the longest time.
"""

from __future__ import annotations

import asyncio

from uvicorn.protocols.http.h11_impl import H11Protocol

HEAD_SECONDS = 10.0
"""Seconds between two checks. A connection that is idle at two checks in a row is closed."""

_BUSY = object()
"""Marks a connection that was handling a request at the last check."""


class HeaderTimeoutProtocol(H11Protocol):
    """uvicorn's protocol for HTTP/1.1, with a time limit for the headers of a request."""

    _idle_timer: asyncio.TimerHandle | None = None
    _last_data_at = 0.0

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Begin to check the connection at intervals."""
        super().connection_made(transport)
        self._last_data_at = self.loop.time()
        self._idle_timer = self.loop.call_later(HEAD_SECONDS, self._close_if_still_idle, None)
        if self.limit_concurrency is not None and len(self.connections) >= self.limit_concurrency:
            self._evict_longest_idle()

    def data_received(self, data: bytes) -> None:
        """Remember when data arrived, to find the connection that has been idle the longest."""
        self._last_data_at = self.loop.time()
        super().data_received(data)

    def _evict_longest_idle(self) -> None:
        others = [conn for conn in self.connections if isinstance(conn, HeaderTimeoutProtocol)]
        idle = [conn for conn in others if conn is not self and conn._is_idle]  # noqa: SLF001
        # In a burst, the connections that were just aborted are still listed.
        idle = [conn for conn in idle if not conn.transport.is_closing()]
        if idle:
            min(idle, key=lambda conn: conn._last_data_at).transport.abort()  # noqa: SLF001

    @property
    def _is_idle(self) -> bool:
        """Whether no request is being handled. Incomplete headers leave a connection idle."""
        return self.cycle is None or self.cycle.response_complete

    def connection_lost(self, exc: Exception | None) -> None:
        """Stop the checks."""
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        super().connection_lost(exc)

    def _close_if_still_idle(self, previous_cycle: object) -> None:
        """Close the connection if no request was handled since the last check."""
        if self._is_idle and previous_cycle is self.cycle:
            self.transport.close()
            return
        current_cycle = self.cycle if self._is_idle else _BUSY
        self._idle_timer = self.loop.call_later(
            HEAD_SECONDS, self._close_if_still_idle, current_cycle
        )
