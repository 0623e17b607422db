"""The methods of a `Devnet` that inject failures and attacks, and recover from them."""

from __future__ import annotations

import math
from collections.abc import Iterable

from grail.display import notebook
from grail.errors import InvalidInput
from grail_devnet.backend import bitcoind_process
from grail_devnet.network import clusters, partitions
from grail_devnet.network.equivocator import Equivocated, equivocate
from grail_devnet.network.handle import DevnetHandle
from grail_devnet.network.impostor import attempt
from grail_devnet.network.impostor_link import CHANGED, TurnedAway
from grail_devnet.network.readiness import READY_SECONDS, wait_for_signers
from grail_devnet.network.restart import restart


class FaultControls(DevnetHandle):
    """Kills, pauses, partitions and restarts a devnet's processes."""

    def kill(self, name: str) -> None:
        """End an operator without warning (`kill -9`).

        `operator-01/enclave` ends only the operator's enclave.
        """
        for node in self._resolve_node_names(name):
            self.backend.kill(node)

    def kill_zone(self, zone: str) -> None:
        """End all enclaves and hosts in a zone at once, as when a data centre fails.

        Operators with enclaves in other zones continue there after some seconds. `restart(zone)`
        starts the zone's enclaves again, as spares. Raises `InvalidInput` for an unknown zone.
        """
        zones = clusters.zones_in(self.file.operators)
        if zone not in zones:
            raise InvalidInput(
                f"no operator is in {zone[:60]!r}", hint=f"available: {', '.join(zones)}"
            )
        self.kill(zone)

    def restart(self, name: str) -> None:
        """Start a killed operator, zone or Bitcoin node again, and wait until operators can sign.

        If no quorum is possible yet, as after a full outage, this waits only until the restarted
        processes answer. If an operator still cannot sign after a minute, a note names it.

        The name `nsm` restarts the security modules. An operator has the same key as before, and
        the node has its old chain. Transactions in the node's mempool are lost. Raises
        `InvalidInput` if everything with this name runs already.
        """
        self._start_dead_processes(name)
        lagging = self._portal.call(
            wait_for_signers, self.file, self.backend, self.node.inner, self.configuration
        )
        if lagging:
            notebook.show_note(
                f"{name} runs, but {', '.join(lagging)} cannot sign after {READY_SECONDS:.0f} s. "
                f"Look for the cause: grail devnet logs {lagging[0]} --name {self.file.name}"
            )

    def _start_dead_processes(self, name: str) -> None:
        if self._is_manager:
            self._portal.call(restart, self.backend, self.file, self._resolve_node_names(name))
        elif name in (bitcoind_process.NAME, bitcoind_process.PROCESS):
            # A reindex takes as long as the chain needs. The manager gives up if it stalls.
            self._send_manager_request("restart", name, math.inf)
        else:
            self._send_manager_request("restart", name)

    def pause(self, name: str) -> None:
        """Pause an operator. `resume()` lets the operator continue.

        Raises `InvalidInput` if `name` is a zone and operators have replicas: a paused zone would
        keep the ports that the other zones need.
        """
        if self.file.replicated and name in clusters.zones_in(self.file.operators):
            raise InvalidInput(
                f"{name} cannot be paused: it would keep its ports, which the other zones need",
                hint=f"kill the zone instead, so that another zone takes over: kill_zone({name!r})",
            )
        for node in self._resolve_node_names(name):
            self.backend.pause(node)

    def resume(self, name: str) -> None:
        """Let an operator continue after `pause()` or `cut()`."""
        for node in self._resolve_node_names(name):
            self.backend.resume(node)

    def cut(self, name: str) -> None:
        """Disconnect an operator, while its enclave keeps running. `resume()` connects it again."""
        for node in self._resolve_node_names(name):
            self.backend.cut(node)

    def partition(self, *groups: Iterable[str]) -> None:
        """Split the operators into groups. Hosts of different groups cannot reach each other.

        Operators that are not named form one more group. Clients can reach all operators. Raises
        `InvalidInput`.
        """
        partitions.partition_operators(self.file, groups)

    def heal(self) -> None:
        """End a partition."""
        for operator in self.file.operators:
            self.folder.cut(operator.name).unlink(missing_ok=True)

    def impostor(self, operator: str = "operator-01", changed: str = CHANGED) -> TurnedAway:
        """Let an enclave with one added line of code connect to an operator. Returns the refusal.

        Raises `Incorrect` if the operator accepts the enclave, and `InvalidInput` for an unknown
        operator or file.
        """
        return self._portal.call(attempt, self.folder, self.file.get_operator(operator), changed)

    def equivocate(self, operator: str) -> Equivocated:
        """Have an operator sign two conflicting lists of operators, each for half of the others.

        The others then expel that operator. Only a faulty build does this, so start the network
        with `rogue`. Raises `Refused` if the operator's build is honest, and `InvalidInput` for an
        unknown operator.
        """
        return self._portal.call(equivocate, self.file.get_operator(operator))
