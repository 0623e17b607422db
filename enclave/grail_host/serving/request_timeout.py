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


class Deadline(H11Protocol):
    """uvicorn's protocol for HTTP/1.1, with a time limit for the headers of a request."""

    _look: asyncio.TimerHandle | None = None
    _heard = 0.0

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Begin to check the connection at intervals."""
        super().connection_made(transport)
        self._heard = self.loop.time()
        self._look = self.loop.call_later(HEAD_SECONDS, self._looked, None)
        if self.limit_concurrency is not None and len(self.connections) >= self.limit_concurrency:
            self._make_room()

    def data_received(self, data: bytes) -> None:
        """Remember when data arrived, to find the connection that has been idle the longest."""
        self._heard = self.loop.time()
        super().data_received(data)

    def _make_room(self) -> None:
        others = [each for each in self.connections if isinstance(each, Deadline)]
        idle = [each for each in others if each is not self and each._is_idle]  # noqa: SLF001
        # In a burst, the connections that were just aborted are still listed.
        idle = [each for each in idle if not each.transport.is_closing()]
        if idle:
            min(idle, key=lambda each: each._heard).transport.abort()  # noqa: SLF001

    @property
    def _is_idle(self) -> bool:
        """Whether no request is being handled. Incomplete headers leave a connection idle."""
        return self.cycle is None or self.cycle.response_complete

    def connection_lost(self, exc: Exception | None) -> None:
        """Stop the checks."""
        if self._look is not None:
            self._look.cancel()
        super().connection_lost(exc)

    def _looked(self, before: object) -> None:
        """Close the connection if no request was handled since the last check."""
        if self._is_idle and before is self.cycle:
            self.transport.close()
            return
        now = self.cycle if self._is_idle else _BUSY
        self._look = self.loop.call_later(HEAD_SECONDS, self._looked, now)
