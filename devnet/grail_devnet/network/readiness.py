"""Waits until a devnet's running operators can sign, unless a failure makes that impossible.

A restarted enclave first needs the roster from the chain, and the heartbeats of a quorum. If it
restores the quorum, the other enclaves need its heartbeat too.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

import anyio

from grail.errors import DecodeError, GrailError, Unavailable
from grail.node.node import Node
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.frames import ROSTER_VIEW, STATUS, Frame, Status
from grail.protocol.roster.liveness import FRESH_SECONDS
from grail.protocol.roster.shown import RosterShown
from grail.quorum.transport import Host, HttpTransport
from grail.storage.network_file import NetworkFile, Operator
from grail.types import XOnlyKey
from grail_devnet.backend.bitcoind_process import PROCESS as BITCOIND
from grail_devnet.backend.processes import Process, ProcessBackend
from grail_devnet.bootstrap.zones import nodes_of
from grail_devnet.network.launcher import NAME as NSM
from grail_devnet.network.partitions import list_groups
from grail_devnet.network.status import ASK_SECONDS

READY_SECONDS = 60.0
"""Timeout in seconds. The wait usually takes a few, because heartbeats are five seconds apart."""

POLL_SECONDS = 0.25


@dataclass(frozen=True, slots=True)
class ReadinessReport:
    """What one enclave knows.

    - `epoch`: the newest epoch that it has seen on the chain, if any.
    - `members`, `quorum`: its newest roster, without expelled members.
    - `heard`: the members with a recent heartbeat, including itself.
    - `build`, `accepted_builds`: its own PCR0 if it reports one, and those of that roster.
    """

    epoch: int | None
    members: frozenset[XOnlyKey]
    quorum: int
    heard: frozenset[XOnlyKey]
    build: bytes | None = None
    accepted_builds: frozenset[bytes] = frozenset()


def find_lagging_keys(
    group: Collection[XOnlyKey], reports: Mapping[XOnlyKey, ReadinessReport]
) -> set[XOnlyKey]:
    """Return the members that cannot sign yet, among running operators that reach each other.

    The result is empty if the group has no quorum, since no wait would help.
    """
    if not reports:
        return set(group)
    newest = max(
        reports.values(),
        key=lambda report: (report.epoch is not None, report.epoch or 0, -len(report.members)),
    )
    rejected = {
        key
        for key, report in reports.items()
        if report.build is not None and report.build not in newest.accepted_builds
    }
    signers = (set(group) & newest.members) - rejected
    if len(signers) < newest.quorum:
        return set()
    if newest.epoch is None:
        return signers
    # A dead member's last heartbeat is still recent, but may expire before the user's next call.
    ready = {
        key
        for key, report in reports.items()
        if report.epoch == newest.epoch and len(report.heard & signers) >= newest.quorum
    }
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
        nodes = nodes_of(operator.name, operator.zones).values()
        replicas = [{f"{node}/host", f"{node}/enclave"} for node in nodes]
        if any(replica & paused for replica in replicas):
            return False  # a paused replica may keep the port that its standby needs
        return any(replica <= running for replica in replicas)

    return [operator for operator in operators if is_running(operator)]


async def wait_for_signers(
    file: NetworkFile, backend: ProcessBackend, node: Node, configuration: Configuration
) -> list[str]:
    """Wait until no operator is catching up. Returns the names of those that time out."""
    if not list_running_operators(file.operators, backend.processes()):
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
            running = list_running_operators(file.operators, backend.processes())
            reports = await _fetch_reports(transport, file, running)
            if reports is None:
                return []
            lagging: set[XOnlyKey] = set()
            for names in list_groups(file):
                group = [operator.key for operator in running if operator.name in names]
                lagging |= find_lagging_keys(group, reports)
            if not lagging or anyio.current_time() > deadline:
                return sorted(map(file.name_of, lagging))
            await anyio.sleep(POLL_SECONDS)


async def _fetch_reports(
    transport: HttpTransport, file: NetworkFile, operators: Sequence[Operator]
) -> dict[XOnlyKey, ReadinessReport] | None:
    """Return the reports of the enclaves that have a roster; None if one has an unknown format."""
    reports = {}
    unreadable = []

    async def fetch_report(operator: Operator) -> None:
        index = file.operators.index(operator)
        with suppress(GrailError):  # it is starting, or a standby is taking over
            status_fields = (await transport.ask(index, Frame(STATUS))).unwrap()
            view_fields = (await transport.ask(index, Frame(ROSTER_VIEW))).unwrap()
            try:
                status = Status.from_fields(status_fields)
                view = RosterShown.from_fields(view_fields)
            except DecodeError:  # the enclave is of another release
                unreadable.append(operator)
                return
            if report := _build_report(status, view):
                reports[operator.key] = report

    async with anyio.create_task_group() as tasks:
        for operator in operators:
            tasks.start_soon(fetch_report, operator)
    return None if unreadable else reports


def _build_report(status: Status, view: RosterShown) -> ReadinessReport | None:
    if view.state is None:
        return None
    own_build = next((sight.image for sight in view.sights if sight.key == status.key), None)
    heard = {
        sight.key
        for sight in view.sights
        if sight.alive is not None and sight.alive <= 1_000 * FRESH_SECONDS
    }
    return ReadinessReport(
        epoch=status.epoch,
        members=frozenset(view.state.roster.keys) - view.guilty,
        quorum=view.state.quorum,
        heard=frozenset({status.key, *heard}),
        build=own_build,
        accepted_builds=frozenset(image[0] for image in view.state.images),
    )
