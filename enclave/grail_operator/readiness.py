"""Asks the members' hosts whether they could serve a signing request now.

Heartbeats show only that enclaves are alive. A user also needs each host, at its URL and with its
card's certificate, and each host's Bitcoin node.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from grail.errors import GrailError
from grail.protocol.requests.frames import STATUS, Frame, Status, vote_frame
from grail.quorum.report import format_transport_error
from grail.quorum.transport import Host, HttpTransport
from grail.types import XOnlyKey
from grail_host.runtime.card_peers import CardPeers
from grail_operator.board import Board
from grail_operator.folder import Folder

SECONDS: Final = 5.0
"""Timeout for one answer of a host."""


@dataclass(frozen=True)
class Probe:
    """A host's answer: the height of its enclave's chain, or why it cannot serve a request."""

    height: int = 0
    trouble: str = ""


@dataclass(frozen=True)
class Readiness:
    """The probes of the members' hosts, by their enclaves' keys.

    The operator's own host is asked on its own machine. `outside` says why its public URL does not
    answer, if no other host has reached it lately either.
    """

    probes: Mapping[XOnlyKey, Probe]
    spare: int
    outside: str = ""

    def lag(self, key: XOnlyKey) -> int:
        """Return how many blocks a member lacks. Up to `spare` hosts may claim any height."""
        heights = sorted((each.height for each in self.probes.values()), reverse=True)
        known = heights[self.spare] if len(heights) > self.spare else 0
        return max(known - self.probes[key].height, 0)

    def trouble(self, key: XOnlyKey) -> str:
        """Return why a member cannot serve a request, or "" if it can."""
        if key not in self.probes:
            return "his host's URL is not known"
        if (trouble := self.probes[key].trouble) or not (lag := self.lag(key)):
            return trouble
        return f"his node is {lag:,} block{'s' * (lag > 1)} behind"


async def probe(host: Host) -> Probe:
    """Ask one host. Never raises.

    A vote on an empty request takes a user's path: the host consults its node, and then its
    enclave refuses. Hosts of every release do that.
    """
    try:
        async with HttpTransport([host], timeout=SECONDS) as transport:
            await transport.ask(0, vote_frame(b""))
            status = Status.from_fields((await transport.ask(0, Frame(STATUS))).unwrap())
    except GrailError as exc:
        return Probe(trouble=format_transport_error(exc))
    if not (status.seats and status.seats[-1].begun):
        return Probe(status.best.height, "his enclave waits for its share of the group key")
    return Probe(status.best.height)


async def readiness_of(folder: Folder, board: Board, enclave: Status) -> Readiness:
    """Ask the hosts of all members at once. Raises `InvalidInput` for a damaged folder."""
    cards = CardPeers(folder.key(), board.charter.policy.network.id, board.peers)
    hosts = {
        host.key: host
        for host in cards.hosts(folder.settings().local_url)
        if host.key is not None and host.key in enclave.keys
    }
    # Many routers do not let a machine reach its own public address. A peer's call shows as much.
    own = [] if folder.report().is_called else [cards.host(each) for each in board.peers()[:1]]
    found = await asyncio.gather(*map(probe, (*hosts.values(), *own)))
    probes = dict(zip(hosts, found, strict=False))
    return Readiness(probes, len(enclave.keys) - enclave.quorum, found[-1].trouble if own else "")
