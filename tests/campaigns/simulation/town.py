"""Attested enclaves that hold one roster: where the roster's part of a schedule begins.

They link, vouch for the first roster and hear each other, all by frames, once in a process. What each of them knows then is copied into the instances with which a schedule begins.
"""

from __future__ import annotations

import copy
from dataclasses import replace

from scenarios.peers_world import Towns, attesting

from grail.protocol.requests.configuration import Configuration
from grail_enclave.group.attested_peers import AttestedPeers
from simulation.crew import crew, per_crew
from simulation.market import market
from simulation.quiet import links, papers_of

FRESH = 28
"""Seconds for which a sign of life is good: what is said comes round to all, and back, in twenty."""


@per_crew
def configuration() -> Configuration:
    """The market's, with attestation asked for."""
    return replace(market().world.configuration, attesting=attesting(fresh_seconds=FRESH))


@per_crew
def town() -> Towns:
    """All of them, at the second 0 of their clocks."""
    with links("town"):
        made = Towns(configuration(), [])
        for machine, key in enumerate(crew().keys):
            made.add(key, own=papers_of(configuration(), machine))  # type: ignore[arg-type]
        made.link_all()
        made.agree()
        market().world.feed(*(station.enclave for station in made.stations))
        made.ticks(4)
    return made


def settled(peers: AttestedPeers, operator: int, began: float) -> None:
    """Let an enclave know what its like in the town does; `began` is what its own clock shows."""
    like = town().stations[operator].enclave._peers
    assert like is not None
    pulse = _apart(like._liveness)
    pulse.clock = peers._liveness.clock
    for known in (pulse._sent, pulse._alive):
        for name in known:
            known[name] += began  # type: ignore[index]
    peers._texts, peers._liveness = _apart(like._texts), pulse


def _apart[T](thing: T) -> T:
    """A copy that shares nothing that changes."""
    made = copy.copy(thing)
    for name, value in vars(made).items():
        if isinstance(value, dict | list | set):
            setattr(made, name, copy.copy(value))
    return made
