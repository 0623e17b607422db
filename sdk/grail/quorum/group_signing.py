"""Signs with the operators' common key (group key): a quorum locks a decision, and then signs.

A decision is a quorum's votes for a transaction. To lock a decision is to store it, and to sign no
conflicting transaction unless there is a higher decision, such as one of a later round of voting.

The signature scheme is FROST. Each member first sends an offer with nonce commitments, and the
chosen signers then send signature shares. An attempt fails if one of them is silent or lies. The
next attempt leaves out this signer, and asks the others for new commitments (as in ROAST). So
signing succeeds if at most n - q of the n operators are faulty, where q is the quorum. For some
minutes, a signer that did not answer in time is chosen only if there is no quorum without it. So
one slow signer does not delay every transaction.

A dealing is one distribution of shares of the key. Only shares of the same dealing can be combined.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

import anyio

from grail.crypto import frost
from grail.crypto.frost import GroupKey
from grail.errors import Incorrect, PartInvalid, SignatureInvalid
from grail.protocol.requests.frames import Reply
from grail.protocol.requests.key_frames import (
    Offer,
    Package,
    commit_frame,
    dealing_digest,
    package_of,
    read_offers,
    read_shares,
    share_frame,
)
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.rounds.certificates import Decision
from grail.protocol.rounds.messages import Commit
from grail.quorum.asking import Operators
from grail.quorum.report import LIED

BEHIND_ROUNDS = 3
"""How many times to ask for commitments while some operators have not seen the newest block."""


@dataclass(frozen=True, slots=True)
class GroupSigned:
    """A transaction's signatures.

    - `signatures`: the signatures by the index of their input.
    - `shares`: each signer's signature shares, in the order of the inputs.
    - `decision`: the decision that allowed the signatures.
    """

    signatures: dict[int, bytes] = field(repr=False)
    shares: dict[int, tuple[bytes, ...]] = field(repr=False)
    decision: Decision = field(repr=False)


@dataclass(frozen=True, slots=True)
class Overtaken:
    """Too few operators could lock the decision. The others promised the higher round `above`."""

    above: int


async def sign_together(
    operators: Operators, job: SigningJob, decision: Decision
) -> GroupSigned | Overtaken:
    """Let a quorum lock a decision and sign it, and verify the signatures.

    Raises `QuorumNotReached` if too few operators answer or sign.
    """
    scope = operators.scope
    excluded: set[int] = set()
    slow: set[int] = set()
    retried: set[int] = set()
    last_resort = {operator for operator, key in enumerate(scope.keys) if key in operators.slow}
    if len(last_resort) > scope.spare:
        last_resort.clear()  # there is no quorum without them
    while True:
        offers = await _collect_offers(operators, job, decision, excluded | slow, last_resort)
        if isinstance(offers, dict) and len(offers) < scope.quorum and slow:
            retried |= slow
            slow.clear()  # ask the slow signers again, because the others are no quorum
            offers = await _collect_offers(operators, job, decision, excluded, last_resort)
        if isinstance(offers, Overtaken):
            return offers
        if len(offers) < scope.quorum:
            raise operators.report.failure("signed", len(offers), scope.quorum)
        by_preference = sorted(offers, key=lambda operator: (operator in last_resort, operator))
        signers = sorted(by_preference[: scope.quorum])
        group = offers[signers[0]].group
        commits = [offers[operator].commit for operator in signers]
        shares = await _collect_shares(operators, job, commits)
        silent = set(signers) - shares.keys()
        for operator in silent:
            operators.slow.add(scope.keys[operator])
        package = package_of(commits)
        invalid_signers = set[int]()
        if not silent:
            try:
                signatures = await anyio.to_thread.run_sync(
                    _aggregate_signatures, job, group, package, shares
                )
            except PartInvalid as exc:
                if not exc.seats:
                    raise
                invalid_signers = {seat - 1 for seat in exc.seats}
            else:
                return GroupSigned(signatures, dict(sorted(shares.items())), decision)
        # Check each share only if the shares together give no valid signature.
        invalid_signers |= await anyio.to_thread.run_sync(
            _find_invalid_signers, job, group, package, shares
        )
        for operator in sorted(invalid_signers):
            operators.report.add("signed", operator, LIED, "its signature share is invalid", 0.0)
        excluded |= invalid_signers | (silent & retried)
        slow |= silent - retried
        if len(excluded) > scope.spare:
            raise operators.report.failure(
                "signed", len(shares) - len(invalid_signers), scope.quorum
            )


async def _collect_offers(
    operators: Operators,
    job: SigningJob,
    decision: Decision,
    excluded: Collection[int],
    last_resort: Collection[int],
) -> dict[int, Offer] | Overtaken:
    """Return one offer of each operator, all for the same dealing of the key.

    The result may have fewer offers than a quorum. `last_resort` are slow operators. If a quorum
    needs their offers, this function waits a little longer for offers of the other operators.
    """
    scope = operators.scope
    recipients = [operator for operator in operators.members if operator not in excluded]
    offers_by_operator: dict[int, tuple[Offer, ...]] = {}
    lagging: set[int] = set()
    promised_rounds: dict[int, int] = {}
    outstanding = [len(recipients)]

    def on_reply(operator: int, reply: Reply) -> bool:
        if reply.refusal is None:
            offers = read_offers(reply.body, scope.n)
            # Leave out only the bad offers, because other offers of the same operator may be good.
            offers_by_operator[operator] = _filter_valid_offers(
                operators, job, decision, operator, offers
            )
        elif reply.refusal.rule == "ViewBehind":
            lagging.add(operator)
        elif reply.blocker is not None:
            promised_rounds[operator] = reply.blocker.promised
        return (
            len(_select_majority_dealing(offers_by_operator).keys() - last_resort) >= scope.quorum
        )

    def is_hopeless(pending: int) -> bool:
        outstanding[0] = pending
        return (
            bool(promised_rounds)
            and len(offers_by_operator) + len(lagging) + pending < scope.quorum
        )

    def should_keep_waiting() -> bool:
        can_reach_quorum = len(offers_by_operator) + outstanding[0] >= scope.quorum
        return can_reach_quorum and len(offers_by_operator) + len(lagging) < scope.quorum

    frame = commit_frame(decision.votes, job.proposal.body)
    for attempt in range(BEHIND_ROUNDS):
        lagging.clear()
        outstanding[0] = len(recipients)
        await operators.ask(
            "signed", frame, on_reply, recipients, hopeless=is_hopeless, patient=should_keep_waiting
        )
        if len(_select_majority_dealing(offers_by_operator)) >= scope.quorum or not lagging:
            break
        await operators.pause(attempt)
    agreeing = _select_majority_dealing(offers_by_operator)
    if promised_rounds and len(agreeing) < scope.quorum:
        return Overtaken(max(promised_rounds.values()))
    return agreeing


def _filter_valid_offers(
    operators: Operators,
    job: SigningJob,
    decision: Decision,
    operator: int,
    offers: Sequence[Offer],
) -> tuple[Offer, ...]:
    """Return the good offers. Raises `SignatureInvalid` if there are only bad ones."""
    valid_offers = []
    error = None
    for offer in offers:
        try:
            _check_offer(operators, job, decision, operator, offer)
            valid_offers.append(offer)
        except Incorrect as exc:
            error = exc
    if error is not None and not valid_offers:
        raise error
    return tuple(valid_offers)


def _check_offer(
    operators: Operators, job: SigningJob, decision: Decision, operator: int, offer: Offer
) -> None:
    """Raise `SignatureInvalid` for an offer that the other signers would refuse.

    Without this check, the other signers would refuse the whole set of commitments, and the report
    would blame them for the failure.
    """
    commit = offer.commit
    proposal = job.proposal
    scope = operators.scope
    commit.verify(scope)
    claimed = commit.head.sender, commit.round, commit.family, commit.outpoints
    if claimed != (operator, decision.round, proposal.family, proposal.outpoints):
        raise SignatureInvalid("commit: it is from the wrong operator, or for a different ballot")
    if offer.group.key != scope.internal_key or len(commit.nonces) != len(job.roots):
        raise SignatureInvalid(
            "commit: it is for a different group key, or is missing nonces for an input"
        )
    if commit.dealing != dealing_digest(offer.group):
        raise SignatureInvalid("commit: its dealing does not match the offer's group key")
    if not all(map(frost.are_commitments, commit.nonces)):
        raise SignatureInvalid("commit: a nonce commitment is not two points of the curve")


def _select_majority_dealing(offers: Mapping[int, Sequence[Offer]]) -> dict[int, Offer]:
    """Return one offer of each operator, all for the dealing that most operators name.

    Shares of different dealings cannot be combined. A few liars cannot change which dealing most
    operators name.
    """
    offers_by_dealing = [
        {offer.commit.dealing: (operator, offer) for offer in operator_offers}
        for operator, operator_offers in offers.items()
    ]
    counts = Counter(
        dealing for operator_offers in offers_by_dealing for dealing in operator_offers
    )
    if not counts:
        return {}
    ((commonest, _),) = counts.most_common(1)
    return dict(
        operator_offers[commonest]
        for operator_offers in offers_by_dealing
        if commonest in operator_offers
    )


async def _collect_shares(
    operators: Operators, job: SigningJob, commits: Sequence[Commit]
) -> dict[int, tuple[bytes, ...]]:
    shares_by_operator: dict[int, tuple[bytes, ...]] = {}

    def on_reply(operator: int, reply: Reply) -> bool:
        if reply.refusal is None:
            shares = read_shares(reply.body)
            if len(shares) != len(job.roots):
                raise SignatureInvalid("shares: expected one signature share for every input")
            shares_by_operator[operator] = shares
        return len(shares_by_operator) == len(commits)

    signers = [commit.head.sender for commit in commits]
    frame = share_frame(commits, job.proposal.body)
    # All signers answered a moment ago, so a short timeout is enough.
    await operators.ask("signed", frame, on_reply, signers, seconds=operators.limits.opener)
    return shares_by_operator


def _group_commitments_by_input(
    job: SigningJob, package: Package
) -> Sequence[tuple[int, dict[int, bytes]]]:
    """Return each input's index, with the signers' commitments for this input."""
    return [
        (index, {seat: commitments[position] for seat, commitments in package.items()})
        for position, index in enumerate(sorted(job.roots))
    ]


def _find_invalid_signers(
    job: SigningJob, group: GroupKey, package: Package, shares: dict[int, tuple[bytes, ...]]
) -> set[int]:
    invalid_signers = set()
    for operator, signer_shares in shares.items():
        for share, (index, commitments) in zip(
            signer_shares, _group_commitments_by_input(job, package), strict=True
        ):
            digest = job.digests[index]
            root = job.roots[index]
            try:
                frost.check_share(group, operator + 1, share, commitments, digest, root)
            except Incorrect:
                invalid_signers.add(operator)
                break
    return invalid_signers


def _aggregate_signatures(
    job: SigningJob, group: GroupKey, package: Package, shares: dict[int, tuple[bytes, ...]]
) -> dict[int, bytes]:
    return {
        index: frost.aggregate(
            group,
            {operator + 1: signer_shares[position] for operator, signer_shares in shares.items()},
            commitments,
            job.digests[index],
            job.roots[index],
        )
        for position, (index, commitments) in enumerate(_group_commitments_by_input(job, package))
    }
