"""Waits until a devnet's running operators can sign, unless a failure makes that impossible.

A restarted enclave first needs the roster from the chain, its share of the group key, and the
heartbeats of a quorum. If it restores the quorum, the other enclaves need its heartbeat too.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import anyio

from grail.errors import Unavailable
from grail.node.node import Node
from grail.protocol.requests.configuration import Configuration
from grail.quorum.readiness import ReadinessReport, fetch_readiness, find_obstacle, select_newest
from grail.quorum.transport import Host, HttpTransport
from grail.storage.network_file import NetworkFile, Operator
from grail.types import XOnlyKey
from grail_devnet.backend.bitcoind_process import PROCESS as BITCOIND
from grail_devnet.backend.processes import Process, ProcessBackend
from grail_devnet.bootstrap.zones import name_replicas
from grail_devnet.network.launcher import NAME as NSM
from grail_devnet.network.partitions import list_groups
from grail_devnet.network.status import ASK_SECONDS

READY_SECONDS = 60.0
"""Timeout in seconds. The wait usually takes a few, because heartbeats are five seconds apart."""

POLL_SECONDS = 0.25


def find_lagging_keys(
    group: Collection[XOnlyKey], reports: Mapping[XOnlyKey, ReadinessReport]
) -> set[XOnlyKey]:
    """Return the members that cannot sign yet, among running operators that reach each other.

    The result is empty if the group has no quorum, since no wait would help.
    """
    if not reports:
        return set(group)
    newest = select_newest(reports.values())
    rejected = {
        key
        for key, report in reports.items()
        if report.build is not None and report.build not in newest.accepted_builds
    }
    signers = (set(group) & newest.members) - rejected
    if len(signers) < newest.quorum:
        return set()
    # A dead member's last heartbeat is still recent, but may expire before the user's next call.
    ready = {key for key in reports if not find_obstacle(reports[key], newest.epoch, signers)}
    return signers - ready


def list_running_operators(
    operators: Sequence[Operator], processes: Sequence[Process]
) -> list[Operator]:
    """Return the operators with a working replica. None works without the node and the modules."""
    paused = {process.name for process in processes if process.paused}
    running = {process.name for process in processes if process.alive} - paused
    services = {process.name for process in processes if process.name.startswith((BITCOIND, NSM))}
    if not services <= running:
        return []

    def is_running(operator: Operator) -> bool:
        nodes = name_replicas(operator.name, operator.zones).values()
        replicas = [{f"{node}/host", f"{node}/enclave"} for node in nodes]
        if any(replica & paused for replica in replicas):
            return False  # a paused replica may keep the port that its standby needs
        return any(replica <= running for replica in replicas)

    return [operator for operator in operators if is_running(operator)]


async def wait_for_signers(
    file: NetworkFile, backend: ProcessBackend, node: Node, configuration: Configuration
) -> list[str]:
    """Wait until no operator is catching up. Returns the names of those that time out."""
    if not list_running_operators(file.operators, backend.list_processes()):
        return []
    try:
        if await node.gettxout(configuration.network.grail_outpoint, mempool=False) is not None:
            return []  # zkBTC is not deployed, so the chain has no roster
    except Unavailable:
        return []  # the user's own node is down
    deadline = anyio.current_time() + READY_SECONDS
    hosts = [Host(operator.url, file.token) for operator in file.operators]
    async with HttpTransport(hosts, timeout=ASK_SECONDS) as transport:
        while True:
            # Another program may inject a failure meanwhile.
            running = list_running_operators(file.operators, backend.list_processes())
            ranks = {operator.key: file.operators.index(operator) for operator in running}
            answers = await fetch_readiness(transport, ranks, ASK_SECONDS)
            if answers.unreadable:
                return []
            lagging: set[XOnlyKey] = set()
            for names in list_groups(file):
                group = [operator.key for operator in running if operator.name in names]
                lagging |= find_lagging_keys(group, answers.reports)
            if not lagging or anyio.current_time() > deadline:
                return sorted(map(file.get_operator_name, lagging))
            await anyio.sleep(POLL_SECONDS)
