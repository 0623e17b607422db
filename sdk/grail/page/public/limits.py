"""The limits of a public web UI. docs/how-to/public-web-ui.md lists them for authors."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from grail.errors import Unavailable

MAX_VISITORS = 500
"""Maximum number of keys that are connected at the same time."""

IDLE_SECONDS = 600
"""Time without a request after which a visitor makes room for a new one, if the server is full."""

MAX_BROWSERS = 5
"""Maximum number of browsers of one visitor. A further one disconnects the oldest."""

COOKIE_SECONDS = 86_400
"""How long a browser stays connected."""

CHALLENGE_SECONDS = 900
"""How long a visitor has for the signature that connects their wallet."""

SIGN_IN_RATE = 5, 100
"""Requests per second to connect a wallet, of all visitors together, and a burst's size."""

SEARCH_RATE = 1, 120
"""Searches for Max per second, of all visitors together, and a burst's size."""

VISITOR_SEARCH_RATE = 0.25, 15
"""The same for each visitor."""

MAX_FAUCET_PAYMENTS = 1_000
"""Maximum number of visitors whom the faucet pays while one server runs."""

WAIT_SECONDS = 600
"""How long a play wallet's call, or the faucet, waits for turns and blocks in all."""

PLAY_PROOFS = 4
"""Maximum number of play wallets' calls that are proved at the same time. Further ones wait."""

ANONYMOUS = ""
"""Stands for all browsers without a connected wallet."""


class ConcurrencyQuota(NamedTuple):
    """How many things of one kind may be in progress at the same time."""

    name: str
    total: int
    per_visitor: int
    anonymous: int = 0


PROOFS = ConcurrencyQuota("calls in progress", total=4, per_visitor=1)
PLAY_CALLS = ConcurrencyQuota("play wallets' calls in progress", total=120, per_visitor=3)
REQUESTS = ConcurrencyQuota("requests in progress", total=300, per_visitor=50, anonymous=150)
LIVE_VIEWS = ConcurrencyQuota("live views", total=300, per_visitor=8, anonymous=100)

# A shared server also limits each IP address. Thirty visitors fit behind one, but it cannot take
# all seats, streams, requests in progress or connections, nor all of those without a wallet.

IP_REQUESTS = ConcurrencyQuota(
    "requests in progress from one IP address", REQUESTS.total, per_visitor=110
)
IP_LIVE_VIEWS = ConcurrencyQuota("live views from one IP address", LIVE_VIEWS.total, per_visitor=70)

IP_VISITORS = 60
"""Maximum number of connected wallets that came from one IP address."""

IP_REQUEST_RATE = 200, 1_000
"""Requests per second from one IP address, and a burst's size."""

IP_SIGN_IN_RATE = 1, 70
"""The same for requests to connect a wallet."""

IP_CONNECTIONS = 250
"""Maximum number of TCP connections from one IP address. A browser opens up to six."""

ROOM_CONNECTIONS = 500
"""The same for all addresses together. On Windows, an event loop can have 512 sockets."""


class Slots:
    """Enforces a `ConcurrencyQuota` without waiting. Use it from one thread."""

    def __init__(self, quota: ConcurrencyQuota) -> None:
        self._quota = quota
        self._used = Counter[str]()

    def is_used_by(self, visitor: str) -> bool:
        """Whether this visitor holds a slot."""
        return visitor in self._used

    @contextmanager
    def hold(self, visitor: str) -> Iterator[None]:
        """Hold a slot during a `with` block. Raises `Unavailable` if none is free."""
        quota = self._quota
        own_limit = quota.anonymous if visitor == ANONYMOUS else quota.per_visitor
        if visitor != ANONYMOUS and self._used[visitor] >= own_limit:
            raise Unavailable(
                f"you have reached your limit of {quota.name}, which is {own_limit}",
                hint="wait until one has ended, or close another tab. Then try again",
            )
        if self._used[visitor] >= own_limit or self._used.total() >= quota.total:
            raise Unavailable(
                f"the server has reached its limit of {quota.name}",
                hint="this request had no effect: try again in a few seconds",
            )
        self._used[visitor] += 1
        try:
            yield
        finally:
            self._used -= Counter([visitor])
