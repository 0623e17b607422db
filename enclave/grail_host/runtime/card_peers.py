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
class CardPeer:
    """An operator: its card key, its host's URL and certificate (DER), and its enclave's key."""

    card_key: XOnlyKey
    url: str
    certificate: bytes = field(repr=False)
    key: XOnlyKey | None = None


class CardPeers:
    """The current peers of the host with the card key `own_key`.

    `list_peers` returns the operators that may call the host as peers, and this operator too. It is
    called for each request with a token, so it must answer from memory.
    """

    def __init__(
        self, own_key: KeyPair, network: bytes, list_peers: Callable[[], Iterable[CardPeer]]
    ) -> None:
        self._own_key = own_key.public
        self._network = network
        self._list_peers = list_peers
        self._derive_shared_secret = lru_cache(maxsize=256)(own_key.shared)

    def build_host(self, peer: CardPeer) -> Host:
        """The peer's host, with the token for calling it. Raises `InvalidInput`."""
        return Host(
            peer.url, self._derive_token(self._own_key, peer.card_key), peer.key, peer.certificate
        )

    def list_hosts(self, local_url: str = "") -> list[Host]:
        """The hosts of all peers, without those whose card cannot be used.

        This operator's own host gets `local_url`, since many routers and load balancers do not let
        a machine reach itself at its public address.
        """
        hosts = []
        for peer in self._list_peers():
            is_own = local_url and peer.card_key == self._own_key
            with contextlib.suppress(InvalidInput):
                hosts.append(
                    self._build_own_host(peer, local_url) if is_own else self.build_host(peer)
                )
        return hosts

    def identify_caller(self, token: bytes) -> str:
        """The name of the peer who calls with this token, or "" if it is no current peer's.

        Quotas go by this name. It is the enclave's key, since a member can change its card key.
        """
        for peer in self._list_peers():
            with contextlib.suppress(InvalidInput):
                if hmac.compare_digest(
                    token, self._derive_token(peer.card_key, self._own_key).encode()
                ):
                    return f"peer {peer.card_key if peer.key is None else peer.key}"
        return ""

    def _build_own_host(self, peer: CardPeer, url: str) -> Host:
        certificate = peer.certificate if url.startswith("https:") else b""
        return Host(url, self._derive_token(self._own_key, self._own_key), peer.key, certificate)

    def _derive_token(self, caller: XOnlyKey, callee: XOnlyKey) -> str:
        """The token for one direction, so a host cannot send back a token that it has received."""
        secret = self._derive_shared_secret(callee if caller == self._own_key else caller)
        return tagged_hash("grail/peer/token/1", secret + caller + callee + self._network).hex()
