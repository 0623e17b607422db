"""The live state of operators and their replicas, and which failures the quorum survives."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol


class ReplicaState(StrEnum):
    """What a replica does now. A paused replica is `down`."""

    ACTIVE = "active"
    STANDBY = "standby"
    DOWN = "down"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class Replica:
    """An operator's enclave and host in one zone.

    `machine` is its name for `net.network.kill`, or empty if it runs on another computer.
    """

    zone: str
    state: ReplicaState
    machine: str = ""


class ReplicaSource(Protocol):
    """A network on this computer, which can see its machines."""

    def replicas(self) -> Mapping[str, tuple[Replica, ...]]:
        """Return each operator's replicas, by the operator's name."""


@dataclass(frozen=True)
class OperatorCluster:
    """An operator with its replicas. Together they have one key and one vote.

    `is_cut_off` means that it hears too few other operators to vote. `lacks_share` means that
    it has no share of the group key for the present roster yet, as just after a restart.
    `is_halted` means that it has found an invalid transaction that a quorum signed.
    """

    name: str
    replicas: tuple[Replica, ...]
    answers: bool
    is_cut_off: bool = False
    is_expelled: bool = False
    lacks_share: bool = False
    is_halted: bool = False

    @property
    def can_sign(self) -> bool:
        """Whether the operator counts towards the quorum now."""
        obstacles = self.is_cut_off, self.is_expelled, self.lacks_share, self.is_halted
        return self.answers and not any(obstacles)

    @property
    def is_failing_over(self) -> bool:
        """Whether no replica is active, and a standby is left to take over."""
        states = {replica.state for replica in self.replicas}
        return ReplicaState.STANDBY in states and ReplicaState.ACTIVE not in states

    @property
    def status(self) -> str:
        """One of: can sign, expelled, halted, cut off, no key share, failing over, no answer."""
        if self.is_expelled:
            return "expelled"
        if self.is_halted:
            return "halted"
        if self.answers and self.is_cut_off:
            return "cut off"
        if self.answers:
            return "no key share" if self.lacks_share else "can sign"
        return "failing over" if self.is_failing_over else "no answer"

    @property
    def remaining_zones(self) -> frozenset[str]:
        """The zones of the replicas that are not known to be down."""
        return frozenset(
            replica.zone for replica in self.replicas if replica.state is not ReplicaState.DOWN
        )


def infer_replicas(zones: Sequence[str], *, answers: bool) -> tuple[Replica, ...]:
    """Return the replicas of an operator on another computer.

    Its replicas share one address, so an answer does not show which of several is active. Silence
    proves nothing either, because the connection may have failed.
    """
    state = ReplicaState.ACTIVE if answers and len(zones) <= 1 else ReplicaState.UNKNOWN
    return tuple(Replica(zone, state) for zone in zones or ("",))


def list_zones(clusters: Sequence[OperatorCluster]) -> list[str]:
    """Return the zones of all replicas, sorted. An unknown zone is an empty string."""
    return sorted({replica.zone for cluster in clusters for replica in cluster.replicas})


def find_critical_zones(clusters: Sequence[OperatorCluster], quorum: int) -> list[str]:
    """Return each zone whose loss would leave less than a quorum, even after all failovers."""
    candidates = [
        cluster.remaining_zones
        for cluster in clusters
        if cluster.can_sign or (cluster.is_failing_over and not cluster.is_expelled)
    ]
    live_zones = {zone for zones in candidates for zone in zones if zone}
    critical_zones = []
    for zone in sorted(live_zones):
        survivors = sum(bool(zones - {zone}) for zones in candidates)
        if survivors < quorum:
            critical_zones.append(zone)
    return critical_zones
