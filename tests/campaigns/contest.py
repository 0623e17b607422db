"""How long users wait who want one outpoint at the same moment, by the pauses between rounds.

    python tests/campaigns/contest.py

Real coordinators, acceptors and holds of hosts, in virtual time. A transaction is a name, and what
a quorum locked counts as signed after one more question to it.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

if __name__ == "__main__":
    root = Path(__file__).resolve().parents[2]
    sys.path[:0] = [str(root / name) for name in ("sdk", "enclave", "tests/support")]

import anyio
from fakes.simulator import TIP, acceptors, keys, read, request, scope, simulated

from grail.errors import Refused
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Evidence, Frame, Reply, Request, written
from grail.protocol.requests.key_frames import commit_frame
from grail.protocol.rounds.certificates import Decision
from grail.protocol.rounds.messages import Blocker, Decisions, Open, Promises, Refusal, Votes
from grail.quorum import coordinator
from grail.quorum.asking import Operators, QuorumLimits
from grail.quorum.coordinator import Coordinator
from grail.quorum.group_signing import GroupSigned, Overtaken
from grail.wire import U32
from grail.wire import read as taken
from grail_host.serving import round_backoff
from grail_host.serving.round_backoff import RoundBackoff

HOP = 0.025
"""Mean seconds of a message under way."""

MOST = 600.0
"""Seconds after which a contest counts as one that never ends."""


@dataclass(frozen=True)
class Pauses:
    """What keeps rounds apart: a host's hold after a promise, and a coordinator's pause."""

    hold: float = round_backoff.BASE_DELAY
    hold_cap: float = round_backoff.MAX_DELAY
    pause: float = QuorumLimits().base
    pause_cap: float = QuorumLimits().cap

    def __str__(self) -> str:
        return f"{self.hold:g} to {self.hold_cap:g}, {self.pause:g} to {self.pause_cap:g}"


class Hosts:
    """Operators that answer after a while."""

    def __init__(self, chance: Random) -> None:
        self._chance = chance
        self._acceptors = acceptors()
        self._holds = [RoundBackoff(chance) for _ in self._acceptors]

    async def ask(self, operator: int, frame: Frame) -> Reply:
        """The answer of an acceptor, under way for two hops."""
        await self._hop()
        reply = await self._answer(operator, frame)
        await self._hop()
        return reply

    async def _hop(self) -> None:
        await anyio.sleep(self._chance.expovariate(1 / HOP))

    async def _answer(self, operator: int, frame: Frame) -> Reply:
        acceptor, body = self._acceptors[operator], frame.body
        try:
            if frame.kind == frames.VOTE:
                said: Any = acceptor.vote(read(body), TIP)
            elif frame.kind == frames.OPEN:
                number, raw, shown = taken(tuple[U32, Request, Evidence], body, "open")
                said = acceptor.open(number, read(raw), TIP, shown.promises)
            elif frame.kind == frames.PROMISE:
                opened, raw, shown = taken(tuple[Open, Request, Evidence], body, "promise")
                of = read(raw)
                await self._holds[operator].wait(of.outpoints, opened.round)
                said = acceptor.promise(opened, of, TIP, shown.promises)
                if not isinstance(said, Blocker):
                    self._holds[operator].record_promise(of.outpoints, opened.round)
            elif frame.kind == frames.BALLOT:
                promises, decisions, raw = taken(
                    tuple[Promises, Decisions, Request], body, "ballot"
                )
                said = acceptor.ballot(promises, decisions, read(raw), TIP)
            elif frame.kind == frames.COMMIT:
                votes, raw = taken(tuple[Votes, Request], body, "commit")
                said = acceptor.lock(votes, read(raw))
                said = said if isinstance(said, Blocker) else None
            else:
                said = acceptor.body(read(body).family if len(body) != 32 else body)
        except Refused as exc:
            return self._refusal(operator, frame, exc.rule, None)
        if isinstance(said, Blocker) and frame.kind != frames.BODY:
            return self._refusal(operator, frame, said.rule, said)
        return Reply(written(said))

    def _refusal(self, operator: int, frame: Frame, rule: str, blocker: Blocker | None) -> Reply:
        key, about = keys(16)[operator], scope()
        no = Refusal(about.network, about.configuration, key.public, frame.subject, rule, "no")
        return Reply(None, no.signed(key), blocker)


async def _locked(operators: Operators, job: Any, decision: Decision) -> GroupSigned | Overtaken:
    """Stands for `sign_together`: the same questions, and no signature."""
    quorum, found, above = operators.scope.quorum, set[int](), [0]

    def heard(operator: int, reply: Reply) -> bool:
        if reply.refusal is None:
            found.add(operator)
        elif reply.blocker is not None:
            above[0] = max(above[0], reply.blocker.promised)
        return len(found) >= quorum

    def left(unheard: int) -> bool:
        return above[0] > 0 and len(found) + unheard < quorum

    frame = commit_frame(decision.votes, job.proposal.body)
    await operators.ask("signed", frame, heard, hopeless=left)
    if len(found) < quorum:
        return Overtaken(above[0])
    await operators.ask("signed", frame, lambda *_: False, sorted(found))
    return GroupSigned({}, tuple(found), decision)


def _job(body: bytes) -> Any:
    return SimpleNamespace(proposal=read(body), finalised=lambda _: read(body).txid)


def contest(rivals: int, pauses: Pauses, seed: int) -> tuple[float, float]:
    """Seconds until one of so many is signed, and until everybody knows what became of his."""
    chance = Random(seed)
    hosts, ends = Hosts(chance), list[tuple[float, bool]]()
    limits = replace(QuorumLimits(), base=pauses.pause, cap=pauses.pause_cap)

    async def user(number: int) -> None:
        await anyio.sleep(2 * HOP * chance.random())
        job, signed = _job(request(f"{seed}/{number}", "a")), False
        operators = Operators(scope(), hosts, limits, chance=chance)
        try:
            await Coordinator(operators, _job).complete(job)
            signed = True
        except Refused as exc:
            if exc.rule != "OutpointTaken":
                raise
        ends.append((anyio.current_time(), signed))

    async def everybody() -> None:
        with anyio.move_on_after(MOST):
            async with anyio.create_task_group() as group:
                for number in range(rivals):
                    group.start_soon(user, number)

    with (
        patch.object(round_backoff, "BASE_DELAY", pauses.hold),
        patch.object(round_backoff, "MAX_DELAY", pauses.hold_cap),
        patch.object(coordinator, "sign_together", _locked),
    ):
        simulated(everybody)
    if len(ends) < rivals:
        return MOST, MOST
    # Who lost may have finished the winner before its owner did.
    return min(when for when, _ in ends), max(when for when, _ in ends)


def measured(rivals: int, pauses: Pauses, seeds: Sequence[int]) -> str:
    """Median and worst of both."""
    first, last = map(sorted, zip(*(contest(rivals, pauses, seed) for seed in seeds), strict=True))
    middle = len(seeds) // 2
    return f"{first[middle]:.2f} / {first[-1]:.2f}, {last[middle]:.2f} / {last[-1]:.2f}"


if __name__ == "__main__":
    now = Pauses()
    tried = [now, *(replace(now, hold=hold) for hold in (0.0, 0.2))]
    tried += [replace(now, pause=pause) for pause in (0.2, 0.5)]
    print("holds, pauses in s: until one is signed, until all are answered (median / worst)")
    for pauses in tried:
        for rivals in (2, 4, 8):
            print(f"{pauses}: {rivals} rivals: {measured(rivals, pauses, range(30))}", flush=True)
