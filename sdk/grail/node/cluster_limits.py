"""Decides whether a transaction fits into its mempool cluster, and leaves room for a fee bump.

A cluster is a group of unconfirmed transactions that spends connect: ancestors, descendants and
their relatives. Bitcoin Core 31 limits its count and size. Core 30 has the same size limit for a
transaction's ancestors and for its descendants, so what fits into a cluster satisfies both.

A full cluster takes no child, so only a replacement could raise its fee. Therefore the transaction
that takes the *last place* must pay as much as all others together. Wallets and hosts share this
rule, on every network (protocol.md section 12).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from grail.errors import InvalidInput

MAX_CLUSTER_COUNT: Final = 64
MAX_CLUSTER_VSIZE: Final = 101_000
"""The default limits of Bitcoin Core 31, and so those of the miners' nodes."""

DEFAULT_UNCONFIRMED: Final = 24
"""The default of `Configuration.max_unconfirmed`: the most ancestors that Core 30 relays."""

MAX_UNCONFIRMED: Final = MAX_CLUSTER_COUNT - 1
"""The highest `max_unconfirmed` of a new network. One place is for the fee bump."""

BUMP_MARGIN: Final = 500
"""The vB by which a fee bump may exceed the transaction before it: its fee may need more inputs."""

CLUSTER_FULL: Final = "ClusterFull"
"""The rule that a host names when it rejects a transaction for its cluster."""


@dataclass(frozen=True, slots=True)
class ClusterSize:
    """The number of transactions in a cluster, and the sum of their sizes in vB."""

    count: int
    vsize: int


def check_max_unconfirmed(max_unconfirmed: int) -> None:
    """Raise `InvalidInput` unless a new network can have this limit."""
    if not 1 <= max_unconfirmed <= MAX_UNCONFIRMED:
        raise InvalidInput(
            f"max_unconfirmed: got {max_unconfirmed}, expected 1 to {MAX_UNCONFIRMED}",
            hint=f"choose a number in that range: nodes relay {MAX_CLUSTER_COUNT} connected "
            "unconfirmed transactions, and the last one is for a fee bump",
        )


def uses_clusters(max_unconfirmed: int) -> bool:
    """Whether a network allows chains that only nodes with clusters relay: Core 31 or newer."""
    return max_unconfirmed > DEFAULT_UNCONFIRMED


def has_room(cluster: ClusterSize, vsize: int) -> bool:
    """Whether nodes accept another transaction of `vsize` vB in a cluster."""
    return cluster.count < MAX_CLUSTER_COUNT and cluster.vsize + vsize <= MAX_CLUSTER_VSIZE


def is_last_place(cluster: ClusterSize, vsize: int) -> bool:
    """Whether a new transaction of `vsize` vB would leave no room for a fee bump.

    A user without an output in the cluster can bump the fee only by a call of the app. So the room
    must hold another transaction of this size, and not just a small child.
    """
    grown_cluster = ClusterSize(cluster.count + 1, cluster.vsize + vsize)
    return not has_room(grown_cluster, vsize + BUMP_MARGIN)
