"""The zones of operators' enclaves, and the names of the nodes in these zones.

An operator has one enclave, or several enclaves in different zones. Each enclave has its own
machine, with a host and a security module. The devnet emulates such a machine as a *node*. A node
has its operator's name. If the operator has several nodes, the letter of the zone follows:
`operator-01.b` is in zone-b.
"""

from __future__ import annotations

from collections.abc import Sequence
from string import ascii_lowercase

from grail.errors import InvalidInput

ZONES = 4
"""Default number of zones of a devnet."""

MOST = 8
"""Maximum number of enclaves of an operator. The names of their zones have to fit into the roster
text."""


def check(replicas: int, zones: int) -> None:
    """Raise `InvalidInput` unless each enclave of an operator can have its own zone."""
    if not 1 <= zones <= len(ascii_lowercase):
        raise InvalidInput(f"got {zones} zones", hint=f"choose 1 to {len(ascii_lowercase)}")
    if not 1 <= replicas <= min(zones, MOST):
        raise InvalidInput(
            f"cannot place {replicas} enclaves for each operator in {zones} zones",
            hint=f"choose 1 to {MOST} replicas, and at least as many zones as replicas",
        )


def zones_of(number: int, replicas: int, zones: int) -> tuple[str, ...]:
    """Return the zones of an operator. `number` counts the operators from 0.

    At the start, the enclave in the first zone is active, and the others stand by.
    """
    return tuple(
        f"zone-{ascii_lowercase[(number + replica) % zones]}" for replica in range(replicas)
    )


def name_replicas(operator: str, zones: Sequence[str]) -> dict[str, str]:
    """Return the names of an operator's nodes, by zone."""
    if len(zones) < 2:
        return dict.fromkeys(zones or ("",), operator)
    return {zone: f"{operator}.{zone.rpartition('-')[2]}" for zone in zones}


def operator_of(node: str) -> str:
    """Return the name of the operator that a node belongs to."""
    return node.partition(".")[0]
