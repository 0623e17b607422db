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
from grail_operator.folder import OperatorFolder

PROBE_TIMEOUT: Final = 5.0
"""Timeout for one answer of a host."""


@dataclass(frozen=True)
class Probe:
    """A host's answer: the height of its enclave's chain, or why it cannot serve a request."""

    height: int = 0
    error: str = ""


@dataclass(frozen=True)
class Readiness:
    """The probes of the members' hosts, by their enclaves' keys.

    The operator's own host is asked on its own machine. `public_url_error` says why its public URL
    does not answer, if no other host has reached it lately either.
    """

    probes: Mapping[XOnlyKey, Probe]
    spare: int
    public_url_error: str = ""

    def count_blocks_behind(self, key: XOnlyKey) -> int:
        """Return how many blocks a member lacks. Up to `spare` hosts may claim any height."""
        heights = sorted((result.height for result in self.probes.values()), reverse=True)
        trusted_height = heights[self.spare] if len(heights) > self.spare else 0
        return max(trusted_height - self.probes[key].height, 0)

    def describe_problem(self, key: XOnlyKey) -> str:
        """Return why a member cannot serve a request, or "" if it can."""
        if key not in self.probes:
            return "the host's URL is not known"
        if (error := self.probes[key].error) or not (lag := self.count_blocks_behind(key)):
            return error
        return f"his node is {lag:,} block{'s' * (lag > 1)} behind"


async def probe_host(host: Host) -> Probe:
    """Ask one host. Never raises.

    A vote on an empty request takes a user's path: the host consults its node, and then its
    enclave refuses. Hosts of every release do that.
    """
    try:
        async with HttpTransport([host], timeout=PROBE_TIMEOUT) as transport:
            await transport.ask(0, vote_frame(b""))
            status = Status.from_fields((await transport.ask(0, Frame(STATUS))).unwrap())
    except GrailError as exc:
        return Probe(error=format_transport_error(exc))
    if not (status.seats and status.seats[-1].begun):
        return Probe(status.best.height, "the enclave is waiting for its share of the group key")
    return Probe(status.best.height)


async def probe_members(folder: OperatorFolder, board: Board, enclave: Status) -> Readiness:
    """Ask the hosts of all members at once. Raises `InvalidInput` for a damaged folder."""
    cards = CardPeers(folder.read_card_key(), board.charter.policy.network.id, board.list_peers)
    hosts = {
        host.key: host
        for host in cards.list_hosts(folder.read_host_settings().local_url)
        if host.key is not None and host.key in enclave.keys
    }
    # Many routers do not let a machine reach its own public address. A peer's call shows as much.
    own_hosts = (
        []
        if folder.read_report().is_called
        else [cards.build_host(peer) for peer in board.list_peers()[:1]]
    )
    results = await asyncio.gather(*map(probe_host, (*hosts.values(), *own_hosts)))
    probes = dict(zip(hosts, results, strict=False))
    return Readiness(
        probes, len(enclave.keys) - enclave.quorum, results[-1].error if own_hosts else ""
    )
