"""`net.operators()`: which operators can sign now, where they run, and the quorum's margin."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import anyio

from grail.display import Cell, Html, Table
from grail.errors import GrailError, Unavailable
from grail.markup import card
from grail.payments.session import Session
from grail.protocol.requests.frames import ROSTER_VIEW, Frame
from grail.quorum.readiness import HALTED_REASON, ReadinessReport, fetch_readiness, find_obstacle
from grail.types import XOnlyKey
from grail.views.replicas import (
    OperatorCluster,
    Replica,
    ReplicaSource,
    ReplicaState,
    find_critical_zones,
    infer_replicas,
    list_zones,
)
from grail.views.roster_view import RosterView, roster_view
from grail.views.zones_picture import UNKNOWN_ZONE, draw_zones


@dataclass(frozen=True, repr=False)
class OperatorsView(Table):
    """The operators of the current roster at one moment. A notebook shows it as a picture."""

    _may_omit_rows = False

    clusters: tuple[OperatorCluster, ...]
    quorum: int

    @property
    def available(self) -> int:
        """The number of operators that can sign."""
        return sum(cluster.can_sign for cluster in self.clusters)

    @property
    def margin(self) -> int:
        """How many more operators may fail. It is negative if the quorum is lost."""
        return self.available - self.quorum

    @property
    def critical_zones(self) -> list[str]:
        """The zones that the quorum cannot lose. Unknown replicas are assumed to work."""
        return find_critical_zones(self.clusters, self.quorum)

    @property
    def summary(self) -> str:
        """The count of operators, and which failures the quorum survives, in a few lines."""
        count = f"{self.available} of {len(self.clusters)}"
        return f"{count} operators can sign, and it takes {self.quorum}.\n{self._describe_margin()}"

    def _describe_margin(self) -> str:
        lines = []
        if self.margin < 0:
            lines.append(f"The quorum is lost: {-self.margin} more must come back.")
        elif self.margin == 0:
            lines.append("The quorum survives no further operator failure.")
        else:
            failures = "failure" if self.margin == 1 else "failures"
            lines.append(f"The quorum survives {self.margin} more operator {failures}.")
        if halted_count := sum(cluster.is_halted for cluster in self.clusters):
            lines.append(f"{halted_count} of the {HALTED_REASON}. A restart does not help.")
        if self.margin >= 0:
            lines.append(self._describe_zone_loss())
        if any(cluster.is_failing_over for cluster in self.clusters):
            lines.append("A failover is under way.")
        elif any(map(_may_be_taking_over, self.clusters)):
            lines.append("A failover may still be under way: an active replica cannot sign yet.")
        return "\n".join(lines)

    def _describe_zone_loss(self) -> str:
        if self.critical_zones:
            return f"It would not survive the loss of {' or '.join(self.critical_zones)}."
        signers = [cluster for cluster in self.clusters if cluster.can_sign]
        replicas = [replica for cluster in signers for replica in cluster.replicas]
        if any(replica.state is ReplicaState.UNKNOWN or not replica.zone for replica in replicas):
            return "Whether it survives the loss of a zone is unknown."
        active_zones = Counter(
            replica.zone for replica in replicas if replica.state is ReplicaState.ACTIVE
        )
        if max(active_zones.values(), default=0) > self.margin:
            return "It survives the loss of any one zone, but may pause for a failover."
        return "It survives the loss of any one zone."

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        return {
            "quorum": self.quorum,
            "available": self.available,
            "margin": self.margin,
            "critical_zones": self.critical_zones,
            "operators": [
                {"name": cluster.name, "status": cluster.status, "replicas": _map_states(cluster)}
                for cluster in self.clusters
            ],
        }

    def _title(self) -> str:
        return format_quorum_status(self)

    def _head(self) -> Sequence[str]:
        zones = [zone or UNKNOWN_ZONE for zone in list_zones(self.clusters)]
        return ("operator", *zones, "status")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        zones = list_zones(self.clusters)
        rows = []
        for cluster in self.clusters:
            states = _map_states(cluster)
            rows.append((cluster.name, *map(states.get, zones), cluster.status))
        return rows

    def _picture(self) -> Html:
        return draw_zones(self.clusters, self.quorum)

    def _render_parts(self) -> list[Html]:
        *parts, table = super()._render_parts()
        # The table repeats the picture, for screen readers and untrusted notebooks.
        return [*parts, card.section("As a table", table)]


def format_quorum_status(view: OperatorsView) -> str:
    """Return the headline for displays. Programs read `summary`, so its wording is fixed."""
    count = f"{view.available} of {len(view.clusters)}"
    margin = view._describe_margin()  # noqa: SLF001 -- a class of this module
    return f"{count} operators can sign ({view.quorum} required).\n{margin}"


def _may_be_taking_over(cluster: OperatorCluster) -> bool:
    """A standby is active as soon as it has the lease, but signs only after it has caught up."""
    states = {replica.state for replica in cluster.replicas}
    is_waiting = not cluster.can_sign and not cluster.is_expelled
    return is_waiting and {ReplicaState.ACTIVE, ReplicaState.DOWN} <= states


def _map_states(cluster: OperatorCluster) -> dict[str, str]:
    return {replica.zone: str(replica.state) for replica in cluster.replicas}


async def probe_operators(session: Session) -> dict[str, bool]:
    """For each operator of the present roster, by name, whether its enclave answers."""
    reachable: dict[str, bool] = {}
    await record_operator_answers(session, reachable)
    return reachable


async def record_operator_answers(session: Session, reachable: dict[str, bool]) -> None:
    """Fill in the result of `probe_operators`. A caller who cancels keeps the answers so far."""
    keys = session.context().roster.keys
    transport = session.open_transport(keys)
    reachable.update(dict.fromkeys(sorted(map(session.file.get_operator_name, keys)), False))

    async def probe_operator(rank: int) -> None:
        try:
            with anyio.fail_after(session.limits.answer):
                await transport.ask(rank, Frame(ROSTER_VIEW))
        except (GrailError, TimeoutError):
            return
        reachable[session.file.get_operator_name(keys[rank])] = True

    async with anyio.create_task_group() as group:
        for rank in range(len(keys)):
            group.start_soon(probe_operator, rank)


async def fetch_operators(
    session: Session, source: ReplicaSource | None
) -> tuple[OperatorsView, RosterView | None]:
    """Return the operators' live state, and their attested roster if they report one."""
    await session.refresh()
    roster = None
    if session.configuration.attesting is not None:
        with contextlib.suppress(Unavailable):
            roster = await roster_view(session)
    members = {member.seat.key: member for member in roster.members} if roster else {}
    chain_roster = session.context().roster
    if members.keys() >= set(chain_roster.keys):  # all were asked just now
        reachable = {
            session.file.get_operator_name(key): member.in_step is not None
            for key, member in members.items()
        }
    else:
        reachable = await probe_operators(session)
    reports = await _fetch_reports(session, reachable)
    known_replicas = await _read_replicas(session, source)
    listed_zones = {operator.key: operator.zones for operator in session.file.operators}

    clusters = []
    for key in sorted(chain_roster.keys, key=session.file.get_operator_name):
        name = session.file.get_operator_name(key)
        member = members.get(key)
        answers = reachable.get(name, False)
        zones = member.seat.zones if member else listed_zones.get(key, ())
        cluster = OperatorCluster(
            name,
            known_replicas.get(name) or infer_replicas(zones, answers=answers),
            answers,
            is_cut_off=member is not None and member.cut_off,
            is_expelled=member is not None and member.guilty,
            lacks_share=key in reports and _lacks_share(session, reports[key]),
            is_halted=key in reports and reports[key].is_halted,
        )
        clusters.append(cluster)
    return OperatorsView(tuple(clusters), chain_roster.quorum), roster


async def _fetch_reports(
    session: Session, reachable: Mapping[str, bool]
) -> Mapping[XOnlyKey, ReadinessReport]:
    """Return what the members that answer know about themselves."""
    roster = session.context().roster
    ranks = {
        key: rank
        for rank, key in enumerate(roster.keys)
        if reachable.get(session.file.get_operator_name(key))
    }
    answers = await fetch_readiness(
        session.open_transport(roster.keys), ranks, session.limits.answer, with_heartbeats=False
    )
    return answers.reports


def _lacks_share(session: Session, report: ReadinessReport) -> bool:
    """Whether a member cannot use a share of the present roster's key yet."""
    if session.configuration.attesting is None:  # such enclaves get their shares at the start
        return False
    return find_obstacle(report, session.context().roster.epoch, report.members) is not None


async def _read_replicas(
    session: Session, source: ReplicaSource | None
) -> Mapping[str, tuple[Replica, ...]]:
    if source is None:
        return {}
    if session.file.replicated:  # reading a lease can wait for a database lock
        return await anyio.to_thread.run_sync(source.replicas)
    return source.replicas()
