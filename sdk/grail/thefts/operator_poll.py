"""Sends a request to every operator and collects the answers, to show who rejects a theft."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass

import anyio

from grail.errors import GrailError
from grail.payments.request_log import YES, LoggedRequest
from grail.payments.session import Session
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.rounds.messages import Refusal
from grail.quorum.report import REFUSED
from grail.quorum.transport import Transport
from grail.thefts.gates import SILENT

LAGGING_RULES = frozenset({"NotConfirmed", "ViewStale"})
"""Refusals of an operator that has not seen the newest block yet."""

LAG_SECONDS, LAG_PAUSE = 60.0, 0.1
"""Seconds to wait at most for an operator that is behind, and seconds between two retries."""

STRAGGLER_SECONDS = 2.0
"""Once a quorum has answered, the wait for the other operators is limited to the time that the
quorum took, plus this many seconds."""


@dataclass(frozen=True)
class OperatorAnswers:
    """The answers of the operators, by their positions in the list of operators.

    - `refusals`: signed refusals
    - `agreed`: operators that agreed
    - `failed`: for each operator without a valid answer, the reason
    """

    refusals: Mapping[int, Refusal]
    agreed: frozenset[int]
    failed: Mapping[int, str]


async def poll_operators(
    session: Session, frame: Frame, transport: Transport, operators: int
) -> OperatorAnswers:
    """Send a request to the first `operators` operators, and verify their signed rejections."""
    keys = session.context().roster.keys
    rejections = dict[int, Refusal]()
    approvers = set[int]()
    failures = dict.fromkeys(range(min(operators, len(keys))), "no answer in time")

    async def record_answer(operator: int) -> None:
        try:
            reply = await request_until_synced(transport, operator, frame)
            if reply.refusal is None:
                approvers.add(operator)
            else:
                reply.refusal.verify(session.network.id, keys[operator], frame.subject)
                rejections[operator] = reply.refusal
            del failures[operator]
        except GrailError as exc:
            failures[operator] = str(exc)

    await run_for_each_operator(len(failures), session.scope().quorum, record_answer)
    return OperatorAnswers(
        dict(sorted(rejections.items())), frozenset(approvers), dict(sorted(failures.items()))
    )


async def run_for_each_operator(
    operators: int, quorum: int, task: Callable[[int], Awaitable[object]]
) -> None:
    """Run `task` for all operators in parallel. Give up on those far slower than the quorum.

    Without this cut-off, a paused operator would delay the result until the transport's timeout.
    """
    start_time = anyio.current_time()
    answer_count = 0
    async with anyio.create_task_group() as group:

        async def run_and_count(operator: int) -> None:
            nonlocal answer_count
            await task(operator)
            answer_count += 1
            if answer_count == quorum:
                now = anyio.current_time()
                group.cancel_scope.deadline = now + (now - start_time) + STRAGGLER_SECONDS

        for operator in range(operators):
            group.start_soon(run_and_count, operator)


def build_log_entry(answers: OperatorAnswers, title: str, names: Sequence[str]) -> LoggedRequest:
    """Return a poll's entry for the request log. `names` has the operators in roster order."""
    votes = {
        **dict.fromkeys(answers.refusals, REFUSED),
        **dict.fromkeys(answers.agreed, YES),
        **dict.fromkeys(answers.failed, SILENT),
    }
    refusals = {
        names[rank]: f"{rejection.rule}: {rejection.message}"
        for rank, rejection in answers.refusals.items()
    }
    groups = (
        (answers.refusals, "refused"),
        (answers.agreed, "agreed"),
        (answers.failed, "did not answer"),
    )
    outcome = ", and ".join(
        f"{len(group)} of {len(votes)} operators {verb}" for group, verb in groups if group
    )
    return LoggedRequest(
        title, "", outcome, {names[rank]: vote for rank, vote in votes.items()}, {}, refusals
    )


async def request_until_synced(transport: Transport, operator: int, frame: Frame) -> Reply:
    """An operator's answer. Asks again until the operator has seen the newest block."""
    deadline = anyio.current_time() + LAG_SECONDS
    while True:
        reply = await transport.ask(operator, frame)
        is_lagging = reply.refusal is not None and reply.refusal.rule in LAGGING_RULES
        if not is_lagging or anyio.current_time() > deadline:
            return reply
        await anyio.sleep(LAG_PAUSE)
