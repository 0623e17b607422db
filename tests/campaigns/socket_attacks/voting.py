"""Steps 17 and 18, and the signing rounds: one of two rivals, by a quorum, or none; and the alarm."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from scenarios.enclave_world import KEYS, QUORUM, N, acting, open_round, promise, sign, vote

from grail.bitcoin.tx import Tx
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.key_frames import commit_frame
from grail.protocol.rounds import certificates
from grail.protocol.rounds.certificates import Decision, check_decision
from grail.protocol.rounds.memory import MAX_FAMILIES, Memory
from grail.protocol.rounds.messages import Family, Open, Promised, Vote
from grail.protocol.rounds.voting import Acceptor
from grail.types import OutPoint, Txid
from grail_enclave.enclave import Enclave
from grail_enclave.rules.audit import Audit
from grail_enclave.rules.case import RequestCase
from socket_attacks.registry import (
    STATELESS,
    Removal,
    Target,
    answering,
    attack,
    instead,
    patched,
    voted,
)
from socket_attacks.scene import Scene


@dataclass
class Rivals:
    """Two uses of one port: Alice's, and Mallory's that came second."""

    first: SigningRequest
    second: SigningRequest
    first_tx: Tx

    @classmethod
    def of(cls, scene: Scene) -> Rivals:
        one, two = (scene.house_use(outs=[scene.port_after(count=n)]) for n in (7, 8))
        built = one.assembled()
        return cls(one.requested(built), two.request(), built.signed_by(*one.signers))


def votes_for(scene: Scene, request: SigningRequest) -> list[Reply]:
    """A quorum's votes; operator 0, whom attacks are sent to, has no part in them."""
    return [vote(enclave, request) for enclave in scene.enclaves(QUORUM + 1)[1:]]


def signing(votes: Sequence[Reply], request: SigningRequest) -> Frame:
    """The frame that asks an operator to be ready to sign."""
    return commit_frame([Vote.parse(v.unwrap()) for v in votes], request.serialize())


@attack(
    "RivalVoted",
    "S16",
    "S18",
    gains="Mallory: two votes of one operator in round 0, so both rivals find a quorum",
    out=STATELESS,
)
def a_vote_for_the_rival(scene: Scene) -> Target:
    rivals = Rivals.of(scene)
    return voted(rivals.second, prepare=lambda e: vote(e, rivals.first).unwrap())


@attack(
    "RivalVoted",
    "P1",
    "S16",
    gains="an operator's host: starts its enclave again to have it vote for the rival, too",
    out=STATELESS,
)
def a_vote_for_the_rival_after_a_restart(scene: Scene) -> Target:
    rivals = Rivals.of(scene)
    before = lambda e: vote(e, rivals.first).unwrap()  # noqa: E731
    return voted(rivals.second, prepare=before, restarted=True)


@attack(
    "OutpointTaken",
    "S16",
    "S18",
    gains="Mallory: gets a vote for her rival, though others have acted on a decision",
    out=STATELESS,
)
def a_vote_against_a_decision(scene: Scene) -> Target:
    rivals = Rivals.of(scene)
    votes = votes_for(scene, rivals.first)
    return voted(rivals.second, prepare=lambda e: sign(e, rivals.first, votes).unwrap())


@attack(
    "AlreadyDecided",
    "S16",
    gains="Mallory: keeps operators voting on a decided transaction, instead of signing it",
    out=STATELESS,
)
def a_vote_for_what_is_decided(scene: Scene) -> Target:
    request = Rivals.of(scene).first
    votes = votes_for(scene, request)
    return voted(request, prepare=lambda e: sign(e, request, votes).unwrap())


def opened_by(scene: Scene, index: int, request: SigningRequest) -> Reply:
    """Operator `index` opens its first round."""
    return open_round(scene.enclave_of(index), index, request)


@attack(
    "BallotPromised",
    "S16",
    gains="Mallory: gets a vote in a lower ballot, which the promise did not report",
    out=STATELESS,
)
def a_vote_below_a_promise(scene: Scene) -> Target:
    rivals = Rivals.of(scene)
    opened = opened_by(scene, 1, rivals.first)
    return voted(rivals.second, prepare=lambda e: promise(e, opened, rivals.first).unwrap())


@attack(
    "NotOpener",
    "S16",
    gains="Mallory, an operator: opens other operators' rounds and so outbids everybody",
    out=Removal(index=2),
)
def a_round_that_is_another_operators(scene: Scene) -> Target:
    return Target(frames.open_frame(2, Rivals.of(scene).first.serialize()))


@attack(
    "RoundOpened",
    "S16",
    gains="Mallory: opens one round for two families, and both get promises",
    out=STATELESS,
)
def one_round_for_two_families(scene: Scene) -> Target:
    rivals = Rivals.of(scene)
    frame = frames.open_frame(1, rivals.second.serialize())
    return Target(frame, prepare=lambda e: open_round(e, 1, rivals.first).unwrap(), index=1)


def forged_open(opened: Reply, index: int, **changes: object) -> Open:
    """An operator's Open with other fields, signed by that operator."""
    found = Open.parse(opened.unwrap())
    head = replace(found.head, sender=index)
    return replace(found, head=head, **changes).signed(KEYS[index])  # type: ignore[arg-type]


