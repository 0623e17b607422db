"""Collects the operators' promises in one round, and finds out whether they allow votes.

As in Paxos, an operator promises to vote in no lower round, and names the decisions (quorums of
votes) that it has stored, or *locked* (`grail.protocol.rounds.messages`). A rival is another
transaction that spends one of the same outpoints.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from grail.errors import SignatureInvalid
from grail.protocol.rounds.certificates import (
    Decision,
    Proposal,
    allowing,
    check_decision,
    check_locks,
    highest_rival,
    reported_height,
    voted_for,
)
from grail.protocol.rounds.messages import Blocker, Evidence, LockName, Promise, Promised, Scope


@dataclass
class Promises:
    """The operators' answers to a request for promises, for one transaction.

    - `stops`: tells whether a decision still blocks others.
    - `above`: the highest round that an operator promised.
    - `refused`: operators whose promise is blocked by another transaction or round.
    - `lagging`: operators that refused this round as too far ahead, each with the highest round
      that it knows.
    - `late`: operators that refused because a deadline of the request has passed.
    """

    scope: Scope
    wanted: Proposal
    stops: Callable[[Decision], bool]
    above: int
    promised: dict[int, Promised] = field(default_factory=dict)
    refused: set[int] = field(default_factory=set)
    lagging: dict[int, int] = field(default_factory=dict)
    late: set[int] = field(default_factory=set)
    _decisions: dict[LockName, Decision] = field(default_factory=dict)
    _unheard: int = 0

    def take(self, operator: int, told: Promised) -> None:
        """Add a promise. The caller has verified its signature. Raises `Incorrect` or `Refused`."""
        if told.promise.outpoints != self.wanted.outpoints:
            raise SignatureInvalid("promise: the promise is for different outpoints")
        if len(told.decisions) != len({entry.lock for entry in told.promise.told} - {None}):
            raise SignatureInvalid(
                "promise: the attached decisions do not match those listed in the promise"
            )
        decisions = self._verify_decisions(told)
        check_locks(self.scope, told.promise, decisions)
        self._decisions.update(decisions)
        self.promised[operator] = told

    def refuse(self, operator: int, blocker: Blocker) -> None:
        """Record that another transaction or round blocks an operator's promise."""
        self.refused.add(operator)
        self.above = max(self.above, blocker.promised)
        if blocker.rule == "RoundTooFar":
            self.lagging[operator] = blocker.promised

    def allowing(self, *, doubted: bool = False) -> dict[int, Promise]:
        """Return the promises that together allow votes.

        With `doubted`, a promise counts even if it names a decision that cannot be verified here.
        """
        promises = {operator: answer.promise for operator, answer in self.promised.items()}
        credible = promises if doubted else _filter_credible_promises(promises, self.scope)
        return allowing(credible, self._decisions, self.wanted.family, self.stops)

    def patient(self) -> bool:
        """Whether operators that have not answered yet get the full time to answer.

        They get it until a quorum has promised. After that, they get it only while a rival blocks
        the vote, and so few operators name this rival that they may all be liars.
        """
        allowing_count = len(self.allowing())
        quorum = self.scope.quorum
        blocking_count = len(self.promised) - allowing_count
        return len(self.promised) < quorum or (
            allowing_count < quorum and blocking_count <= self.scope.spare
        )

    def hopeless(self, unheard: int) -> bool:
        """Whether to stop waiting for the `unheard` operators that have not answered yet.

        Operators that refused because they lag behind, or because the request is too late, may
        still promise. They promise once they see more than `scope.spare` promises of others,
        because at least one of those promises is from an honest operator.
        """
        self._unheard, quorum = unheard, self.scope.quorum
        if len(self.promised) + unheard >= quorum:
            return False
        possible = len(self.promised) + len(self.late | self.lagging.keys())
        can_convince = len(self.promised) > self.scope.spare and possible >= quorum
        return possible + unheard < quorum or can_convince

    def to_convince(self) -> tuple[int, ...]:
        """Return the operators that may still promise once they see the others' promises."""
        if len(self.promised) >= self.scope.quorum:
            return ()
        return (*self.lagging, *sorted(self.late))

    @property
    def evidence(self) -> Evidence:
        """The promises so far, as evidence for other operators."""
        return Evidence(tuple(answer.promise for answer in self.promised.values()))

    @property
    def alive(self) -> int:
        """The number of operators that answered, or that may still answer.

        Operators that refused the request as too late do not count, because another round would not
        change their answers.
        """
        return len(self.promised.keys() | self.refused) + self._unheard

    def rival(self) -> tuple[Decision, list[int]] | None:
        """Return the highest decision for a conflicting transaction, and who has locked it.

        Returns None if there is no such decision, or if fewer operators than a quorum have
        promised.
        """
        promises = [answer.promise for answer in self.promised.values()]
        decision = highest_rival(promises, self._decisions, self.wanted.family, self.stops)
        if decision is None or len(promises) < self.scope.quorum:
            return None
        return decision, self._find_lock_holders(decision)

    def has_lapsed(self, decision: Decision) -> bool:
        """Whether a block has come since a decision, by the heights in the promises."""
        promises = (answer.promise for answer in self.promised.values())
        return decision.lapsed(self.scope, reported_height(promises, self.scope.spare))

    def is_binding(self, decision: Decision) -> bool:
        """Whether an honest operator may hold this decision as a lock that blocks conflicts.

        An enclave names no lapsed lock. But a liar may, and so does an enclave of release 0.3.
        """
        return (
            not self.has_lapsed(decision)
            or len(self._find_lock_holders(decision)) > self.scope.spare
        )

    def has_own_lock(self) -> bool:
        """Whether the promises name a binding lock for the wanted transaction itself."""
        own_decisions = (
            decision
            for decision in self._decisions.values()
            if decision.family == self.wanted.family
        )
        return any(map(self.is_binding, own_decisions))

    def _find_lock_holders(self, decision: Decision) -> list[int]:
        return [
            operator
            for operator, answer in self.promised.items()
            if any(entry.lock == decision.name for entry in answer.promise.told)
        ]

    def _verify_decisions(self, promised: Promised) -> dict[LockName, Decision]:
        """Return the decisions in a promise, verified as far as a client can.

        A client cannot verify decisions of earlier rosters (sets of operators). Enclaves verify
        those decisions, and the present roster votes again on their transactions before it signs
        them.
        """
        decisions = {}
        for votes in promised.decisions:
            if not votes:
                continue
            first = votes[0]
            proposal = voted_for(votes[0])
            if first.head.roster == self.scope.roster:
                decision = check_decision(self.scope, votes, proposal)
            else:
                earlier_epoch = self.scope.epoch - 1
                decision = Decision(
                    earlier_epoch, first.round, first.family, first.outpoints, votes
                )
            decisions[decision.name] = decision
        return decisions


def _filter_credible_promises(promises: Mapping[int, Promise], scope: Scope) -> dict[int, Promise]:
    """Leave out the promises that may name a decision which does not exist.

    A coordinator cannot verify a decision of an earlier roster, and enclaves refuse a whole set of
    promises if one promise names a false decision. So a decision of an earlier roster counts only
    if enough operators name it that at least one of them is honest.
    """
    locks = {
        operator: {entry.lock for entry in promise.told} for operator, promise in promises.items()
    }
    lock_counts = Counter(lock for operator_locks in locks.values() for lock in operator_locks)
    return {
        operator: promise
        for operator, promise in promises.items()
        if all(
            lock is None or lock.roster == scope.roster or lock_counts[lock] > scope.spare
            for lock in locks[operator]
        )
    }
