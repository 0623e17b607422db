"""Decides which connections a public host evicts for new ones (threat D25).

A host learns who calls only from a request's token, after the TLS handshake. So it refuses no new
connection, which might be a peer's. It closes another one instead, and never a peer's for a
stranger's.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

MAX_PUBLIC = 256
"""Maximum number of connections of all strangers together, and of each proxy."""

MAX_PER_OWNER = 64
"""Maximum number of connections of one IP address without a token, and of one token."""

MAX_PEERS = 64
"""Maximum number of tokens whose last address is remembered."""


class EvictableConnection(Protocol):
    """A connection, from before its TLS handshake."""

    @property
    def priority(self) -> tuple[bool, float]:
        """Whether the host works on a complete request, and when the caller last sent data."""

    def drop(self) -> None:
        """Close the connection at once."""


class ConnectionLimiter:
    """The open connections by owner: an IP address at first, a token after authentication.

    The connections of a token do not count towards `max_public`. Nor do those from the address at
    which a token was last shown, so strangers elsewhere cannot interrupt that peer's next
    handshake.
    """

    def __init__(self, max_public: int = MAX_PUBLIC, max_per_owner: int = MAX_PER_OWNER) -> None:
        self._max_public = max_public
        self._max_per_owner = max_per_owner
        self._owners: dict[EvictableConnection, str] = {}
        self._by_owner: dict[str, set[EvictableConnection]] = {}
        self._reserved: set[str] = set()
        """The owners with open connections that are tokens or proxies."""
        self._addresses: dict[str, str] = {}
        """For each token, the address at which it was last shown."""

    def __len__(self) -> int:
        return len(self._owners)

    def admit(
        self, connection: EvictableConnection, address: str, *, is_proxy: bool = False
    ) -> None:
        """Add a new connection, and drop others if it passes a limit."""
        self._add_connection(
            connection, address, self._max_public if is_proxy else self._max_per_owner
        )
        if is_proxy:
            self._reserved.add(address)
        exempt_owners = self._reserved.union(self._addresses.values())
        anonymous_groups = [
            group for owner, group in self._by_owner.items() if owner not in exempt_owners
        ]
        if sum(map(len, anonymous_groups)) > self._max_public:
            max_size = max(map(len, anonymous_groups))
            candidates = (
                candidate
                for group in anonymous_groups
                if len(group) == max_size
                for candidate in group
            )
            self._evict_lowest_priority(candidates, connection)

    def assign_to_token(self, connection: EvictableConnection, token: str) -> None:
        """Count a connection for the token with this name from now on."""
        address = self._owners.get(connection)
        if address is None or address in self._reserved:  # a proxy's connection has many callers
            return
        self.remove(connection)
        self._add_connection(connection, token, self._max_per_owner)
        self._reserved.add(token)
        self._addresses.pop(token, None)
        self._addresses[token] = address
        if len(self._addresses) > MAX_PEERS:
            del self._addresses[next(iter(self._addresses))]

    def remove(self, connection: EvictableConnection) -> None:
        """Forget a connection, if it is known."""
        owner = self._owners.pop(connection, None)
        if owner is not None:
            self._by_owner[owner].remove(connection)
            if not self._by_owner[owner]:
                del self._by_owner[owner]
                self._reserved.discard(owner)

    def _add_connection(self, connection: EvictableConnection, owner: str, limit: int) -> None:
        self._owners[connection] = owner
        group = self._by_owner.setdefault(owner, set())
        group.add(connection)
        if len(group) > limit:
            self._evict_lowest_priority(group, connection)

    def _evict_lowest_priority(
        self, candidates: Iterable[EvictableConnection], new_connection: EvictableConnection
    ) -> None:
        victim = min(
            (candidate for candidate in candidates if candidate is not new_connection),
            key=lambda candidate: candidate.priority,
        )
        self.remove(victim)
        victim.drop()
