"""A member shows a decision that nobody locked, with a request that no enclave admits."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from types import SimpleNamespace
from unittest.mock import patch

import anyio
from contest import Hosts, _locked
from fakes import simulator
from fakes.simulator import NFT, TIP, keys, proposal, scope, simulated, voted

from grail.protocol.requests import frames
from grail.protocol.requests.frames import Evidence, Frame, Reply, Request, written
from grail.protocol.rounds.certificates import Proposal
from grail.protocol.rounds.messages import Blocker, LockName, Open, Promise, Promised, Told
from grail.quorum import coordinator
from grail.quorum.asking import Operators
from grail.quorum.coordinator import Coordinator
from grail.wire import read

OLD, NEW = proposal("old", "a"), proposal("new", "a")
SPOILED = OLD.body + b"!"
"""The old transaction, with evidence that proves nothing."""

LIAR, SLOW = 0, range(12, 16)


def read_request(body: bytes) -> Proposal:
    return replace(OLD, body=body) if body == SPOILED else simulator.read(body)


class WithLiar(Hosts):
    """One lies, and four are slower than a coordinator waits for those that may not matter."""

    def __init__(self) -> None:
        super().__init__(Random(1))
        self._votes = tuple(voted(self._acceptors[:12], OLD))

    async def ask(self, operator: int, frame: Frame) -> Reply:
        if frame.kind == frames.PROMISE and operator in SLOW:
            await anyio.sleep(1.5)
        return await super().ask(operator, frame)

    async def _answer(self, operator: int, frame: Frame) -> Reply:
        if SPOILED in frame.raw:
            return self._refusal(operator, frame, "HistoryInvalid", None)
        if operator == LIAR and frame.kind == frames.BODY:
            about = OLD.family, OLD.outpoints, OLD.txid, self._votes, SPOILED
            return Reply(written(Blocker("Body", 0, 0, *about)))
        if operator == LIAR and frame.kind == frames.PROMISE:
            opened, _, _ = read(tuple[Open, Request, Evidence], frame.body, "promise")
            told = tuple(Told(each, LockName(NFT, 0, OLD.family)) for each in NEW.outpoints)
            head = self._acceptors[LIAR].head(TIP)
            made = Promise(head, opened.round, opened.family, told).signed(keys(16)[LIAR])
            return Reply(written(Promised(made, (self._votes,))))
        return await super()._answer(operator, frame)


def test_S16_S17_one_liar_with_an_old_decision_takes_no_outpoint() -> None:
    """The user heard OutpointTaken, by a transaction that can never be signed."""

    async def main() -> float:
        operators = Operators(scope(), WithLiar(), chance=Random(2))

        def job(body: bytes) -> SimpleNamespace:
            return SimpleNamespace(proposal=read_request(body))

        done = await Coordinator(operators, job).complete(job(NEW.body))  # type: ignore[arg-type]
        assert done.decision.family == NEW.family
        return anyio.current_time()

    with patch.object(coordinator, "sign_together", _locked):
        assert simulated(main) < 5


class WithManyDecisions(Hosts):
    """One host answers first, and shows another old decision beside each refusal."""

    def __init__(self) -> None:
        super().__init__(Random(1))
        self.shown = 0

    async def ask(self, operator: int, frame: Frame) -> Reply:
        if operator != LIAR or frame.kind not in (frames.VOTE, frames.OPEN, frames.PROMISE):
            return await super().ask(operator, frame)
        self.shown += 1
        old = proposal(f"old {self.shown}", chr(0x100 + self.shown))
        votes = tuple(voted(self._acceptors[:12], old))
        about = old.family, old.outpoints, old.txid, votes, old.body
        return self._refusal(operator, frame, "RivalVoted", Blocker("RivalVoted", 0, 0, *about))


def test_S16_one_host_with_many_old_decisions_costs_one_round() -> None:
    hosts = WithManyDecisions()

    async def main() -> None:
        def job(body: bytes) -> SimpleNamespace:
            return SimpleNamespace(proposal=simulator.read(body), finalised=lambda _: None)

        operators = Operators(scope(), hosts, chance=Random(2))
        done = await Coordinator(operators, job).complete(job(NEW.body))  # type: ignore[arg-type]
        assert done.decision.family == NEW.family

    with patch.object(coordinator, "sign_together", _locked):
        simulated(main)
    assert 0 < hosts.shown < 10
