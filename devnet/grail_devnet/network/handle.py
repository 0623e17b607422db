"""What all parts of a `Devnet` share: its files, its processes, and access to its manager."""

from __future__ import annotations

import os

from grail.calls.sync_calls import Portal
from grail.node.devnet_transport import DevnetNodeTransport
from grail.node.node import Node, NodeSync
from grail.protocol.requests.configuration import Configuration
from grail.storage.network_file import (
    NetworkFile,
    Operator,
    load,
)
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.network import clusters
from grail_devnet.network.manager_requests import SECONDS as ASKED_SECONDS
from grail_devnet.network.manager_requests import ask_manager
from grail_devnet.network.state import (
    StateFolder,
)


class DevnetHandle:
    """An open devnet. Only its manager, the process that runs it, may start processes."""

    _portal: Portal
    _nodes: list[Node]

    def _open_network(self, file: NetworkFile, backend: ProcessBackend) -> None:
        self.file = file
        self.folder = StateFolder(file.folder)
        self.backend = backend
        self.configuration = Configuration.from_file(file.configuration)
        self._node = Node(file.node_url, file.node_cookie, line=DevnetNodeTransport(file))
        self._nodes.append(self._node)

    @property
    def node(self) -> NodeSync:
        """The Bitcoin node. It keeps this object alive, whose end would close its connection."""
        # A stored reference to `self` would be a cycle, and delay the end of a dropped devnet.
        node = NodeSync(self._node, self._portal)
        vars(node)["_devnet"] = self
        return node

    def _resolve_node_names(self, name: str) -> list[str]:
        return clusters.expanded(name, self._read_operators())

    def _read_operators(self) -> tuple[Operator, ...]:
        """Return the current operators. Another program may have added or retired some."""
        file = self.file if self._is_manager else load(self.file.folder)
        return file.operators

    @property
    def _is_manager(self) -> bool:
        return self.file.manager[0] == os.getpid()

    def _send_manager_request(
        self, action: str, argument: object, timeout: float = ASKED_SECONDS
    ) -> None:
        """Ask the manager for an action, then read the network's file again."""
        ask_manager(self.folder, action, argument, timeout)
        self.file = load(self.file.folder)
