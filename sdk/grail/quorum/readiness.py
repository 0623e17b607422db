"""Asks enclaves whether they can sign now, and says what prevents it.

The answers are not signed. Use them for displays, hints and waiting, and never for safety.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from enum import StrEnum

import anyio

from grail.errors import DecodeError, GrailError
from grail.protocol.requests.frames import ROSTER_VIEW, STATUS, Frame, Status
from grail.protocol.roster.liveness import FRESH_SECONDS
from grail.protocol.roster.shown import RosterShown
from grail.protocol.rounds.messages import BestHeader
from grail.quorum.transport import Transport
from grail.types import XOnlyKey

HALTED_RULE = "AnchorContradicted"
"""The refusal of an enclave that has found an invalid transaction with a quorum's signature."""

HALTED_REASON = (
    "operators have halted, because they found that a quorum has signed an invalid transaction, "
    "such as an earlier theft"
)

HALTED_HINT = "start a new test network; on any other, replace these operators by a roster change"


class Obstacle(StrEnum):
    """Why an operator cannot sign."""

    NO_ANSWER = "no answer"
    CATCHING_UP = "catching up"
    NO_KEY_SHARE = "no key share"
    CUT_OFF = "cut off"
    OTHER_BRANCH = "on another branch"
    EXPELLED = "expelled"
    HALTED = "halted"


@dataclass(frozen=True, slots=True)
class ReadinessReport:
    """What one enclave knows.

    - `epoch`: the newest epoch that it has seen on the chain, if any.
    - `members`, `quorum`: its newest roster. The `expelled` are not among the members.
    - `heard`: the members with a recent heartbeat, including itself.
    - `build`, `accepted_builds`: its own PCR0 if it reports one, and those of that roster.
    - `has_share`: whether it has its share of the group key, for the roster that decides now.
    - `best`: the tip of its heaviest chain.
    - `is_halted`: whether it has raised its alarm, after which it signs only roster changes.
    """

    epoch: int | None
    members: frozenset[XOnlyKey]
    quorum: int
    heard: frozenset[XOnlyKey]
    build: bytes | None = None
    accepted_builds: frozenset[bytes] = frozenset()
    has_share: bool = True
    best: BestHeader | None = None
    expelled: frozenset[XOnlyKey] = frozenset()
    is_halted: bool = False


@dataclass
class ReadinessAnswers:
    """The reports of the enclaves that have a roster.

    `answered` also has the enclaves without a roster. The `unreadable` are of another release.
    """

    reports: dict[XOnlyKey, ReadinessReport] = field(default_factory=dict)
    answered: set[XOnlyKey] = field(default_factory=set)
    unreadable: set[XOnlyKey] = field(default_factory=set)


def select_newest(reports: Iterable[ReadinessReport]) -> ReadinessReport:
    """Return the report with the newest roster. In a tie, it knows the most expelled members."""
    return max(
        reports,
        key=lambda report: (report.epoch is not None, report.epoch or 0, -len(report.members)),
    )


def find_obstacle(
    report: ReadinessReport, epoch: int | None, peers: Collection[XOnlyKey]
) -> Obstacle | None:
    """Return why an enclave cannot sign in the newest `epoch`, or None if it can.

    Only the heartbeats of `peers` count.
    """
    if report.epoch is None or report.epoch < (epoch or 0):
        return Obstacle.CATCHING_UP
    if not report.has_share:
        return Obstacle.NO_KEY_SHARE
    if len(report.heard.intersection(peers)) < report.quorum:
        return Obstacle.CUT_OFF
    return None


async def fetch_readiness(
    transport: Transport,
    ranks: Mapping[XOnlyKey, int],
    seconds: float,
    *,
    with_heartbeats: bool = True,
) -> ReadinessAnswers:
    """Ask the operators at these ranks of a transport, for at most `seconds`.

    Without `with_heartbeats`, all members count as heard. Enclaves that do not attest to each
    other, as on most local networks, exchange no heartbeats.
    """
    answers = ReadinessAnswers()

    async def fetch_report(key: XOnlyKey, rank: int) -> None:
        with suppress(GrailError):  # it is down or starting, or a standby is taking over
            status_fields = (await transport.ask(rank, Frame(STATUS))).unwrap()
            if with_heartbeats:
                view_fields = (await transport.ask(rank, Frame(ROSTER_VIEW))).unwrap()
            answers.answered.add(key)
            try:
                status = Status.from_fields(status_fields)
                view = RosterShown.from_fields(view_fields) if with_heartbeats else None
            except DecodeError:
                answers.unreadable.add(key)
                return
            if report := _build_report(status, view):
                answers.reports[key] = report

    with anyio.move_on_after(seconds):
        async with anyio.create_task_group() as tasks:
            for key, rank in ranks.items():
                tasks.start_soon(fetch_report, key, rank)
    return answers


def _build_report(status: Status, view: RosterShown | None) -> ReadinessReport | None:
    started_seats = [seat for seat in status.seats if seat.start <= status.best.height + 1]
    report = ReadinessReport(
        epoch=status.epoch,
        members=frozenset(status.keys),
        quorum=status.quorum,
        heard=frozenset(status.keys),
        has_share=not started_seats or started_seats[-1].index is None or started_seats[-1].begun,
        best=status.best,
        is_halted=status.alarm is not None,
    )
    if view is None:
        return report
    if view.state is None:
        return None
    heard = {
        sight.key
        for sight in view.sights
        if sight.alive is not None and sight.alive <= 1_000 * FRESH_SECONDS
    }
    return replace(
        report,
        members=frozenset(view.state.roster.keys) - view.guilty,
        expelled=frozenset(view.state.roster.keys) & view.guilty,
        quorum=view.state.quorum,
        heard=frozenset({status.key, *heard}),
        build=next((sight.image for sight in view.sights if sight.key == status.key), None),
        accepted_builds=frozenset(image[0] for image in view.state.images),
    )
