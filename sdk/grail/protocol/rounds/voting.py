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
needs no help from other operators. The rules are in docs/reference/protocol.md, section 10.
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
        places, name = self.memory.places(proposal), proposal.family
        blocker = self._locked_here(proposal) or self._lock_in_the_way(proposal)
        if blocker is not None:
            return blocker
        if not all(place.voted == name for place in places):
            if any(place.voted not in (None, name) for place in places):
                return self._blocked_by("RivalVoted", [place.voted for place in places], proposal)
            if any(place.promised != NO_BALLOT for place in places):
                return self._promised_more(proposal)
            self.memory.check_room(proposal)
            for place in self.memory.change(proposal):
                place.voted = name
        return Vote(self.head(best), 0, name, proposal.outpoints).signed(self.key)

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
        places, name = self.memory.places(proposal), proposal.family
        opened = [place.opened[1] for place in places if place.opened[0] == number]
        if any(other != name for other in opened):
            locked = self._lock_in_the_way(proposal)
            return locked or self._blocked_by("RoundOpened", opened, proposal)
        if self._too_far(number, proposal, shown):
            return Blocker("RoundTooFar", self._highest_round(places))
        self.memory.check_room(proposal)
        for place in self.memory.change(proposal):
            place.opened = max(place.opened, (number, name))
        return Open(self.head(best), number, name).signed(self.key)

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
        places, ballot = self.memory.places(proposal), (opened.round, opened.family)
        if (locked := self._locked_here(proposal, opened.round)) is not None:
            return locked
        if not all(place.promised == ballot for place in places):
            if any(place.promised >= ballot for place in places):
                return self._lock_in_the_way(proposal) or self._promised_more(proposal)
            if self._too_far(opened.round, proposal, shown):
                return Blocker("RoundTooFar", self._highest_round(places))
            self.memory.check_room(proposal)
            places = self.memory.change(proposal)
            for place in places:
                place.promised = ballot
        locks = [self._live_lock(place) for place in places]
        told = tuple(
            Told(outpoint, None if lock is None else lock.name)
            for outpoint, lock in zip(proposal.outpoints, locks, strict=True)
        )
        made = Promise(self.head(best), opened.round, opened.family, told).signed(self.key)
        named = {lock.family: lock.votes for lock in locks if lock is not None}
        return Promised(made, tuple(named.values()))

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
        permit = self._permitted(promises, shown, proposal)
        places, ballot = self.memory.places(proposal), (permit.round, permit.family)
        if any(place.promised > ballot for place in places):
            return self._promised_more(proposal)
        if any(place.promised < ballot for place in places):
            self.memory.check_room(proposal)
            for place in self.memory.change(proposal):
                place.promised = ballot
        vote = Vote(self.head(best), permit.round, permit.family, proposal.outpoints)
        return vote.signed(self.key)

    def lock(self, votes: Sequence[Vote], proposal: Proposal) -> Decision | Blocker:
        """Rule 4: lock a decision of this epoch. Raises `Refused` NotDecided.

        The operator can lock a decision even if it did not vote for it. Only a higher decision can
        replace a lock, and a lapsed decision replaces only lapsed locks.
        """
        decision = check_decision(self.scope, votes, proposal, self.expelled())
        places = self.memory.places(proposal)
        held = self.memory.locks.get(proposal.family)
        if held is not None and held.ballot == decision.ballot:
            return held
        ballot = (decision.round, decision.family) if decision.round else NO_BALLOT
        if any(place.promised > ballot for place in places):
            locked = self._locked_here(proposal) or self._lock_in_the_way(proposal)
            return locked or self._promised_more(proposal)
        if not self._stops(decision) and (locked := self._lock_in_the_way(proposal)):
            return locked
        self.memory.check_room(proposal)
        self.memory.lock(decision, proposal, ballot)
        if not self._stops(decision):  # anybody can show old decisions, as many as he has kept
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
        wanted = self.scope.epoch, number, proposal.family
        senders = {commit.head.sender for commit in commits}
        if lock is None or lock.ballot != wanted or self.index not in senders:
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
        name = proposal.family
        if any(name in (p.voted, p.promised[1], p.lock) for p in self.memory.places(proposal)):
            return True
        if evidence.votes:
            return proven(self.scopes, evidence.votes).family == name
        for_it = [promise for promise in evidence.promises if promise.family == name]
        return self._proven_round(for_it, proposal) > 0

    def body(self, family: Family) -> Blocker | None:
        """Return a transaction's signing request and decision, so that anyone can get it signed."""
        if family not in self.memory.known:
            return None
        return self._told("Body", 0, family)

    def prune(self, kept: Family | None = None) -> None:
        """Delete the oldest lapsed locks, except `kept`, if there are many."""
        lapsed = [lock for lock in self.memory.locks.values() if not self._stops(lock)]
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

    def _permitted(
        self, promises: Sequence[Promise], shown: Sequence[Votes], proposal: Proposal
    ) -> Permit:
        """Check the promises, and the decisions in `shown` that the promises name.

        The promises are checked first, because forged promises could name a thousand decisions, and
        checking those would take long (threat S33).
        """
        out = self.expelled()
        promised_round(self.scope, promises, proposal, out)
        named = {told.lock for promise in promises for told in promise.told if told.lock}
        decisions: dict[LockName, Decision] = {}
        for votes in shown:
            name = (
                LockName(votes[0].head.roster, votes[0].round, votes[0].family) if votes else None
            )
            if name is not None and name in named and name not in decisions:
                with suppress(Refused):  # a liar may show false votes beside the real ones
                    decisions[name] = proven(self.scopes, votes)
        return check_promises(
            self.scope, promises, proposal, decisions, stops=self._stops, expelled=out
        )

    def _stops(self, lock: Decision) -> bool:
        """Rule 6: whether a decision blocks rivals. It does in its epoch, until the next block."""
        return not lock.lapsed(self.scope, self.height())

    def _live_lock(self, place: OutpointState) -> Decision | None:
        lock = None if place.lock is None else self.memory.locks[place.lock]
        return lock if lock is not None and self._stops(lock) else None

    def _lock_in_the_way(self, proposal: Proposal) -> Blocker | None:
        locks = [self._live_lock(place) for place in self.memory.places(proposal)]
        rivals = [lock for lock in locks if lock is not None and lock.family != proposal.family]
        if not rivals:
            return None
        highest = max(rivals, key=lambda lock: lock.ballot)
        promised = self._highest_round(self.memory.places(proposal))
        return self._told("OutpointTaken", promised, highest.family)

    def _locked_here(self, proposal: Proposal, least: int = 0) -> Blocker | None:
        """Return the transaction's own decision if it was locked in round `least` or later."""
        lock = self.memory.locks.get(proposal.family)
        if lock is None or lock.epoch != self.scope.epoch or lock.round < least:
            return None
        promised = self._highest_round(self.memory.places(proposal))
        return self._told("AlreadyDecided", promised, proposal.family)

    def _highest_round(self, places: Sequence[OutpointState]) -> int:
        return max(max(place.promised[0], place.opened[0]) for place in places)

    def _too_far(self, number: int, proposal: Proposal, shown: Sequence[Promise]) -> bool:
        known = self._highest_round(self.memory.places(proposal))
        if number <= known + self.scope.n:
            return False
        return number > max(known, self._proven_round(shown, proposal)) + self.scope.n

    def _proven_round(self, promises: Sequence[Promise], proposal: Proposal) -> int:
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
        spare = self.scope.spare
        return sorted(rounds.values(), reverse=True)[spare] if len(rounds) > spare else 0

    def _promised_more(self, proposal: Proposal) -> Blocker:
        highest = max(place.promised for place in self.memory.places(proposal))
        return self._blocked_by("BallotPromised", [highest[1]], proposal)

    def _blocked_by(self, rule: str, names: Sequence[Family | None], proposal: Proposal) -> Blocker:
        promised = self._highest_round(self.memory.places(proposal))
        for name in names:
            if name is not None and name != proposal.family and name in self.memory.known:
                return self._told(rule, promised, name)
        return Blocker(rule, promised)

    def _told(self, rule: str, promised: int, name: Family) -> Blocker:
        known, lock = self.memory.known[name], self.memory.locks.get(name)
        return Blocker(
            rule,
            promised,
            0 if lock is None else lock.round,
            name,
            known.outpoints,
            None if known.txid == NO_TXID else known.txid,
            () if lock is None else lock.votes,
            known.body,
        )
