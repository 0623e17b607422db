"""Finds the active one among an operator's enclaves, so that the devnet can send requests to it.

A node here is not a Bitcoin node, but an operator's machine in one zone (data centre).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from grail.storage.network_file import Operator
from grail_devnet.bootstrap.zones import name_replicas
from grail_devnet.network.enclave_socket import SocketTransport
from grail_devnet.network.state import StateFolder
from grail_host.storage.record_store import open_store


def working(operator: Operator) -> tuple[str, str]:
    """Return the zone and the node's name of the operator's most recently active enclave."""
    nodes = name_replicas(operator.name, operator.zones)
    first_zone = next(iter(nodes))
    if len(nodes) == 1:
        return first_zone, nodes[first_zone]
    store = open_store(
        str(_get_state_folder(operator).get_store_path(operator.name)), durable=False
    )
    try:
        zone = store.read_lease().zone or first_zone
    finally:
        store.close()
    return zone, nodes[zone]


def _get_state_folder(operator: Operator) -> StateFolder:
    return StateFolder(operator.socket.parents[2])


def open_socket_transport(operators: Iterable[Operator]) -> SocketTransport:
    """Return a transport to the operators' active enclaves, in the order of the operators."""
    return SocketTransport(
        [
            operator.socket
            if len(operator.zones) < 2
            else _get_state_folder(operator).get_socket_path(working(operator)[1])
            for operator in operators
        ]
    )


def expanded(name: str, operators: Sequence[Operator]) -> list[str]:
    """Return the nodes of the operator or zone with this name. Any other name gives `[name]`.

    A suffix such as `/host` selects that process on each of the nodes.
    """
    group, slash, process = name.partition("/")
    matches = [
        f"{node}{slash}{process}"
        for operator in operators
        for zone, node in name_replicas(operator.name, operator.zones).items()
        if group in (operator.name, zone)
    ]
    return matches or [name]


def zones_in(operators: Iterable[Operator]) -> list[str]:
    """Return the names of all zones that these operators use."""
    return sorted({zone for operator in operators for zone in operator.zones})
