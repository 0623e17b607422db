"""A web UI on the local network: its join code, and limits for each IP address (threats V10, V11).

No reverse proxy stands before such a server, so it applies a proxy's limits itself.
"""

from __future__ import annotations

import asyncio
import hmac
from collections.abc import Sequence
from contextlib import ExitStack

from starlette.requests import Request

from grail.errors import Unavailable
from grail.page.public import limits
from grail.runtime.lru import Bounded
from grail.web.api import NotFound, RateLimit
from grail_host.serving.connections import ConnectionLimiter
from grail_host.serving.request_timeout import HeaderTimeoutProtocol

MAX_TRACKED_IPS = 4_096


class Room:
    """Admits the requests of one shared server, which has these origins. Use it from one thread."""

    def __init__(self, origins: Sequence[str], code: str) -> None:
        self.origins = origins
        self.code = code
        self._requests = limits.Slots(limits.IP_REQUESTS)
        self._live_views = limits.Slots(limits.IP_LIVE_VIEWS)
        self._request_rates = Bounded[str, RateLimit](MAX_TRACKED_IPS)
        self._sign_in_rates = Bounded[str, RateLimit](MAX_TRACKED_IPS)

    def admit(self, request: Request, held_slots: ExitStack, *, is_live_view: bool) -> None:
        """Remove the join code from a request's path, and hold a slot of its IP address.

        Raises `NotFound` for a wrong code, and `Unavailable` beyond a limit.
        """
        code, slash, path = request.scope["path"].removeprefix("/").partition("/")
        request.scope["path"] = slash + path
        ip = get_client_ip(request)
        if not self._request_rates.setdefault(ip, RateLimit(*limits.IP_REQUEST_RATE)).try_acquire():
            raise _make_rate_error("requests")
        if not hmac.compare_digest(code.lower().encode(), self.code.encode()):
            raise NotFound(
                "this link is out of date, or its join code is incomplete",
                hint="ask for the new link, or scan the QR code again",
            )
        held_slots.enter_context((self._live_views if is_live_view else self._requests).hold(ip))

    def charge_sign_in(self, ip: str) -> None:
        """Count a request for a wallet. Raises `Unavailable` beyond the limit."""
        if not self._sign_in_rates.setdefault(ip, RateLimit(*limits.IP_SIGN_IN_RATE)).try_acquire():
            raise _make_rate_error("requests to connect a wallet")


def get_client_ip(request: Request) -> str:
    """Return the address of a request's connection. No header can change it."""
    return request.client.host if request.client else "unknown"


def make_limited_protocol() -> type[asyncio.Protocol]:
    """Return an HTTP protocol whose connections share the limits of one server.

    Idle connections reach no ASGI app, but would use up the file descriptors of the author's
    process. Beyond a limit, the address with the most connections loses one.
    """
    limiter = ConnectionLimiter(limits.ROOM_CONNECTIONS, limits.IP_CONNECTIONS)

    class LimitedProtocol(HeaderTimeoutProtocol):
        def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
            super().connection_made(transport)
            limiter.admit(self, self.client[0] if self.client else "unknown")

        def connection_lost(self, exc: Exception | None) -> None:
            limiter.remove(self)
            super().connection_lost(exc)

        @property
        def priority(self) -> tuple[bool, float]:
            return not self._is_idle, self._last_data_at

        def drop(self) -> None:
            self.transport.abort()

    return LimitedProtocol


def _make_rate_error(requests: str) -> Unavailable:
    return Unavailable(
        f"your IP address has reached its limit of {requests}", hint="try again in a few seconds"
    )
