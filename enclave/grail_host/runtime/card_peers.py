"""The peers of an independent operator's host, and the tokens with which they call each other.

Two hosts derive their tokens from their card keys by Diffie-Hellman, so they exchange no secret.
"""

from __future__ import annotations

import contextlib
import hmac
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import lru_cache

from grail.crypto.schnorr import KeyPair, tagged_hash
from grail.errors import InvalidInput
from grail.quorum.transport import Host
from grail.types import XOnlyKey


@dataclass(frozen=True, slots=True)
class Peer:
    """An operator: its card key, its host's URL and certificate (DER), and its enclave's key."""

    card_key: XOnlyKey
    url: str
    certificate: bytes = field(repr=False)
    key: XOnlyKey | None = None


class CardPeers:
    """The current peers of the host with the card key `own`.

    `current` returns the operators that may call the host as peers, and this operator too. It is
    called for each request with a token, so it must answer from memory.
    """

    def __init__(self, own: KeyPair, network: bytes, current: Callable[[], Iterable[Peer]]) -> None:
        self._own = own.public
        self._network = network
        self._current = current
        self._shared = lru_cache(maxsize=256)(own.shared)

    def host(self, peer: Peer) -> Host:
        """The peer's host, with the token for calling it. Raises `InvalidInput`."""
        return Host(peer.url, self._token(self._own, peer.card_key), peer.key, peer.certificate)

    def hosts(self, local_url: str = "") -> list[Host]:
        """The hosts of all peers, without those whose card cannot be used.

        This operator's own host gets `local_url`, since many routers and load balancers do not let
        a machine reach itself at its public address.
        """
        found = []
        for peer in self._current():
            is_own = local_url and peer.card_key == self._own
            with contextlib.suppress(InvalidInput):
                found.append(self._own_host(peer, local_url) if is_own else self.host(peer))
        return found

    def caller(self, token: bytes) -> str:
        """The name of the peer who calls with this token, or "" if it is no current peer's.

        Quotas go by this name. It is the enclave's key, since a member can change its card key.
        """
        for peer in self._current():
            with contextlib.suppress(InvalidInput):
                if hmac.compare_digest(token, self._token(peer.card_key, self._own).encode()):
                    return f"peer {peer.card_key if peer.key is None else peer.key}"
        return ""

    def _own_host(self, own: Peer, url: str) -> Host:
        certificate = own.certificate if url.startswith("https:") else b""
        return Host(url, self._token(self._own, self._own), own.key, certificate)

    def _token(self, caller: XOnlyKey, called: XOnlyKey) -> str:
        """The token for one direction, so a host cannot send back a token that it has received."""
        shared = self._shared(called if caller == self._own else caller)
        return tagged_hash("grail/peer/token/1", shared + caller + called + self._network).hex()
