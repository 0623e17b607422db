"""Sends a request to every operator and collects all answers, to show who refuses a theft."""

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

BEHIND = frozenset({"NotConfirmed", "ViewStale"})
"""Refusals of an operator that has not seen the newest block yet."""

LAG_SECONDS, LAG_PAUSE = 60.0, 0.1
"""Seconds to wait at most for an operator that is behind, and seconds between two retries."""

STRAGGLER_SECONDS = 2.0
"""Once a quorum has answered, the wait for the other operators is limited to the time that the
quorum took, plus this many seconds."""


@dataclass(frozen=True)
class Answers:
    """The answers of the operators, by their positions in the list of operators.

    - `refusals`: signed refusals
    - `agreed`: operators that agreed
    - `failed`: for each operator without a valid answer, the reason
    """

    refusals: Mapping[int, Refusal]
    agreed: frozenset[int]
    failed: Mapping[int, str]


async def ask_all(
    session: Session, frame: Frame, transport: Transport, operators: int, what: str
) -> Answers:
    """Send a request to the first `operators` operators, and verify their signed refusals.

    The answers are stored in the session's request log, under the title `what`.
    """
    keys = session.context().roster.keys
    refusals, agreed = dict[int, Refusal](), set[int]()
    failed = dict.fromkeys(range(min(operators, len(keys))), "no answer in time")

    async def one(operator: int) -> None:
        try:
            reply = await settled(transport, operator, frame)
            if reply.refusal is None:
                agreed.add(operator)
            else:
                reply.refusal.verify(session.network.id, keys[operator], frame.subject)
                refusals[operator] = reply.refusal
            del failed[operator]
        except GrailError as exc:
            failed[operator] = str(exc)

    await to_each(len(failed), session.scope().quorum, one)
    found = Answers(dict(sorted(refusals.items())), frozenset(agreed), dict(sorted(failed.items())))
    session.request_log.append(_told(found, what, [session.file.name_of(key) for key in keys]))
    return found


async def to_each(operators: int, quorum: int, ask: Callable[[int], Awaitable[object]]) -> None:
    """Run `ask` for all operators in parallel. Give up on those far slower than the quorum.

    Without this cut-off, a paused operator would delay the result until the transport's timeout.
    """
    started, answered = anyio.current_time(), 0
    async with anyio.create_task_group() as group:

        async def one(operator: int) -> None:
            nonlocal answered
            await ask(operator)
            answered += 1
            if answered == quorum:
                now = anyio.current_time()
                group.cancel_scope.deadline = now + (now - started) + STRAGGLER_SECONDS

        for operator in range(operators):
            group.start_soon(one, operator)


def _told(found: Answers, what: str, names: Sequence[str]) -> LoggedRequest:
    votes = {
        **dict.fromkeys(found.refusals, REFUSED),
        **dict.fromkeys(found.agreed, YES),
        **found.failed,
    }
    refusals = {names[at]: f"{each.rule}: {each.message}" for at, each in found.refusals.items()}
    why = f"{len(found.refusals)} of {len(votes)} operators refused"
    return LoggedRequest(
        what, "", why, {names[at]: said for at, said in votes.items()}, {}, refusals
    )


async def settled(transport: Transport, operator: int, frame: Frame) -> Reply:
    """An operator's answer. Asks again until the operator has seen the newest block."""
    deadline = anyio.current_time() + LAG_SECONDS
    while True:
        reply = await transport.ask(operator, frame)
        behind = reply.refusal is not None and reply.refusal.rule in BEHIND
        if not behind or anyio.current_time() > deadline:
            return reply
        await anyio.sleep(LAG_PAUSE)