@attack(
    "NotOpened",
    "S16",
    gains="Mallory, an operator: gets promises for a round that its operator never opened",
    out=patched(Acceptor, "_check_open", answering()),
)
def a_round_opened_by_the_wrong_operator(scene: Scene) -> Target:
    request = Rivals.of(scene).first
    wrong = forged_open(opened_by(scene, 1, request), 2)
    return Target(frames.promise_frame(wrong, request.serialize()))


@attack(
    "RoundTooFar",
    "S16",
    gains="Mallory, an operator: opens a round so high that nobody can ever open a higher one",
    out=patched(Acceptor, "_get_highest_round", answering(1 << 30)),
)
def a_round_that_is_out_of_reach(scene: Scene) -> Target:
    request = Rivals.of(scene).first
    number = (1 << 20) * N + 1
    far = forged_open(opened_by(scene, 1, request), 1, round=number)
    return Target(frames.promise_frame(far, request.serialize()))


def promised(
    scene: Scene, request: SigningRequest, locked: SigningRequest | None = None
) -> list[Promised]:
    """Promises of all operators but 0 for a ballot, each perhaps after it locked a rival."""
    others = scene.enclaves()[1:]
    if locked is not None:
        votes = votes_for(scene, locked)
        for enclave in others:
            sign(enclave, locked, votes).unwrap()
    opened = open_round(others[0], 1, request)
    answers = [promise(enclave, opened, request).unwrap() for enclave in others]
    return [Promised.from_fields(answer) for answer in answers]


def balloted(promises: Sequence[Promised], request: SigningRequest, *, shown: bool = True) -> Frame:
    """The frame that asks for a vote in a ballot, with or without the decisions it must show."""
    decisions = promises[0].decisions if shown else ()
    return frames.ballot_frame([p.promise for p in promises], decisions, request.serialize())


@attack(
    "NotPromised",
    "S16",
    gains="Mallory: gets a vote with eleven promises, while the others decide for her rival",
    out=patched(certificates, "_require_quorum", answering()),
)
def a_ballot_of_eleven_promises(scene: Scene) -> Target:
    request = Rivals.of(scene).first
    return Target(balloted(promised(scene, request)[: QUORUM - 1], request))


@attack(
    "NotPromised",
    "S16",
    gains="Mallory: gets votes for her rival, by leaving out the locked decision",
    out=patched(certificates, "check_locks", answering()),
)
def a_ballot_without_the_decision_that_its_promises_name(scene: Scene) -> Target:
    rivals = Rivals.of(scene)
    promises = promised(scene, rivals.second, locked=rivals.first)
    return Target(balloted(promises, rivals.second, shown=False))


@attack(
    "BallotBlocked",
    "S16",
    gains="Mallory: gets votes for her rival, though a quorum may have signed the first",
    out=patched(certificates, "_find_highest_locks", answering({})),
)
def a_ballot_against_a_locked_decision(scene: Scene) -> Target:
    rivals = Rivals.of(scene)
    promises = promised(scene, rivals.second, locked=rivals.first)
    return Target(balloted(promises, rivals.second))


@attack(
    "Busy",
    "S33",
    gains="Mallory: fills an enclave's memory until it forgets what it voted for",
    out=patched(Memory, "check_room", answering()),
)
def a_memory_that_is_full(scene: Scene) -> Target:
    request = scene.house_use().request()

    def filled(enclave: Enclave) -> None:
        """As many decisions under way as there is room for, put there directly."""
        memory = acting(enclave).memory
        for n in range(MAX_FAMILIES):
            name = Family(n.to_bytes(32, "big"))
            outpoint = OutPoint(Txid(bytes(name)), 0)
            memory.locks[name] = Decision(0, 0, name, (outpoint,), ())
            memory.known[name] = certificates.Proposal(name, (outpoint,), outpoint.txid, b"body")

    return voted(request, prepare=filled)


# Step 18


@attack(
    "NotDecided",
    "S16",
    gains="Mallory: gets signatures on her rival, while twelve others decide for the first",
    out=patched(certificates, "_require_quorum", answering()),
)
def signatures_by_eleven_votes(scene: Scene) -> Target:
    request = Rivals.of(scene).first
    return Target(signing(votes_for(scene, request)[: QUORUM - 1], request))


def any_view(case: RequestCase) -> Decision:
    """A decision, whatever its voters know of the chain."""
    assert case.scope is not None
    assert case.proposal is not None
    return check_decision(case.scope, case.votes, case.proposal)


@attack(
    "ViewBehind",
    "S11",
    gains="Mallory, a host: gets signatures of an enclave from which she hides the newest blocks",
    out=instead("NotDecided", any_view),
)
def an_enclave_that_is_behind_its_voters(scene: Scene) -> Target:
    request = Rivals.of(scene).first
    others, ahead = scene.enclaves(QUORUM + 1)[1:], scene.configuration.header_lag + 1
    scene.chain.mine_many(ahead)
    scene.feed(*others)
    votes = [vote(enclave, request) for enclave in others]
    del scene.chain.blocks[-ahead:]
    return Target(signing(votes, request))


@attack(
    "AnchorContradicted",
    "G13",
    gains="Mallory: builds on a transaction that a quorum signed by mistake",
    out=patched(Audit, "require_no_alarm", answering()),
)
def a_request_after_the_alarm(scene: Scene) -> Target:
    def alarmed(enclave: Enclave) -> None:
        """As a full check of the history leaves it: tests/grail_enclave/rules/test_full_history.py."""
        enclave._audit.alarm = Txid(bytes([1]) * 32)

    return voted(scene.house_use().request(), prepare=alarmed)
