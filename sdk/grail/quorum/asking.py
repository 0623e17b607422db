"""Sends a request to operators in parallel, and verifies their signed rejections.

The caller verifies all other answers. A `Report` records what each operator answered, or that an
operator did not answer. An operator is given by its index in the roster, the list of operators.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Mapping
from dataclasses import dataclass, field, replace
from random import Random, SystemRandom

import anyio

from grail.errors import (
    DecodeError,
    GrailError,
    Incorrect,
    InvalidInput,
    Refused,
    Unavailable,
)
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.rounds.messages import Scope
from grail.quorum.report import LATE, LIED, REFUSED, RIVAL, SILENT, Report
from grail.quorum.transport import Transport

Heard = Callable[[int, Reply], bool]
"""Processes an operator's reply. Returns True if no further answers are needed."""

Frames = Frame | Mapping[int, Frame]
"""One request for all operators, or a request for each operator."""


@dataclass(frozen=True, slots=True)
class QuorumLimits:
    """Timeouts in seconds, and numbers of retries. Safety does not depend on them.

    - `answer`: timeout for an answer.
    - `opener`: shorter timeout for the operator that opens a voting round, and for signature
      shares.
    - `straggler`: extra time for slow operators after a quorum has answered but does not agree.
    - `tries`: how many times to ask an operator that does not answer.
    - `base`, `cap`: after a failed round, the caller waits for a random time of at most `base`
      seconds. This maximum doubles with each further round, up to `cap`.
    - `rounds`: maximum number of rounds.
    """

    answer: float = 10.0
    opener: float = 3.0
    straggler: float = 0.5
    tries: int = 1
    base: float = 0.05
    cap: float = 3.0
    rounds: int = 40


SLOW_SECONDS = 600.0
"""Number of seconds for which a member or host counts as slow after it did not answer in time."""


class Slow:
    """Remembers the members and hosts that recently did not answer in time.

    Callers avoid them. So a dishonest or broken operator delays one transaction, not every one.
    """

    def __init__(self) -> None:
        self._until: dict[Hashable, float] = {}

    def add(self, who: Hashable) -> None:
        """Remember a member or host that did not answer in time."""
        self._until[who] = anyio.current_time() + SLOW_SECONDS

    def __contains__(self, who: Hashable) -> bool:
        return anyio.current_time() < self._until.get(who, 0.0)


