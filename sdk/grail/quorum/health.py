"""One verdict on a network: does its node answer, can a quorum sign, and if not, what helps?

`grail devnet health`, `grail devnet status` and the hint of a missed quorum all come from here.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Literal

import anyio

from grail.errors import GrailError
from grail.node.node import ChainInfo, Node
from grail.quorum.readiness import (
    HALTED_HINT,
    Obstacle,
    ReadinessAnswers,
    ReadinessReport,
    fetch_readiness,
    find_obstacle,
    select_newest,
)
from grail.quorum.transport import Transport
from grail.storage.devnet_problems import (
    DevnetProblem,
    describe_stopped_processes,
    find_outage,
    format_devnet_command,
    format_subject,
)
from grail.storage.devnet_processes import ProcessState, read_process_states
from grail.storage.network_file import NetworkFile, is_in_state_folder
from grail.types import XOnlyKey

PROBE_SECONDS = 5.0
"""Timeout for the operators' answers, and then for the node's."""

CAN_SIGN = "can sign"

MODULES_PREFIX = "nsm"
"""The start of the names of the processes that emulate security modules."""


@dataclass(frozen=True)
class Health:
    """A verdict. A `degraded` network still signs, but lacks an operator or a process.

    A network whose enclaves run another release is also `degraded`: they may well sign, but their
    reports cannot be read.

    `operators` says for each member of the roster that it "can sign", or why it cannot. It is empty
    and `quorum` is None if the check did not get as far as the roster.
    """

    status: Literal["healthy", "degraded", "unhealthy"]
    problems: tuple[DevnetProblem, ...] = ()
    operators: Mapping[str, str] = field(default_factory=dict)
    quorum: int | None = None

    @property
    def can_sign(self) -> bool:
        """Whether the node answers, and a quorum of operators can sign."""
        return self.status != "unhealthy"

    @property
    def reason(self) -> str:
        """The count of operators that can sign, and all problems."""
        reasons = [problem.reason for problem in self.problems]
        if self.quorum is not None:
            available = sum(state == CAN_SIGN for state in self.operators.values())
            count = f"{available} of {len(self.operators)}"
            reasons.insert(0, f"{count} operators can sign ({self.quorum} required)")
        return "; ".join(reasons)

    @property
    def hint(self) -> str:
        """What to do about the problems."""
        return "; ".join(dict.fromkeys(filter(None, (problem.hint for problem in self.problems))))

    def to_json(self) -> dict[str, object]:
        """Return the verdict as values for JSON."""
        return {
            "status": self.status,
            "reason": self.reason,
            "hint": self.hint,
            "quorum": self.quorum,
            "operators": dict(self.operators),
        }

    def __str__(self) -> str:
        verdict = f"{self.status}: {self.reason}"
        return f"{verdict}\nhint: {self.hint}" if self.hint else verdict


async def check_health(
    file: NetworkFile,
    node: Node,
    transport: Transport,
    *,
    is_attested: bool = True,
    seconds: float = PROBE_SECONDS,
) -> Health:
    """Examine a network, in at most twice `seconds`. This changes nothing, and reads no blocks.

    `transport` reaches `file.operators`, in their order.
    """
    if file.is_devnet and (outage := find_outage(file)):
        return Health("unhealthy", (outage,))
    processes = read_process_states(file.folder) if file.is_devnet else {}
    ranks = {
        operator.key: rank
        for rank, operator in enumerate(file.operators)
        if _may_answer(operator.name, processes)
    }
    answers = await fetch_readiness(transport, ranks, seconds, with_heartbeats=is_attested)
    try:
        # Last, or else a block that arrives meanwhile would put the enclaves ahead of the node.
        with anyio.fail_after(seconds):
            chain = await node.getblockchaininfo()
    except TimeoutError:
        reason = f"node {node.url}: no answer in {seconds:g} s"
        return Health("unhealthy", (DevnetProblem(reason, "the node may be busy: try again"),))
    except GrailError as exc:
        return Health("unhealthy", (DevnetProblem(str(exc), exc.hint),))
    return judge_health(file, processes, answers, chain)


def _get_operator_name(process_name: str) -> str:
    """Return `operator-01` for `operator-01/host`, and for a replica's `operator-01.a/host`."""
    return process_name.partition("/")[0].partition(".")[0]


def _may_answer(operator: str, processes: Mapping[str, ProcessState]) -> bool:
    """Return False if each replica of the operator has a dead or a paused process."""
    replicas: dict[str, set[ProcessState]] = {}
    for name, state in processes.items():
        if _get_operator_name(name) == operator:
            replicas.setdefault(name.partition("/")[0], set()).add(state)
    return not replicas or {"running"} in replicas.values()


