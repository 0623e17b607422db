"""What a member's enclave makes of each request, in each state of its records.

A member's state here is what its host has on disk. Each request meets an enclave that has just
started from that, so a search is one over restarts at any moment, too. The real `Acceptor` answers. A
request that meets the same records at the same height again gets the same answer from memory.

Members differ in their keys alone, so the first one plays them all. What they say is a `Said`: the
fields of a message without its sender. `message` signs it in any member's name, and a liar signs
whatever it likes. Heights are counted from the tip at which a search begins.
"""

from __future__ import annotations

import functools
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from fakes import simulator

from grail.errors import Refused
from grail.protocol.rounds.certificates import Decision, Proposal
from grail.protocol.rounds.messages import (
    BestHeader,
    Blocker,
    Commit,
    Head,
    Open,
    Promise,
    Promised,
    Told,
    Vote,
    Votes,
)
from grail.protocol.rounds.voting import Acceptor

Decided = tuple[int, str, tuple[int, ...]]
"""Votes of one ballot: round, rival, and the height in each vote. Those of a quorum are a decision."""

Said = tuple[Any, ...]
"""What a message says, or the answer to a request:

    ("vote", round, rival, height)
    ("promise", round, rival, (Decided or None, for each outpoint))
    ("commit", round, rival)
    ("share", the commits of the package)
    ("blocked", rule, highest round promised, the rival's own decision or None)
    ("refused", rule)
"""

Records = frozenset[Any]


def _tip(height: int) -> BestHeader:
    return replace(simulator.TIP, height=simulator.TIP.height + height)


@dataclass(eq=False)
class Members:
    """The members of one roster. A new roster begins without locks, so one is enough."""

    n: int
    quorum: int
    rivals: Mapping[str, Proposal]

    def __post_init__(self) -> None:
        self.names = {of.family: name for name, of in self.rivals.items()}
        self.keys = simulator.keys(self.n)
        self.scope = simulator.scope(self.n, self.quorum)
        self.message = functools.cache(self._message)
        self.decision = functools.cache(self._decision)
        self.step = functools.cache(self._step)

    # Messages

    def _message(self, said: Said, sender: int) -> Any:
        """The signed message of a member that says this."""
        scope, key = self.scope, self.keys[sender]
        kind, number, name, *rest = said
        best = _tip(rest[0] if kind == "vote" else 0)
        head = Head(scope.network, scope.roster, scope.configuration, sender, best)
        of = self.rivals[name]
        match kind:
            case "vote":
                return Vote(head, number, of.family, of.outpoints).signed(key)
            case "open":
                return Open(head, number, of.family).signed(key)
            case "commit":
                return Commit(head, number, of.family, of.outpoints, bytes(32), ()).signed(key)
        locks = [None if lock is None else self.decision(lock).name for lock in rest[0]]
        told_of = tuple(map(Told, of.outpoints, locks))
        return Promise(head, number, of.family, told_of).signed(key)

    def _decision(self, decided: Decided) -> Decision:
        """A decision, by the votes of the first members."""
        number, name, heights = decided
        votes = self.certificate(tuple(("vote", number, name, height) for height in heights))
        of = self.rivals[name]
        return Decision(0, number, of.family, of.outpoints, tuple(votes))

    def certificate(self, said: tuple[Said, ...]) -> list[Any]:
        """Messages that say this, each by another member, from the first one on."""
        return [self.message(each, sender) for sender, each in enumerate(said)]

    def _decided(self, votes: Votes) -> Decided:
        heights = tuple(vote.head.best.height - simulator.TIP.height for vote in votes)
        return votes[0].round, self.names[votes[0].family], heights

    # Requests

    def _step(self, records: Records, request: Said, height: int) -> tuple[Records, Said]:
        """The records after a request, and the answer."""
        acceptor = Acceptor((self.scope,), self.keys[0], lambda: _tip(height).height)
        acceptor.restore(sorted(records))
        try:
            said = self._ask(acceptor, height, *request)
        except Refused as exc:
            return records, ("refused", exc.rule)
        kept = dict(records) | acceptor.take_changes()
        return frozenset(pair for pair in kept.items() if pair[1] is not None), said

    def _ask(self, acceptor: Acceptor, height: int, kind: str, *asked: Any) -> Said:
        """Ask for a vote, a promise, a lock or a share. Raises `Refused`."""
        number, name, *shown = asked
        of = self.rivals[name]
        match kind:
            case "vote":
                answer: Any = acceptor.vote(of, _tip(height))
            case "promise":
                opened = self.message(("open", number, name), number % self.n)
                promises = self.certificate(shown[0]) if shown else ()
                answer = acceptor.promise(opened, of, _tip(0), promises)
            case "ballot":
                decisions = [self.decision(each).votes for each in shown[1]]
                answer = acceptor.ballot(self.certificate(shown[0]), decisions, of, _tip(height))
            case "lock":
                answer = acceptor.lock(self.decision((number, name, shown[0])).votes, of)
                if isinstance(answer, Decision):
                    answer = acceptor.commit(answer, bytes(32), (), _tip(0))
            case "share":
                acceptor.check_package(self.certificate(shown[0]), of)
                return "share", tuple(sorted(shown[0]))
        return self._said(answer, height)

    def _said(self, answer: Any, height: int) -> Said:
        """An answer without its sender. Nothing else may be in it."""
        if isinstance(answer, Blocker):
            own = self._decided(answer.decision) if answer.rule == "AlreadyDecided" else None
            return "blocked", answer.rule, answer.promised, own
        more: tuple[Any, ...] = (height,) if isinstance(answer, Vote) else ()
        if isinstance(answer, Promised):
            locks = {votes[0].family: self._decided(votes) for votes in answer.decisions}
            answer = answer.promise
            more = (tuple(told.lock and locks[told.lock.family] for told in answer.told),)
        said: Said = answer.KIND, answer.round, self.names[answer.family], *more
        same = answer.digest() == self.message(said, 0).digest()
        assert same, "a message says more than it is taken for"
        return said
