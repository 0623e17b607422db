"""Members that say anything, and users that send anything that they heard or may sign."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from random import Random
from typing import Any

from fakes.simulator import TIP

from grail.errors import GrailError
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.key_frames import commit_frame, share_frame
from grail.protocol.rounds.certificates import Decision, Proposal, proven
from grail.protocol.rounds.messages import (
    Blocker,
    Commit,
    Evidence,
    Head,
    LockName,
    Message,
    Open,
    Promise,
    Promised,
    Refusal,
    Scope,
    Told,
    Vote,
    Votes,
)
from grail.wire import written

from .ground import Blocks, Rosters, read
from .voter import SHARE

HELPFUL = 0.75
"""How often a liar gives the answer that was asked for, whatever it gave to others."""

REFUSALS = ("InputSpent", "OutpointTaken", "BallotPromised", "RoundTooFar", "EpochBegins", "Busy")


class Liars:
    """All of a schedule: they hear everything, and act as one. `liars` are operators' numbers."""

    def __init__(
        self,
        seed: str,
        rosters: Rosters,
        blocks: Blocks,
        asked: Sequence[Proposal],
        liars: Collection[int],
    ) -> None:
        self._chance = Random(seed)
        self._rosters = rosters
        self._blocks = blocks
        self._asked = asked
        self.liars = frozenset(liars)
        self._heard: defaultdict[tuple[Any, ...], dict[int, Any]] = defaultdict(dict)
        self._decisions: dict[LockName, Decision] = {}

    # What they know

    def hear(self, frame: Frame, raw: bytes) -> None:
        """An honest operator answered."""
        reply = Reply.parse(raw)
        if reply.refusal is not None:
            return
        if frame.kind in {frames.VOTE, frames.BALLOT}:
            self._keep(Vote.parse(reply.body))
        elif frame.kind == frames.OPEN:
            self._keep(Open.parse(reply.body))
        elif frame.kind == frames.PROMISE:
            self._keep(Promised.from_fields(reply.body).promise)
        elif frame.kind == frames.COMMIT:
            self._keep(Commit.parse(reply.body[0]))

    def _keep(self, message: Any) -> None:
        about = type(message), message.head.roster, message.family, message.round
        self._heard[about][message.head.sender] = message

    def _certificate(
        self, kind: type[Message], scope: Scope, of: Proposal, number: int
    ) -> list[Any]:
        """As many messages about a ballot as they have, with their own."""
        found = dict(self._heard[kind, scope.roster, of.family, number])
        for rank in self._ranks(scope):
            found[rank] = self._signed(kind, scope, rank, of, number)
        size = scope.quorum if self._chance.random() < 0.9 else self._chance.randint(0, scope.n)
        senders = self._chance.sample(sorted(found), min(size, len(found)))
        made = [found[sender] for sender in senders]
        if kind is Vote and len(made) == scope.quorum:
            decision = proven(self._rosters.scopes, made)
            self._decisions[decision.name] = decision
        return made

    def _ranks(self, scope: Scope) -> list[int]:
        members = self._rosters.members(scope.epoch)
        return [rank for rank, operator in enumerate(members) if operator in self.liars]

    # What they sign

    def _signed(
        self, kind: type[Message], scope: Scope, rank: int, of: Proposal, number: int
    ) -> Any:
        true = self._blocks.height
        best = replace(TIP, height=self._chance.choice((true, 0, true + 1_000)))
        head = Head(scope.network, scope.roster, scope.configuration, rank, best)
        if kind is Vote:
            made: Any = Vote(head, number, of.family, of.outpoints)
        elif kind is Open:
            made = Open(head, number, of.family)
        elif kind is Commit:
            made = Commit(head, number, of.family, of.outpoints, bytes(32), (b"a liar's nonce",))
        else:
            names = [None, None, *self._decisions]
            told = tuple(Told(each, self._chance.choice(names)) for each in of.outpoints)
            made = Promise(head, number, of.family, told)
        return made.signed(self._rosters.keys[self._rosters.members(scope.epoch)[rank]])

    def _shown(self, promises: Sequence[Promise]) -> list[Votes]:
        named = {told.lock for promise in promises for told in promise.told}
        return [each.votes for name, each in self._decisions.items() if name in named]

    # What they send

    def attack(self) -> Iterator[Frame]:
        """Frames that take a transaction through a round, whatever stands against it.

        Each frame is made when it is due, with the answers to those before it.
        """
        chance, of = self._chance, self._chance.choice(self._asked)
        scope = chance.choice((*self._rosters.scopes, self._rosters.scopes[-1]))
        newest = max((about[3] for about in self._heard), default=0)
        number = chance.choice((0, newest, newest + 1, newest + 2))
        body = of.body
        if number:
            yield frames.open_frame(number, body)
            opener = number % scope.n
            opened = self._heard[Open, scope.roster, of.family, number].get(opener)
            if opened is None and opener in self._ranks(scope):
                opened = self._signed(Open, scope, opener, of, number)
            if opened is not None:
                evidence = Evidence(tuple(self._certificate(Promise, scope, of, number)))
                yield frames.promise_frame(opened, body, evidence)
            promises = self._certificate(Promise, scope, of, number)
            yield frames.ballot_frame(promises, self._shown(promises), body)
        else:
            yield frames.vote_frame(body)
        yield commit_frame(self._certificate(Vote, scope, of, number), body)
        yield share_frame(self._certificate(Commit, scope, of, number), body)

    def answer(self, operator: int, frame: Frame) -> bytes | None:
        """What a liar says when it is asked."""
        chance, newest = self._chance, self._rosters.scopes[-1]
        if chance.random() < HELPFUL:
            try:
                return Reply(written(self._helpful(operator, frame))).serialize()
            except (GrailError, ValueError):
                pass  # it is no member, or cannot say that
        if chance.random() < 0.4:
            return None
        of = chance.choice(self._asked)
        decided = chance.choice([(), *(each.votes for each in self._decisions.values())])
        about = newest.network, newest.configuration, self._rosters.keys[operator].public
        rule, number = chance.choice(REFUSALS), chance.choice((0, 1, 40, chance.getrandbits(31)))
        blocker = Blocker(rule, number, 0, of.family, of.outpoints, of.txid, decided, of.body)
        no = Refusal(*about, frame.subject, rule, "no").signed(self._rosters.keys[operator])
        return Reply(None, no, chance.choice((None, blocker))).serialize()

    def _helpful(self, operator: int, frame: Frame) -> Any:
        scope, body = self._rosters.scopes[-1], frame.body
        rank = self._rosters.members().index(operator)
        if frame.kind == frames.VOTE:
            return self._signed(Vote, scope, rank, read(body), 0)
        if frame.kind == frames.OPEN:
            return self._signed(Open, scope, rank, read(body[1]), body[0])
        if frame.kind == frames.PROMISE:
            promise = self._signed(Promise, scope, rank, read(body[1]), Open.parse(body[0]).round)
            return Promised(promise, tuple(self._shown([promise])))
        if frame.kind == frames.BALLOT:
            return self._signed(Vote, scope, rank, read(body[2]), Promise.parse(body[0][0]).round)
        if frame.kind == frames.COMMIT:
            return [self._signed(Commit, scope, rank, read(body[1]), Vote.parse(body[0][0]).round)]
        return SHARE if frame.kind == frames.SHARE else None