@dataclass
class Operators:
    """The operators of a roster, the transport to them, and their answers to one request."""

    scope: Scope
    transport: Transport
    limits: QuorumLimits = field(default_factory=QuorumLimits)
    report: Report = field(default_factory=Report)
    chance: Random = field(default_factory=SystemRandom, repr=False)
    slow: Slow = field(default_factory=Slow, repr=False)
    _accused: dict[int, set[int]] = field(default_factory=dict, repr=False)
    """For each operator that others reported as expelled, the operators that reported it."""
    _mempool_conflicts: dict[int, str] = field(default_factory=dict, repr=False)
    """For each host whose last answer named a rival in its mempool, the rival's txid."""

    @property
    def members(self) -> list[int]:
        """The operators whose messages count: all except the expelled ones.

        An operator counts as expelled if more than `scope.spare` others report that it lied. At
        most `spare` operators (all minus the quorum) may be dishonest, so one of the reports is
        true.
        """
        spare = self.scope.spare
        return [
            operator
            for operator in range(self.scope.n)
            if len(self._accused.get(operator, ())) <= spare
        ]

    def with_new_report(self) -> Operators:
        """Return the same operators, with a separate record of answers for another request."""
        return replace(self, report=Report(), _mempool_conflicts={})

    async def ask(
        self,
        stage: str,
        frame: Frames,
        heard: Heard,
        operators: Collection[int] | None = None,
        *,
        seconds: float | None = None,
        hopeless: Callable[[int], bool] | None = None,
        patient: Callable[[], bool] | None = None,
    ) -> None:
        """Ask operators in parallel until `heard` or `hopeless` returns True, or the time is over.

        - `heard` gets each reply. Refusals are already verified; `heard` has to verify all other
          replies. `heard` raises `Refused` for a valid reply that does not help, and another error
          for an invalid reply.
        - `hopeless` tells whether to give up. It gets the number of operators yet to answer.
        - `patient` tells whether slow operators get the full time to answer.
        """
        recipients = self.members if operators is None else operators
        pending = set(recipients)

        def record_answer(operator: int, reply: Reply | GrailError, seconds: float) -> bool:
            pending.discard(operator)
            request = frame_for(frame, operator)
            verdict, text, should_stop = self._classify_answer(
                stage, request, heard, operator, reply
            )
            got = getattr(getattr(reply, "refusal", reply), "got", "")
            self.report.add(stage, operator, verdict, text, seconds, got=got)
            return should_stop or (hopeless is not None and hopeless(len(pending)))

        await ask_all(
            self.transport,
            recipients,
            frame,
            record_answer,
            seconds=seconds or self.limits.answer,
            tries=self.limits.tries,
            straggler=self.limits.straggler,
            patient=patient,
        )
        for operator in sorted(pending - self.report.latest.keys()):
            self.report.add(stage, operator, LATE, "not needed: enough others responded", 0.0)

    def _classify_answer(
        self, stage: str, frame: Frame, on_reply: Heard, operator: int, reply: Reply | GrailError
    ) -> tuple[str, str, bool]:
        """Return the verdict on an answer, an explanation, and whether to stop asking."""
        self._mempool_conflicts.pop(operator, None)
        if isinstance(reply, DecodeError):
            return LIED, f"unreadable answer: {reply}", False
        if isinstance(reply, Refused):
            if reply.rule == "OutpointTaken":
                self._mempool_conflicts[operator] = reply.got
            return REFUSED, str(reply), False
        if isinstance(reply, GrailError):
            return SILENT, str(reply), False
        try:
            verdict = stage
            text = ""
            if reply.refusal is not None:
                key = self.scope.keys[operator]
                reply.refusal.verify(self.scope.network, key, frame.subject)
                verdict, text = REFUSED, str(reply.refusal.error())
                if reply.blocker is not None:
                    verdict, text = RIVAL, reply.blocker.rule
                if reply.refusal.rule == "MemberExpelled":
                    for name in reply.refusal.got.split():
                        if name.isdecimal() and len(name) < 4:
                            self._accused.setdefault(int(name), set()).add(operator)
            return verdict, text, on_reply(operator, reply)
        except Refused as exc:
            return REFUSED, f"{exc.rule}: {exc.detail}", False
        except (Incorrect, InvalidInput) as exc:
            return LIED, str(exc), False

    def too_few_left(self, *rules: str) -> bool:
        """Whether so many operators refused by these rules that fewer than a quorum remain."""
        rejections = sum(self.report.refusing(rule) for rule in rules)
        return rejections > self.scope.n - self.scope.quorum

    def find_mempool_conflict(self) -> str | None:
        """Return a conflicting txid in hosts' mempools, if the other hosts are no quorum."""
        if len(self._mempool_conflicts) <= self.scope.spare:
            return None
        return Counter(self._mempool_conflicts.values()).most_common(1)[0][0]

    async def pause(self, attempt: int) -> None:
        """Sleep before the next attempt: exponential back-off with random jitter."""
        max_pause = min(self.limits.base * 2.0 ** min(attempt, 20), self.limits.cap)
        await anyio.sleep(max_pause * self.chance.random())

    def next_round(self, number: int) -> int:
        """Return the next round whose opener did not fail or refuse when it was last asked.

        The opener of round r is operator r mod n. If every opener failed, returns `number` + 1.
        """
        last_answers = self.report.latest.values()
        failed_operators = {
            answer.operator for answer in last_answers if answer.verdict in {SILENT, REFUSED}
        }
        for candidate in range(number + 1, number + 1 + self.scope.n):
            if candidate % self.scope.n not in failed_operators:
                return candidate
        return number + 1


async def ask_all(
    transport: Transport,
    operators: Collection[int],
    frame: Frames,
    take: Callable[[int, Reply | GrailError, float], bool],
    *,
    seconds: float,
    tries: int = 1,
    straggler: float = 0,
    patient: Callable[[], bool] | None = None,
) -> None:
    """Ask operators in parallel. `take` gets each answer or error, and returns True to stop.

    As soon as `patient` returns False, the remaining operators have `straggler` seconds left to
    answer.
    """
    started = anyio.current_time()
    is_done = False
    async with anyio.create_task_group() as group:

        async def ask_operator(operator: int) -> None:
            nonlocal is_done
            reply: Reply | GrailError
            for _ in range(tries):
                try:
                    with anyio.fail_after(seconds):
                        reply = await transport.ask(operator, frame_for(frame, operator))
                except TimeoutError:
                    reply = Unavailable(f"no answer in {seconds:g} s")
                except GrailError as exc:
                    reply = exc
                if not isinstance(reply, Unavailable):
                    break
            if is_done:
                return
            now = anyio.current_time()
            if take(operator, reply, now - started):
                is_done = True
                group.cancel_scope.cancel()
            elif patient is not None and not patient():
                scope = group.cancel_scope
                scope.deadline = min(scope.deadline, now + straggler)

        for operator in operators:
            group.start_soon(ask_operator, operator)


def frame_for(frames: Frames, operator: int) -> Frame:
    """Return the request for this operator."""
    return frames if isinstance(frames, Frame) else frames[operator]
