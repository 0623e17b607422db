"""Verifies certificates: sets of signed messages that prove a decision, or allow the next step.

A certificate consists of messages of one type and one ballot, from a quorum of different members
(docs/internals/protocol.md, section 10). Each enclave verifies certificates itself. The checks
raise `Refused` for an invalid certificate.

A family is all versions of a transaction that differ only in the amount of the change output. A
ballot is one attempt to agree on a family, and a decision is a quorum's votes in one ballot. The
protocol writes D(F) for a decision for family F, and P(r, F) for the permission to vote for F in
round r. A lock is a decision that an operator has stored. In a promise, an operator names its
locks, and promises to vote in no lower ballot. In a commit, it offers nonces for the signature.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from grail.bitcoin.tx import Tx
from grail.codec import cs
from grail.crypto.schnorr import tagged_hash
from grail.errors import InvalidInput, Refused, SignatureInvalid
from grail.protocol.charms import spell
from grail.protocol.rounds.messages import (
    MAX_OUTPOINTS,
    Commit,
    Family,
    LockName,
    Message,
    Promise,
    Scope,
    Vote,
)
from grail.runtime.copying import Immutable
from grail.types import OutPoint, Txid, XOnlyKey

OP_RETURN = 0x6A


def family(network: bytes, tx: Tx, n_outs: int) -> Family:
    """Return F(T), the name of a transaction's family.

    F(T) is the tagged hash H("grail/family/1", network id || T), where T has no witnesses and its
    change output, if any, has 0 sats. The proofs cover the first `n_outs` outputs. The change
    output is the only later one that is not an OP_RETURN. Raises `InvalidInput` if there are two.
    """
    cache: dict[tuple[bytes, int], Family] = tx.__dict__.setdefault("_families", {})
    if (network, n_outs) not in cache:
        cache[network, n_outs] = _compute_family(network, tx, n_outs)
    return cache[network, n_outs]


def family_of(network: bytes, tx: Tx) -> Family:
    """Return the family of any transaction that a block or the mempool may contain.

    A transaction whose outputs do not fit its spell is a family of its own, named by its txid.
    """
    tx_spell = spell.readable(tx)
    try:
        return family(network, tx, len(tx_spell.outs) if tx_spell else len(tx.outputs))
    except InvalidInput:
        return Family(bytes(tx.txid))


def _compute_family(network: bytes, tx: Tx, n_outs: int) -> Family:
    change = [
        index
        for index, output in enumerate(tx.outputs)
        if index >= n_outs and output.script[:1] != bytes([OP_RETURN])
    ]
    if len(change) > 1:
        raise InvalidInput(
            f"family: got {len(change)} outputs after those of the spell, expected one change "
            "output at most"
        )
    parts = [tx.version.to_bytes(4, "little"), len(tx.inputs).to_bytes(4, "little")]
    for txin in tx.inputs:
        parts += [
            txin.outpoint.serialize(),
            txin.sequence.to_bytes(4, "little"),
            cs(txin.script_sig),
        ]
    parts.append(len(tx.outputs).to_bytes(4, "little"))
    for index, output in enumerate(tx.outputs):
        sats = 0 if index in change else output.sats
        parts += [sats.to_bytes(8, "little"), cs(output.script)]
    parts += [tx.locktime.to_bytes(4, "little"), bytes([len(change)])]
    return Family(tagged_hash("grail/family/1", network + b"".join(parts)))


@dataclass(frozen=True)
class Proposal(Immutable):
    """A transaction to vote on. An enclave votes only after the transaction has passed its checks.

    - `outpoints`: the guarded outpoints that it spends, sorted.
    - `body`: its signing request.
    - `inputs`: all outpoints that it spends, as far as they are known. They are the same for its
      whole family.
    """

    family: Family
    outpoints: tuple[OutPoint, ...]
    txid: Txid
    body: bytes
    inputs: tuple[OutPoint, ...] = ()

    def __post_init__(self) -> None:
        if not 0 < len(self.outpoints) <= MAX_OUTPOINTS:
            raise InvalidInput(f"got {len(self.outpoints)} guarded outpoints, expected 1 to 128")
        if list(self.outpoints) != sorted(set(self.outpoints)):
            raise InvalidInput("guarded outpoints are not sorted, or have duplicates")

    @cached_property
    def spends(self) -> frozenset[OutPoint]:
        """All outpoints that the transaction spends.

        If another transaction has spent one of them, this one can no longer confirm.
        """
        return frozenset(self.outpoints) | frozenset(self.inputs)


NO_TXID = Txid(bytes(32))
"""A placeholder if only the family is known. A family has no single txid: each version has one."""


def voted_for(vote: Vote) -> Proposal:
    """Return the proposal that a vote is for, without its txid and signing request."""
    return Proposal(vote.family, vote.outpoints, NO_TXID, b"")


Ballot = tuple[int, int, Family]
"""The epoch (the number of the list of operators), the round and the family. Decisions are ordered
by these values."""


@dataclass(frozen=True, slots=True)
class Decision(Immutable):
    """D(F): in one ballot, a quorum voted for `family` on all of `outpoints`."""

    epoch: int
    round: int
    family: Family
    outpoints: tuple[OutPoint, ...]
    votes: tuple[Vote, ...]

    @property
    def ballot(self) -> Ballot:
        """The ballot of the votes. Of two decisions for one outpoint, the higher ballot counts."""
        return self.epoch, self.round, self.family

    @property
    def name(self) -> LockName:
        """The name of this decision in promises."""
        return LockName(self.votes[0].head.roster, self.round, self.family)

    def height(self, spare: int) -> int:
        """Return the height of the chain at which the votes were given. `spare` voters may lie."""
        return reported_height(self.votes, spare)

    def lapsed(self, scope: Scope, height: int) -> bool:
        """Whether the decision blocks no rival in this epoch, on a chain of this height."""
        return self.epoch != scope.epoch or height > self.height(scope.spare)


def reported_height(messages: Iterable[Message], spare: int) -> int:
    """Return the greatest height that more than `spare` messages report, or 0.

    So `spare` liars cannot raise the result above the height of an honest member.
    """
    heights = sorted((message.head.best.height for message in messages), reverse=True)
    return heights[spare] if len(heights) > spare else 0


@dataclass(frozen=True, slots=True)
class Permit:
    """P(r, F): operators may vote for the family in round `round`."""

    family: Family
    outpoints: tuple[OutPoint, ...]
    round: int


def check_decision(
    scope: Scope,
    votes: Sequence[Vote],
    proposal: Proposal,
    expelled: Collection[XOnlyKey] = (),
) -> Decision:
    """Return the decision for this proposal that the votes prove. Raises `Refused` NotDecided.

    Votes of members in `expelled` do not count.
    """
    number = _require_same_ballot("NotDecided", votes, proposal)
    _require_quorum("NotDecided", scope, votes, expelled)
    # All votes share one tuple of outpoints, to save memory in the enclave.
    compact_votes = tuple(replace(vote, outpoints=proposal.outpoints) for vote in votes)
    return Decision(scope.epoch, number, proposal.family, proposal.outpoints, compact_votes)


def proven(scopes: Sequence[Scope], votes: Sequence[Vote]) -> Decision:
    """Return the decision that these votes prove, in any known epoch. Raises `Refused` NotDecided.

    Votes of members that were expelled later still count.
    """
    if not votes:
        raise Refused("NotDecided", "there are no votes", got="0 votes")
    first = votes[0]
    scope = next((each for each in scopes if each.roster == first.head.roster), None)
    if scope is None:
        raise Refused(
            "NotDecided", "the votes are of an unknown roster", got=str(first.head.roster)
        )
    return check_decision(scope, votes, voted_for(first))


def check_promises(
    scope: Scope,
    promises: Sequence[Promise],
    proposal: Proposal,
    decisions: Mapping[LockName, Decision],
    *,
    stops: Callable[[Decision], bool] = lambda _: True,
    expelled: Collection[XOnlyKey] = (),
) -> Permit:
    """Return the permission to vote for this proposal.

    Raises `Refused` NotPromised or BallotBlocked.

    - `decisions`: the verified decisions that the promises name as locks.
    - `stops`: tells whether a decision still blocks rivals.
    """
    number = promised_round(scope, promises, proposal, expelled)
    for promise in promises:
        check_locks(scope, promise, decisions)
    for outpoint, highest in _find_highest_locks(promises, decisions, stops).items():
        if highest.family != proposal.family:
            raise Refused(
                "BallotBlocked",
                f"another transaction was decided over {outpoint}, in round {highest.round}",
                got=highest.family.hex(),
                expected=proposal.family.hex(),
            )
    return Permit(proposal.family, proposal.outpoints, number)


def promised_round(
    scope: Scope,
    promises: Sequence[Promise],
    proposal: Proposal,
    expelled: Collection[XOnlyKey] = (),
) -> int:
    """Return the round that a quorum promised for this proposal. Raises `Refused` NotPromised."""
    number = _require_same_ballot("NotPromised", promises, proposal)
    if number == 0:
        raise Refused(
            "NotPromised",
            "there can be no promises of round 0",
            got="round 0",
            expected="1 or more",
        )
    _require_quorum("NotPromised", scope, promises, expelled)
    return number


def check_locks(scope: Scope, promise: Promise, decisions: Mapping[LockName, Decision]) -> None:
    """Raise `Refused` NotPromised unless each lock in the promise is one of these decisions.

    The decision must cover the lock's outpoint, and its ballot must be lower than the promised one.
    """
    for entry in promise.told:
        if entry.lock is None:
            continue
        lock = decisions.get(entry.lock)
        promised = scope.epoch, promise.round, promise.family
        if lock is None or entry.outpoint not in lock.outpoints or lock.ballot >= promised:
            raise Refused(
                "NotPromised",
                f"operator {promise.head.sender} names a lock that is not shown",
                got=f"round {entry.lock.round}, {entry.lock.family.hex()}",
                expected="the votes of that decision, from a lower ballot and for that outpoint",
            )


def allowing(
    promises: Mapping[int, Promise],
    decisions: Mapping[LockName, Decision],
    wanted: Family,
    stops: Callable[[Decision], bool] = lambda _: True,
) -> dict[int, Promise]:
    """Return the promises, by sender, that together allow votes for the family `wanted`.

    A promise is left out if it names a lock for another family, unless a higher lock on the same
    outpoint is for `wanted`.
    """
    remaining = dict(promises)
    while True:
        highest = _find_highest_locks(remaining.values(), decisions, stops)
        conflicts = {outpoint: lock for outpoint, lock in highest.items() if lock.family != wanted}
        blockers = {
            sender
            for sender, promise in remaining.items()
            for entry in promise.told
            if entry.outpoint in conflicts and entry.lock == conflicts[entry.outpoint].name
        }
        if not blockers:
            return remaining
        for sender in blockers:
            del remaining[sender]


def highest_rival(
    promises: Iterable[Promise],
    decisions: Mapping[LockName, Decision],
    wanted: Family,
    stops: Callable[[Decision], bool] = lambda _: True,
) -> Decision | None:
    """Return the highest decision in these promises that blocks the family `wanted`, or None."""
    locks = _find_highest_locks(promises, decisions, stops).values()
    conflicts = [lock for lock in locks if lock.family != wanted]
    return max(conflicts, key=lambda lock: lock.ballot, default=None)


def check_package(
    scope: Scope,
    commits: Sequence[Commit],
    proposal: Proposal,
    expelled: Collection[XOnlyKey] = (),
) -> int:
    """Verify the commits of exactly a quorum, and return their round. Raises `Refused`."""
    number = _require_same_ballot("NotCommitted", commits, proposal)
    dealings = {commit.dealing for commit in commits}
    if len(dealings) != 1 or len(commits) != scope.quorum:
        raise Refused(
            "NotCommitted",
            "the commits are not exactly a quorum, or not all of one dealing",
            got=f"{len(commits)} commits of {len(dealings)} dealings",
            expected=f"{scope.quorum} commits of one dealing",
        )
    _require_quorum("NotCommitted", scope, commits, expelled)
    return number


def _find_highest_locks(
    promises: Iterable[Promise],
    decisions: Mapping[LockName, Decision],
    stops: Callable[[Decision], bool],
) -> dict[OutPoint, Decision]:
    """Return the highest decision that the promises name for each outpoint."""
    highest: dict[OutPoint, Decision] = {}
    for promise in promises:
        for entry in promise.told:
            lock = None if entry.lock is None else decisions.get(entry.lock)
            if lock is None or (lock.family != promise.family and not stops(lock)):
                continue
            if entry.outpoint not in highest or highest[entry.outpoint].ballot < lock.ballot:
                highest[entry.outpoint] = lock
    return highest


def _require_same_ballot(
    rule: str, messages: Sequence[Vote] | Sequence[Promise] | Sequence[Commit], proposal: Proposal
) -> int:
    """Return the messages' round. Raises `Refused` unless they are for one ballot and proposal."""
    for message in messages:
        if (message.family, message.outpoints) != (proposal.family, proposal.outpoints):
            raise Refused(
                rule,
                f"the {message.KIND} of operator {message.head.sender} is for another transaction",
                got=message.family.hex(),
                expected=proposal.family.hex(),
            )
    rounds = {message.round for message in messages}
    if len(rounds) != 1:
        raise Refused(
            rule,
            "the messages are not of one ballot",
            got=f"rounds {sorted(rounds)}",
            expected="one round",
        )
    return rounds.pop()


def _require_quorum(
    rule: str, scope: Scope, messages: Sequence[Message], expelled: Collection[XOnlyKey]
) -> None:
    """Raise `Refused` unless a quorum of different members signed the messages."""
    senders = [message.head.sender for message in messages]
    if len(set(senders)) != len(senders):
        raise Refused(
            rule,
            "an operator's message is there twice",
            got=f"{len(set(senders))} different operators in {len(senders)} messages",
            expected=f"{scope.quorum} different operators",
        )
    excluded = [sender for sender in senders if sender < scope.n and scope.keys[sender] in expelled]
    if len(senders) - len(excluded) < scope.quorum:
        raise Refused(
            "MemberExpelled" if len(senders) >= scope.quorum else rule,
            "too few messages of members" + (" that were not expelled" if excluded else ""),
            got=" ".join(map(str, sorted(excluded))) if excluded else str(len(senders)),
            expected=str(scope.quorum),
        )
    for message in messages:
        try:
            message.verify(scope)
        except SignatureInvalid as exc:
            raise Refused(
                rule,
                f"the {message.KIND} of operator {message.head.sender} does not verify: {exc}",
                got="an invalid signature",
                expected=f"{scope.quorum} valid signatures",
            ) from exc
