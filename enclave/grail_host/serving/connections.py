"""Decides which connections a public host closes to make room for new ones (threat D25).

A host learns who calls only from a request's token, after the TLS handshake. So it refuses no new
connection, which might be a peer's. It closes another one instead, and never a peer's for a
stranger's.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

MAX_PUBLIC = 256
"""Maximum number of connections of all strangers together, and of each proxy."""

MAX_OWN = 64
"""Maximum number of connections of one IP address without a token, and of one token."""

MAX_PEERS = 64
"""Maximum number of tokens whose last address is remembered."""


class Connection(Protocol):
    """A connection, from before its TLS handshake."""

    @property
    def worth(self) -> tuple[bool, float]:
        """Whether the host works on a complete request, and when the caller last sent data."""

    def drop(self) -> None:
        """Close the connection at once."""


class Connections:
    """The open connections by owner: an IP address at first, and a token once it was shown.

    The connections of a token do not count towards `public`. Nor do those from the address at which
    a token was last shown, so strangers elsewhere cannot interrupt that peer's next handshake.
    """

    def __init__(self, public: int = MAX_PUBLIC, own: int = MAX_OWN) -> None:
        self._public, self._own = public, own
        self._owners: dict[Connection, str] = {}
        self._owned: dict[str, set[Connection]] = {}
        self._reserved: set[str] = set()
        """The owners with open connections that are tokens or proxies."""
        self._addresses: dict[str, str] = {}
        """For each token, the address at which it was last shown."""

    def __len__(self) -> int:
        return len(self._owners)

    def admit(self, connection: Connection, address: str, *, is_proxy: bool = False) -> None:
        """Add a new connection, and drop others if it passes a limit."""
        self._add(connection, address, self._public if is_proxy else self._own)
        if is_proxy:
            self._reserved.add(address)
        spared = self._reserved.union(self._addresses.values())
        strangers = [owned for owner, owned in self._owned.items() if owner not in spared]
        if sum(map(len, strangers)) > self._public:
            most = max(map(len, strangers))
            largest = (each for owned in strangers if len(owned) == most for each in owned)
            self._drop_one(largest, connection)

    def recognise(self, connection: Connection, token: str) -> None:
        """Count a connection for the token with this name from now on."""
        address = self._owners.get(connection)
        if address is None or address in self._reserved:  # a proxy's connection has many callers
            return
        self.remove(connection)
        self._add(connection, token, self._own)
        self._reserved.add(token)
        self._addresses.pop(token, None)
        self._addresses[token] = address
        if len(self._addresses) > MAX_PEERS:
            del self._addresses[next(iter(self._addresses))]

    def remove(self, connection: Connection) -> None:
        """Forget a connection, if it is known."""
        owner = self._owners.pop(connection, None)
        if owner is not None:
            self._owned[owner].remove(connection)
            if not self._owned[owner]:
                del self._owned[owner]
                self._reserved.discard(owner)

    def _add(self, connection: Connection, owner: str, most: int) -> None:
        self._owners[connection] = owner
        owned = self._owned.setdefault(owner, set())
        owned.add(connection)
        if len(owned) > most:
            self._drop_one(owned, connection)

    def _drop_one(self, among: Iterable[Connection], new: Connection) -> None:
        dropped = min((each for each in among if each is not new), key=lambda each: each.worth)
        self.remove(dropped)
        dropped.drop()