def judge_health(
    file: NetworkFile,
    processes: Mapping[str, ProcessState],
    answers: ReadinessAnswers,
    chain: ChainInfo,
) -> Health:
    """Return the verdict on a network whose node has answered with `chain`."""
    if answers.unreadable:
        reason = "some enclaves run a different release, so it is unknown whether they can sign"
        hint = f"run {format_devnet_command(file.folder, 'upgrade')}" if file.is_devnet else ""
        return Health("degraded", (DevnetProblem(reason, hint),))
    newest = select_newest(answers.reports.values()) if answers.reports else None
    keys = newest.members | newest.expelled if newest else {each.key for each in file.operators}
    obstacles = {
        file.get_operator_name(key): _find_member_obstacle(key, answers, newest, chain)
        for key in sorted(keys, key=file.get_operator_name)
    }
    needed_processes = {
        name: state
        for name, state in processes.items()
        if _get_operator_name(name) in obstacles or name.startswith(MODULES_PREFIX)
    }
    problems = describe_stopped_processes(file.folder, needed_processes)
    running = [name for name in obstacles if _may_answer(name, processes)]
    if len(running) < (newest.quorum if newest else 0):
        # The running operators then hear too few others. Blame the stopped ones, not a partition.
        running = [name for name in running if obstacles[name] is not Obstacle.CUT_OFF]
    for obstacle in Obstacle:
        if names := [name for name in running if obstacles[name] is obstacle]:
            problems.append(_describe_obstacle(file, obstacle, names, answers, chain))
    available = sum(obstacle is None for obstacle in obstacles.values())
    has_quorum = newest is not None and available >= newest.quorum
    return Health(
        "unhealthy" if not has_quorum else "degraded" if problems else "healthy",
        tuple(problems),
        {name: str(obstacle or CAN_SIGN) for name, obstacle in obstacles.items()},
        newest.quorum if newest else None,
    )


def _find_member_obstacle(
    key: XOnlyKey, answers: ReadinessAnswers, newest: ReadinessReport | None, chain: ChainInfo
) -> Obstacle | None:
    if newest is not None and key in newest.expelled:
        return Obstacle.EXPELLED
    if key not in answers.answered:
        return Obstacle.NO_ANSWER
    report = answers.reports.get(key)
    if report is None or newest is None:
        return Obstacle.CATCHING_UP
    if report.is_halted:
        return Obstacle.HALTED
    if _count_missing_blocks(report, chain):
        return Obstacle.OTHER_BRANCH
    return find_obstacle(report, newest.epoch, newest.members)


def _count_missing_blocks(report: ReadinessReport, chain: ChainInfo) -> int:
    """Return after how many blocks an enclave follows the node again: it keeps a longer branch."""
    if report.best is None or report.best.hash == chain.best:
        return 0
    return max(report.best.height + 1 - chain.blocks, 0)


def _describe_obstacle(
    file: NetworkFile,
    obstacle: Obstacle,
    names: list[str],
    answers: ReadinessAnswers,
    chain: ChainInfo,
) -> DevnetProblem:
    subject = format_subject(names)
    match obstacle:
        case Obstacle.OTHER_BRANCH:
            blocks = max(_count_missing_blocks(each, chain) for each in answers.reports.values())
            return DevnetProblem(
                f"{subject} on a branch that is at least as long as the node's chain",
                _format_mining_hint(file, blocks),
            )
        case Obstacle.HALTED:
            return DevnetProblem(
                f"{subject} halted: a quorum has signed an invalid transaction", HALTED_HINT
            )
        case Obstacle.EXPELLED:
            return DevnetProblem(f"{subject} expelled", "only a roster change replaces an operator")
        case Obstacle.CUT_OFF if file.is_devnet and any(file.folder.glob("hosts/*.cut")):
            hint = f"run {format_devnet_command(file.folder, 'heal')}"
            return DevnetProblem(f"{subject} cut off by a partition", hint)
        case Obstacle.CATCHING_UP if not _has_roster(answers.reports.values()):
            reason = "no enclave has seen the deploy of zkBTC yet"
        case _:
            reason = f"{subject} {_PREDICATES[obstacle]}"
    hint = "wait a few seconds"
    if file.is_devnet:
        hint += f", and if that fails, read {format_devnet_command(file.folder, 'logs', names[0])}"
    return DevnetProblem(reason, hint)


_PREDICATES = {
    Obstacle.NO_ANSWER: "not answering",
    Obstacle.CATCHING_UP: "catching up with the chain",
    Obstacle.NO_KEY_SHARE: "waiting for a share of the group key",
    Obstacle.CUT_OFF: "cut off from the other operators",
}


def _has_roster(reports: Collection[ReadinessReport]) -> bool:
    return any(report.epoch is not None for report in reports)


def _format_mining_hint(file: NetworkFile, blocks: int) -> str:
    noun = "block" if blocks == 1 else "blocks"
    advice = f"wait for {blocks} more {noun}; on a test network: net.mine({blocks})"
    if not file.is_devnet or not is_in_state_folder(file.folder):  # no command reaches it
        return advice
    return f"{advice}, or {format_devnet_command(file.folder, 'mine', str(blocks))}"
