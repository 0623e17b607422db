"""One operator's voting state in one epoch, and the rules that change it.

This is the acceptor of a protocol like Paxos, and each enclave runs it. In each epoch, a fixed
roster of n operators decides, with a quorum of q. A later ballot (attempt to agree) can replace a
vote, but nothing can take back a signature. So operators vote first, and sign later. An operator
signs a transaction only after a quorum has voted for it in one ballot. Such votes are called a
decision. Before the operator signs, it locks the decision: it stores the decision, and signs
nothing else for the same outputs unless a higher ballot decides otherwise.

A lock lasts until the next block. Then it has *lapsed*: it blocks nothing, but its own transaction
can still be signed. So a transaction that never confirms cannot freeze a coin. From then on the
hosts' mempools protect a published transaction, and Bitcoin confirms at most one spend of a coin.

Operators vote for a family: all versions of a transaction that differ only in the amount of the
change output. Guarded outpoints are those that only the quorum can spend. A vote, promise or lock
always covers all guarded outpoints of its transaction. A refusal changes nothing (threat S34). The
same request gets the same answer again.

A ballot is a round's number and a family. Voting begins in round 0. Before a later round, operators
promise to vote in no lower ballot. The answer to a request is a signed message or a `Blocker`. A
`Blocker` names the ballot or the rival (a conflicting transaction) that blocks the request, and has
what the caller needs to get the rival signed.

`take_changes` returns what a call has changed. The enclave stores these changes before it sends the
answer, and `restore` loads them after a restart. So a restart forgets no vote, promise or lock, and
needs no help from other operators. The rules are in docs/internals/protocol.md, section 10.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from grail.codec import encode
from grail.crypto.schnorr import KeyPair
from grail.errors import Refused, SignatureInvalid
from grail.protocol.rounds import stored
from grail.protocol.rounds.certificates import (
    NO_TXID,
    Decision,
    Permit,
    Proposal,
    check_decision,
    check_package,
    check_promises,
    promised_round,
    proven,
)
from grail.protocol.rounds.memory import NO_BALLOT, Memory, OutpointState
from grail.protocol.rounds.messages import (
    BestHeader,
    Blocker,
    Commit,
    Commitments,
    Evidence,
    Family,
    Head,
    LockName,
    Open,
    Promise,
    Promised,
    Scope,
    Told,
    Vote,
    Votes,
)
from grail.types import XOnlyKey


@dataclass
class Acceptor:
    """The voting state of one operator under one roster. It is not thread-safe.

    - `scopes`: the `Scope` of each known epoch, with this epoch's scope last. A `Scope` is the
      context in which the messages of one roster are valid.
    - `height`: returns the height of this enclave's chain.
    - `expelled`: returns the keys of operators whose messages no longer count.
    """

    scopes: tuple[Scope, ...]
    key: KeyPair = field(repr=False)
    height: Callable[[], int] = field(repr=False)
    expelled: Callable[[], Collection[XOnlyKey]] = field(default=frozenset, repr=False)
    index: int = field(init=False)
    memory: Memory = field(init=False, default_factory=Memory, repr=False)

    def __post_init__(self) -> None:
        self.index = self.scope.index(self.key.public)

    @property
    def scope(self) -> Scope:
        """The scope of this epoch."""
        return self.scopes[-1]

    # State that survives a restart

    def take_changes(self) -> dict[bytes, bytes | None]:
        """Return the changed values by name, for storage. None stands for a deleted value."""
        return stored.taken(self.memory)

    def restore(self, values: Iterable[tuple[bytes, bytes]]) -> None:
        """Load the values that an earlier process stored. Raises `DecodeError`."""
        self.memory = stored.restored(values, self.scopes)

    # Rules 1 to 5

    def vote(self, proposal: Proposal, best: BestHeader) -> Vote | Blocker:
        """Rule 1: vote in round 0, or return what blocks the vote. Raises `Refused`."""
        states, family = self.memory.places(proposal), proposal.family
        blocker = self._find_own_lock(proposal) or self._find_conflicting_lock(proposal)
        if blocker is not None:
            return blocker
        if not all(state.voted == family for state in states):
            if any(state.voted not in (None, family) for state in states):
                return self._report_conflict(
                    "RivalVoted", [state.voted for state in states], proposal
                )
            if any(state.promised != NO_BALLOT for state in states):
                return self._report_higher_promise(proposal)
            self.memory.check_room(proposal)
            for state in self.memory.change(proposal):
                state.voted = family
        return Vote(self.head(best), 0, family, proposal.outpoints).signed(self.key)

    def open(
        self, number: int, proposal: Proposal, best: BestHeader, shown: Sequence[Promise] = ()
    ) -> Open | Blocker:
        """Open round `number` for this transaction. Rivals then cannot open the same round.

        `shown` are promises of other operators. They prove which round these operators have
        reached. Raises `Refused` NotOpener if another operator has to open this round.
        """
        if number < 1 or number % self.scope.n != self.index:
            raise Refused(
                "NotOpener",
                f"round {number} is not opened by operator {self.index}",
                got=str(number),
                expected=f"a round r with r mod {self.scope.n} = {self.index}",
            )
        states, family = self.memory.places(proposal), proposal.family
        opened = [state.opened[1] for state in states if state.opened[0] == number]
        if any(other != family for other in opened):
            locked = self._find_conflicting_lock(proposal)
            return locked or self._report_conflict("RoundOpened", opened, proposal)
        if self._is_too_far_ahead(number, proposal, shown):
            return Blocker("RoundTooFar", self._get_highest_round(states))
        self.memory.check_room(proposal)
        for state in self.memory.change(proposal):
            state.opened = max(state.opened, (number, family))
        return Open(self.head(best), number, family).signed(self.key)

    def promise(
        self, opened: Open, proposal: Proposal, best: BestHeader, shown: Sequence[Promise] = ()
    ) -> Promised | Blocker:
        """Rule 2: promise a ballot higher than all earlier ones, and name this operator's locks.

        If the round's number exceeds the highest one known here by more than n, the request must
        prove that others are that far ahead. For this, `shown` must have the promises of more than
        n - q members, so that at least one promise is from an honest member. Raises `Refused`
        NotOpened if `opened` is invalid or for another transaction.
        """
        self._check_open(opened, proposal)
        states, ballot = self.memory.places(proposal), (opened.round, opened.family)
        if (locked := self._find_own_lock(proposal, opened.round)) is not None:
            return locked
        if not all(state.promised == ballot for state in states):
            if any(state.promised >= ballot for state in states):
                return self._find_conflicting_lock(proposal) or self._report_higher_promise(
                    proposal
                )
            if self._is_too_far_ahead(opened.round, proposal, shown):
                return Blocker("RoundTooFar", self._get_highest_round(states))
            self.memory.check_room(proposal)
            states = self.memory.change(proposal)
            for state in states:
                state.promised = ballot
        locks = [self._get_live_lock(state) for state in states]
        entries = tuple(
            Told(outpoint, None if lock is None else lock.name)
            for outpoint, lock in zip(proposal.outpoints, locks, strict=True)
        )
        promise = Promise(self.head(best), opened.round, opened.family, entries).signed(self.key)
        lock_votes = {lock.family: lock.votes for lock in locks if lock is not None}
        return Promised(promise, tuple(lock_votes.values()))

    def ballot(
        self,
        promises: Sequence[Promise],
        shown: Sequence[Votes],
        proposal: Proposal,
        best: BestHeader,
    ) -> Vote | Blocker:
        """Rule 3: vote in a ballot if the promises of a quorum allow it.

        `shown` are the votes of the decisions that the promises name. Raises `Refused` NotPromised
        or BallotBlocked.
        """
        permit = self._check_promises(promises, shown, proposal)
        states, ballot = self.memory.places(proposal), (permit.round, permit.family)
        if any(state.promised > ballot for state in states):
            return self._report_higher_promise(proposal)
        if any(state.promised < ballot for state in states):
            self.memory.check_room(proposal)
            for state in self.memory.change(proposal):
                state.promised = ballot
        vote = Vote(self.head(best), permit.round, permit.family, proposal.outpoints)
        return vote.signed(self.key)

    def lock(self, votes: Sequence[Vote], proposal: Proposal) -> Decision | Blocker:
        """Rule 4: lock a decision of this epoch. Raises `Refused` NotDecided.

        The operator can lock a decision even if it did not vote for it. Only a higher decision can
        replace a lock, and a lapsed decision replaces only lapsed locks.
        """
        decision = check_decision(self.scope, votes, proposal, self.expelled())
        states = self.memory.places(proposal)
        existing = self.memory.locks.get(proposal.family)
        if existing is not None and existing.ballot == decision.ballot:
            return existing
        ballot = (decision.round, decision.family) if decision.round else NO_BALLOT
        if any(state.promised > ballot for state in states):
            locked = self._find_own_lock(proposal) or self._find_conflicting_lock(proposal)
            return locked or self._report_higher_promise(proposal)
        if not self._is_blocking(decision) and (locked := self._find_conflicting_lock(proposal)):
            return locked
        self.memory.check_room(proposal)
        self.memory.lock(decision, proposal, ballot)
        if not self._is_blocking(
            decision
        ):  # anybody can show old decisions, as many as he has kept
            self.prune(kept=decision.family)
        return decision

    def commit(
        self, decision: Decision, dealing: bytes, nonces: Commitments, best: BestHeader
    ) -> Commit:
        """Return the signed message that offers these nonces for signing a locked decision."""
        ballot = decision.round, decision.family, decision.outpoints
        return Commit(self.head(best), *ballot, dealing, nonces).signed(self.key)

    def check_package(self, commits: Sequence[Commit], proposal: Proposal) -> Decision:
        """Rule 5: check the signers' nonces (`commits`), and return the decision that they sign.

        An operator signs only after this check. Raises `Refused` NotCommitted.
        """
        number = check_package(self.scope, commits, proposal, self.expelled())
        lock = self.memory.locks.get(proposal.family)
        expected = self.scope.epoch, number, proposal.family
        senders = {commit.head.sender for commit in commits}
        if lock is None or lock.ballot != expected or self.index not in senders:
            raise Refused(
                "NotCommitted",
                "this operator has locked no such decision, or is not in the package",
                got=f"round {number}",
                expected="none" if lock is None else f"round {lock.round}",
            )
        return lock

    def began_before(self, proposal: Proposal, evidence: Evidence) -> bool:
        """Whether a transaction was accepted earlier, so that its deadlines need no new check.

        This is true if this operator voted for the transaction, promised it or locked it. It is
        also true if `evidence` has a decision for it, or promises by so many members that at least
        one of them is honest. An honest member makes a promise only after it has checked the
        transaction.
        """
        family = proposal.family
        if any(family in (p.voted, p.promised[1], p.lock) for p in self.memory.places(proposal)):
            return True
        if evidence.votes:
            return proven(self.scopes, evidence.votes).family == family
        promises = [promise for promise in evidence.promises if promise.family == family]
        return self._find_proven_round(promises, proposal) > 0

    def body(self, family: Family) -> Blocker | None:
        """Return a transaction's signing request and decision, so that anyone can get it signed."""
        if family not in self.memory.known:
            return None
        return self._build_blocker("Body", 0, family)

    def prune(self, kept: Family | None = None) -> None:
        """Delete the oldest lapsed locks, except `kept`, if there are many."""
        lapsed = [lock for lock in self.memory.locks.values() if not self._is_blocking(lock)]
        spare = self.scope.spare
        lapsed.sort(key=lambda lock: (lock.family == kept, lock.height(spare)), reverse=True)
        self.memory.prune([lock.family for lock in lapsed])

    def head(self, best: BestHeader) -> Head:
        """Return the head of a message by this operator."""
        scope = self.scope
        return Head(scope.network, scope.roster, scope.configuration, self.index, best)

    def state_hash(self) -> bytes:
        """Return a digest of the state that the rules use. A refusal does not change it."""
        return hashlib.sha256(encode(self.memory.state())).digest()

    # Helpers of the rules. They do not change the state.

    def _check_open(self, opened: Open, proposal: Proposal) -> None:
        try:
            opened.verify(self.scope)
        except SignatureInvalid as exc:
            raise Refused("NotOpened", str(exc)) from exc
        if opened.round < 1 or opened.head.sender != opened.round % self.scope.n:
            raise Refused(
                "NotOpened",
                f"operator {opened.head.sender} does not open round {opened.round}",
                got=str(opened.head.sender),
                expected=str(opened.round % self.scope.n),
            )
        if opened.family != proposal.family:
            raise Refused(
                "NotOpened",
                "the round is open for another transaction",
                got=opened.family.hex(),
                expected=proposal.family.hex(),
            )

    def _check_promises(
        self, promises: Sequence[Promise], shown: Sequence[Votes], proposal: Proposal
    ) -> Permit:
        """Check the promises, and the decisions in `shown` that the promises name.

        The promises are checked first, because forged promises could name a thousand decisions, and
        checking those would take long (threat S33).
        """
        expelled = self.expelled()
        promised_round(self.scope, promises, proposal, expelled)
        named = {entry.lock for promise in promises for entry in promise.told if entry.lock}
        decisions: dict[LockName, Decision] = {}
        for votes in shown:
            name = (
                LockName(votes[0].head.roster, votes[0].round, votes[0].family) if votes else None
            )
            if name is not None and name in named and name not in decisions:
                with suppress(Refused):  # a liar may show false votes beside the real ones
                    decisions[name] = proven(self.scopes, votes)
        return check_promises(
            self.scope, promises, proposal, decisions, stops=self._is_blocking, expelled=expelled
        )

    def _is_blocking(self, lock: Decision) -> bool:
        """Rule 6: whether a decision blocks rivals. It does in its epoch, until the next block."""
        return not lock.lapsed(self.scope, self.height())

    def _get_live_lock(self, state: OutpointState) -> Decision | None:
        lock = None if state.lock is None else self.memory.locks[state.lock]
        return lock if lock is not None and self._is_blocking(lock) else None

    def _find_conflicting_lock(self, proposal: Proposal) -> Blocker | None:
        locks = [self._get_live_lock(state) for state in self.memory.places(proposal)]
        conflicts = [lock for lock in locks if lock is not None and lock.family != proposal.family]
        if not conflicts:
            return None
        highest = max(conflicts, key=lambda lock: lock.ballot)
        promised = self._get_highest_round(self.memory.places(proposal))
        return self._build_blocker("OutpointTaken", promised, highest.family)

    def _find_own_lock(self, proposal: Proposal, min_round: int = 0) -> Blocker | None:
        """Return the transaction's own decision if it was locked in round `min_round` or later."""
        lock = self.memory.locks.get(proposal.family)
        if lock is None or lock.epoch != self.scope.epoch or lock.round < min_round:
            return None
        promised = self._get_highest_round(self.memory.places(proposal))
        return self._build_blocker("AlreadyDecided", promised, proposal.family)

    def _get_highest_round(self, states: Sequence[OutpointState]) -> int:
        return max(max(state.promised[0], state.opened[0]) for state in states)

    def _is_too_far_ahead(self, number: int, proposal: Proposal, shown: Sequence[Promise]) -> bool:
        known = self._get_highest_round(self.memory.places(proposal))
        if number <= known + self.scope.n:
            return False
        return number > max(known, self._find_proven_round(shown, proposal)) + self.scope.n

    def _find_proven_round(self, promises: Sequence[Promise], proposal: Proposal) -> int:
        """Return the highest round that more than n - q operators promised, or 0."""
        rounds: dict[int, int] = {}
        for promise in promises:
            if set(promise.outpoints).isdisjoint(proposal.outpoints):
                continue
            try:
                promise.verify(self.scope)
            except SignatureInvalid as exc:
                raise Refused("NotPromised", f"evidence does not verify: {exc}") from exc
            sender = promise.head.sender
            rounds[sender] = max(rounds.get(sender, 0), promise.round)
        faulty = self.scope.spare
        return sorted(rounds.values(), reverse=True)[faulty] if len(rounds) > faulty else 0

    def _report_higher_promise(self, proposal: Proposal) -> Blocker:
        highest = max(state.promised for state in self.memory.places(proposal))
        return self._report_conflict("BallotPromised", [highest[1]], proposal)

    def _report_conflict(
        self, rule: str, families: Sequence[Family | None], proposal: Proposal
    ) -> Blocker:
        promised = self._get_highest_round(self.memory.places(proposal))
        for family in families:
            if family is not None and family != proposal.family and family in self.memory.known:
                return self._build_blocker(rule, promised, family)
        return Blocker(rule, promised)

    def _build_blocker(self, rule: str, promised: int, family: Family) -> Blocker:
        proposal, lock = self.memory.known[family], self.memory.locks.get(family)
        return Blocker(
            rule,
            promised,
            0 if lock is None else lock.round,
            family,
            proposal.outpoints,
            None if proposal.txid == NO_TXID else proposal.txid,
            () if lock is None else lock.votes,
            proposal.body,
        )
