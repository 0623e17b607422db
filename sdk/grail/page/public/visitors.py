"""The connected visitors of a public web UI, and their browsers' cookies."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from hashlib import sha256

from starlette.types import ASGIApp

from grail.errors import Unavailable
from grail.page.public import limits
from grail.page.public.session import WALLET_NAME
from grail.page.public.store import VisitorStore
from grail.storage.store import WALLETS
from grail.wallet.account import Account, WatchOnlyAccount

WALLET_FILE = f"{WALLETS}/{WALLET_NAME}.json"


@dataclass
class Visitor:
    """A key's files, and the site that serves only them."""

    address: str
    store: VisitorStore
    site: ASGIApp
    last_seen: float = 0.0
    cookie_hashes: list[bytes] = field(default_factory=list)
    ip: str | None = None


class Visitors:
    """Finds visitors by their cookies. Use it from one thread.

    `open_visitor` opens the files and the site of an account. `is_busy` tells whether an address
    has a request in progress.
    """

    def __init__(
        self,
        open_visitor: Callable[[Account], Visitor],
        is_busy: Callable[[str], bool],
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._open_visitor = open_visitor
        self._is_busy = is_busy
        self._clock = clock
        self._by_address: dict[str, Visitor] = {}
        self._by_cookie: dict[bytes, tuple[Visitor, float]] = {}  # with the cookie's expiry

    def connect(self, account: Account, ip: str | None = None) -> str:
        """Return a new cookie for the owner of a key. Raises `Unavailable` if there is no room.

        `ip` is the visitor's IP address, if it has a limit too.
        """
        if account.address not in self._by_address:
            if ip is not None:
                neighbors = [other for other in self._by_address.values() if other.ip == ip]
                self._make_room(neighbors, limits.IP_VISITORS, "visitors from one IP address")
            self._make_room(self._by_address.values(), limits.MAX_VISITORS, "visitors")
            self._by_address[account.address] = self._open_visitor(account)
            self._by_address[account.address].ip = ip
        visitor = self._by_address[account.address]
        if isinstance(account, WatchOnlyAccount):
            account.import_into(visitor.store, WALLET_FILE)
        else:
            account.save_if_missing(visitor.store, WALLET_FILE)
        cookie = secrets.token_urlsafe(32)
        visitor.last_seen = self._clock()
        visitor.cookie_hashes.append(_hash_cookie(cookie))
        self._by_cookie[_hash_cookie(cookie)] = visitor, visitor.last_seen + limits.COOKIE_SECONDS
        if len(visitor.cookie_hashes) > limits.MAX_BROWSERS:
            del self._by_cookie[visitor.cookie_hashes.pop(0)]
        return cookie

    def find(self, cookie: str) -> Visitor | None:
        """Return the visitor who has this cookie, and note that they are active."""
        visitor, expiry = self._by_cookie.get(_hash_cookie(cookie), (None, 0.0))
        if visitor is None or expiry <= self._clock():
            return None
        visitor.last_seen = self._clock()
        return visitor

    def disconnect(self, cookie: str) -> None:
        """Make a cookie worthless."""
        if entry := self._by_cookie.pop(_hash_cookie(cookie), None):
            entry[0].cookie_hashes.remove(_hash_cookie(cookie))

    def close(self) -> None:
        """Disconnect everybody."""
        for visitor in list(self._by_address.values()):
            self._remove(visitor)

    def _make_room(self, visitors: Collection[Visitor], limit: int, name: str) -> None:
        if len(visitors) < limit:
            return
        idle_visitors = [
            visitor
            for visitor in visitors
            if visitor.last_seen + limits.IDLE_SECONDS <= self._clock()
            and not self._is_busy(visitor.address)
        ]
        if not idle_visitors:
            raise Unavailable(
                f"the server has reached its limit of {limit:,} {name}",
                hint="try again in a few minutes",
            )
        self._remove(min(idle_visitors, key=lambda visitor: visitor.last_seen))

    def _remove(self, visitor: Visitor) -> None:
        del self._by_address[visitor.address]
        for cookie_hash in visitor.cookie_hashes:
            del self._by_cookie[cookie_hash]
        visitor.store.delete_if_unused()


def _hash_cookie(cookie: str) -> bytes:
    """A lookup by hash takes no longer for a guess that begins right."""
    return sha256(cookie.encode()).digest()
