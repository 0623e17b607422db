"""Ends a `Devnet` object. These functions also run when the object is garbage collected."""

from __future__ import annotations

from grail.calls.sync_calls import Portal
from grail.node.node import Node
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.network.node_restart import stop_cleanly
from grail_devnet.network.state import FolderClaim


def shut_down_network(
    claim: FolderClaim, backend: ProcessBackend, portal: Portal, nodes: list[Node]
) -> None:
    """End a network of this process."""
    # After an interrupted start, even a node that exits normally may still need its reindex.
    has_started = bool(nodes)
    try:
        _close_connections(portal, nodes)  # first, so that an interrupted start starts nothing more
        if has_started and claim.kept and claim.folder.is_ours:
            stop_cleanly(backend)
        backend.stop()
    finally:
        backend.close()
        claim.release()


def detach_from_network(backend: ProcessBackend, portal: Portal, nodes: list[Node]) -> None:
    """Disconnect from a network that another process runs."""
    _close_connections(portal, nodes)
    backend.close()


def _close_connections(portal: Portal, nodes: list[Node]) -> None:
    while nodes:
        portal.call(nodes.pop().aclose)
    portal.close()
