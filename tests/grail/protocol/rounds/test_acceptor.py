"""The acceptor's rules 1 to 5: what it answers, and that a refusal changes nothing."""

from __future__ import annotations

import hashlib
from dataclasses import replace

import pytest
from fakes.simulator import (
    TIP,
    acceptors,
    balloted,
    keys,
    locked,
    opened,
    outpoint,
    package,
    promised,
    proposal,
    scope,
    shown,
    voted,
)

from grail.crypto.schnorr import KeyPair
from grail.errors import InvalidInput, Refused
from grail.protocol.rounds import voting
from grail.protocol.rounds.certificates import Decision, Proposal
from grail.protocol.rounds.messages import Blocker, Evidence, Open, Promised, Told, Vote
from grail.protocol.rounds.voting import Acceptor

A, B, C = proposal("A", "a"), proposal("B", "a"), proposal("C", "ab")


def in_the_way(acceptor: Acceptor, answer: object, before: bytes) -> Blocker:
    """The answer is a blocker, and nothing has changed (S34)."""
    assert isinstance(answer, Blocker)
    assert acceptor.state_hash() == before
    return answer


def refused(acceptor: Acceptor, rule: str, call: object, *given: object) -> Refused:
    """The call is refused by that rule, and nothing has changed (S34)."""
    before = acceptor.state_hash()
    assert callable(call)
    with pytest.raises(Refused) as caught:
        call(*given)
    assert caught.value.rule == rule
    assert acceptor.state_hash() == before
    return caught.value


def test_the_common_case():
    """Votes, a decision that all lock, and a package that each of its members may sign."""
    all_ = acceptors()
    votes = voted(all_, A)
    locked(all_, votes[2:14], A)
    commits = package(all_[:12], A)
    for acceptor in all_[:12]:
        assert acceptor.check_package(commits, A).votes == tuple(votes[2:14])
    refused(all_[12], "NotCommitted", all_[12].check_package, commits, A)


def test_S18_the_same_request_gets_the_same_answer():
    """But for the signature and the best header, which a message may renew."""
    all_ = acceptors()
    one = all_[0]
    assert one.vote(A, TIP).outpoints == one.vote(A, TIP).outpoints
    by = opened(all_, 1, A)
    first = one.promise(by, A, TIP)
    before = one.state_hash()
    again = one.promise(by, A, TIP)
    assert again.promise.told == first.promise.told
    given = promised(all_, by, A)
    votes = [one.ballot(*shown(given), A, TIP), one.ballot(*shown(given), A, TIP)]
    assert {(vote.round, vote.family) for vote in votes} == {(1, A.family)}
    assert one.state_hash() == before
    every = balloted(all_, given, A)
    assert one.lock(every, A) == one.lock(every[:12], A)


def test_S18_a_changed_request_names_the_first():
    one = acceptors()[0]
    one.vote(A, TIP)
    blocker = in_the_way(one, one.vote(B, TIP), one.state_hash())
    assert (blocker.rule, blocker.family, blocker.txid) == ("RivalVoted", A.family, A.txid)
    assert blocker.body == A.body


def test_S16_a_vote_is_atomic_over_all_outpoints():
    one = acceptors()[0]
    one.vote(proposal("X", "b"), TIP)
    in_the_way(one, one.vote(C, TIP), one.state_hash())  # b is taken: a is not voted on either
    assert isinstance(one.vote(A, TIP), Vote)


def test_S16_a_split_first_round_is_finished_by_a_later_one():
    """6 and 10 in round 0: neither can have twelve; round 1 decides, and both sets agree."""
    all_ = acceptors()
    voted(all_[:6], A)
    voted(all_[6:], B)
    votes = balloted(all_, promised(all_, opened(all_, 1, A), A), A)
    locked(all_, votes, A)
    blocker = in_the_way(all_[9], all_[9].vote(B, TIP), all_[9].state_hash())
    assert blocker.rule == "OutpointTaken"
    assert blocker.decision == tuple(votes)
    assert (blocker.family, blocker.txid, blocker.body) == (A.family, A.txid, A.body)


def test_S16_what_may_be_signed_is_not_overtaken():
    """Twelve locked A. Whichever twelve promise B, at least eight of them tell that."""
    all_ = acceptors()
    locked(all_[:12], voted(all_[:12], A), A)
    given = promised(all_[4:], opened(all_, 5, B), B)
    error = refused(all_[5], "BallotBlocked", all_[5].ballot, *shown(given), B, TIP)
    assert error.got == A.family.hex()


def test_S16_a_lock_that_is_not_shown_spoils_the_promise():
    """Whoever carries promises may leave a decision out: then they allow nothing."""
    all_ = acceptors()
    locked(all_[:12], voted(all_[:12], A), A)
    promises, decisions = shown(promised(all_[4:], opened(all_, 5, B), B))
    refused(all_[5], "NotPromised", all_[5].ballot, promises, [], B, TIP)
    refused(all_[5], "NotPromised", all_[5].ballot, promises, [decisions[0][:11]], B, TIP)


def test_S16_a_liars_lock_without_votes_moves_nobody():
    """Operator 11 claims that B was decided in round 1: nobody takes its word (fault b1)."""
    all_ = acceptors()
    locked(all_[:12], voted(all_[:12], A), A)
    given = promised(all_[:12], opened(all_, 6, B), B)
    true = given[11].promise
    lie = replace(true.told[0].lock, round=1, family=B.family)
    told = (Told(true.told[0].outpoint, lie),)
    forged = replace(true, told=told).signed(keys(16)[11])
    promises, decisions = shown(given)
    refused(all_[0], "NotPromised", all_[0].ballot, [*promises[:11], forged], decisions, B, TIP)


def test_S16_false_votes_beside_the_real_ones_spoil_no_promise():
    all_ = acceptors()
    locked(all_[:1], voted(all_[:12], A), A)
    promises, decisions = shown(promised(all_[:12], opened(all_, 1, A), A))
    (votes,) = set(decisions)
    false = tuple(replace(vote, signature=bytes(64)) for vote in votes)
    assert isinstance(all_[0].ballot(promises, [false, votes], A, TIP), Vote)
    refused(all_[1], "NotPromised", all_[1].ballot, promises, [false], A, TIP)


def test_S33_forged_promises_have_no_decision_checked(monkeypatch):
    """Anybody can gather decisions and write promises that name them all."""
    all_ = acceptors()
    locked(all_, voted(all_, A), A)
    promises, decisions = shown(promised(all_[:12], opened(all_, 1, C), C))
    assert decisions
    forged = [replace(promise, signature=bytes(64)) for promise in promises]
    checked = []
    monkeypatch.setattr(voting, "proven", lambda *given: checked.append(given))
    refused(all_[15], "NotPromised", all_[15].ballot, forged, decisions, C, TIP)
    assert checked == []


def test_S16_a_lock_gives_way_to_a_higher_decision_alone():
    """Three locked A, which nobody can sign; B is decided above it, and A comes back no more."""
    all_ = acceptors()
    old = voted(all_[:12], A)
    locked(all_[:3], old, A)
    given = promised(all_[3:], opened(all_, 1, B), B)
    new = balloted(all_[3:], given, B)
    locked(all_, new, B)
    for acceptor in all_:
        blocker = in_the_way(acceptor, acceptor.lock(old, A), acceptor.state_hash())
        assert (blocker.rule, blocker.family) == ("OutpointTaken", B.family)
    commits = package(all_[:12], B)
    assert all_[0].check_package(commits, B).family == B.family


def test_S16_a_lock_that_is_overruled_frees_its_other_outpoints():
    """Four locked C over a and b, which nobody can sign since another one has b. They kept a from
    everybody until a block came."""
    all_, over_b = acceptors(), proposal("over b", "b")
    locked(all_[:4], voted(all_[:12], C), C)
    given = promised(all_[4:], opened(all_, 1, over_b), over_b)
    locked(all_[:12], balloted(all_[4:], given, over_b), over_b)
    given = promised(all_[:12], opened(all_, 2, A), A)
    locked(all_[:12], balloted(all_[:12], given, A), A)
    assert all_[0].memory.locks.keys() == {A.family, over_b.family}


def test_S16_nothing_is_locked_below_a_promise():
    all_ = acceptors()
    votes = voted(all_, A)
    promised(all_[:1], opened(all_, 2, B), B)
    blocker = in_the_way(all_[0], all_[0].lock(votes, A), all_[0].state_hash())
    assert (blocker.rule, blocker.promised) == ("BallotPromised", 2)


def test_S16_a_package_is_of_one_ballot():
    """Commits of round 0 and of round 1 for the same transaction do not go together."""
    all_ = acceptors()
    locked(all_, voted(all_, A), A)
    first = package(all_, A)
    late = acceptors()
    given = promised(late, opened(late, 1, A), A)
    locked(late, balloted(late, given, A), A)
    second = package(late, A)
    mixed = [*first[:6], *second[6:12]]
    refused(all_[0], "NotCommitted", all_[0].check_package, mixed, A)
    # A whole package of another ballot than the lock's is none for this operator either.
    refused(all_[0], "NotCommitted", all_[0].check_package, second[:12], A)


def test_S3_a_package_needs_a_quorum_of_one_dealing():
    all_ = acceptors()
    locked(all_, voted(all_, A), A)
    commits = package(all_, A)
    one = all_[0]
    refused(one, "NotCommitted", one.check_package, commits[:11], A)
    refused(one, "NotCommitted", one.check_package, commits[:13], A)
    refused(one, "NotCommitted", one.check_package, [*commits[:11], commits[0]], A)
    refused(one, "NotCommitted", one.check_package, [], A)
    other = replace(commits[11], dealing=bytes(32)).signed(keys(16)[11])
    refused(one, "NotCommitted", one.check_package, [*commits[:11], other], A)
    forged = replace(commits[11], nonces=(b"other",))
    refused(one, "NotCommitted", one.check_package, [*commits[:11], forged], A)


def test_rule_2_a_promise_is_higher_than_all_before():
    all_ = acceptors()
    one = all_[0]
    promised([one], opened(all_, 2, A), A)
    late = opened(all_, 1, B)
    blocker = in_the_way(one, one.promise(late, B, TIP), one.state_hash())
    assert (blocker.rule, blocker.promised, blocker.family) == ("BallotPromised", 2, A.family)
    # No vote in round 0 after a promise either, and the promise stays what it was.
    assert in_the_way(one, one.vote(B, TIP), one.state_hash()).promised == 2


def test_rule_3_needs_no_promise_of_its_own_but_respects_a_higher_one():
    all_ = acceptors()
    given = promised(all_[:12], opened(all_, 1, A), A)
    assert isinstance(all_[15].ballot(*shown(given), A, TIP), Vote)
    promised([all_[14]], opened(all_, 2, B), B)
    in_the_way(all_[14], all_[14].ballot(*shown(given), A, TIP), all_[14].state_hash())


def test_a_decision_is_handed_on_to_its_own_coordinator_too():
    all_ = acceptors()
    votes = voted(all_[:12], A)
    one = all_[0]
    locked([one], votes, A)
    blocker = in_the_way(one, one.vote(A, TIP), one.state_hash())
    assert (blocker.rule, blocker.decision) == ("AlreadyDecided", tuple(votes))
    body = one.body(A.family)
    assert (body.body, body.decision) == (A.body, tuple(votes))
    assert one.body(B.family) is None


def test_only_the_rounds_own_operator_opens_it_and_for_one_family():
    all_ = acceptors()
    refused(all_[2], "NotOpener", all_[2].open, 1, A, TIP)
    refused(all_[0], "NotOpener", all_[0].open, 0, A, TIP)
    opened(all_, 1, A)
    blocker = in_the_way(all_[1], all_[1].open(1, B, TIP), all_[1].state_hash())
    assert (blocker.rule, blocker.family, blocker.body) == ("RoundOpened", A.family, A.body)
    # An overlapping set meets the same opener; the same transaction gets its round again.
    assert in_the_way(all_[1], all_[1].open(1, C, TIP), all_[1].state_hash()).rule == "RoundOpened"
    assert isinstance(all_[1].open(1, A, TIP), Open)


def test_a_forged_open_is_refused():
    all_ = acceptors()
    good = opened(all_, 1, A)
    for forged, of in (
        (replace(good, family=B.family), B),
        (replace(good, round=17), A),
        (replace(good, head=replace(good.head, sender=2)).signed(keys(16)[2]), A),
        (good, B),
    ):
        refused(all_[0], "NotOpened", all_[0].promise, forged, of, TIP)


def test_a_round_far_ahead_is_refused():
    """A hostile host cannot use up the rounds: n above what there is evidence of is the most."""
    all_ = acceptors()
    far = all_[1]
    assert in_the_way(far, far.open(17, A, TIP), far.state_hash()).rule == "RoundTooFar"
    made = opened(all_, 1, A)
    jump = replace(made, round=33).signed(keys(16)[1])
    blocker = in_the_way(all_[0], all_[0].promise(jump, A, TIP), all_[0].state_hash())
    assert blocker.rule == "RoundTooFar"
    promised(all_, made, A)
    assert isinstance(far.open(17, A, TIP), Open)


def test_one_that_lags_is_shown_how_far_the_others_are():
    """Five promises of round 17 convince it: one of five operators is honest."""
    all_ = acceptors()
    promised(all_[1:], opened(all_, 1, A), A)
    by = opened(all_, 17, A)
    given = [each.promise for each in promised(all_[1:], by, A)]
    lagging = all_[0]
    few = in_the_way(lagging, lagging.promise(by, A, TIP, given[:4]), lagging.state_hash())
    assert (few.rule, few.promised) == ("RoundTooFar", 0)
    twice = [*given[:4], given[0], given[1]]
    in_the_way(lagging, lagging.promise(by, A, TIP, twice), lagging.state_hash())
    elsewhere = [
        replace(each, told=(Told(outpoint("elsewhere"), None),)).signed(keys(16)[i])
        for i, each in enumerate(given, 1)
    ]
    in_the_way(lagging, lagging.promise(by, A, TIP, elsewhere), lagging.state_hash())
    forged = [replace(each, signature=bytes(64)) for each in given[:5]]
    refused(lagging, "NotPromised", lagging.promise, by, A, TIP, forged)
    assert isinstance(lagging.promise(by, A, TIP, given[:5]), Promised)


def test_what_began_before_is_known_by_state_or_evidence():
    """A transaction that is too late by now goes on where it had begun, and nowhere else."""
    all_ = acceptors()
    votes = voted(all_[:12], A)
    by = opened(all_, 1, A)
    given = tuple(each.promise for each in promised(all_[1:7], by, A))
    one, stranger = all_[0], all_[15]
    assert one.began_before(A, Evidence())
    assert not stranger.began_before(A, Evidence())
    assert not stranger.began_before(A, Evidence(given[:4]))
    assert stranger.began_before(A, Evidence(given[:5]))
    assert stranger.began_before(A, Evidence(votes=tuple(votes)))
    assert not stranger.began_before(B, Evidence(given, tuple(votes)))
    with pytest.raises(Refused, match="NotDecided"):
        stranger.began_before(A, Evidence(votes=tuple(votes[:11])))


def test_S34_each_refusal_leaves_the_state_as_it_was():
    all_ = acceptors()
    one = all_[0]
    one.vote(A, TIP)
    before = one.state_hash()
    short = voted(all_[1:12], A)
    attempts = (
        lambda: one.lock(short, A),
        lambda: one.lock([*short, short[0]], A),
        lambda: one.ballot([], [], A, TIP),
        lambda: one.open(1, A, TIP),
    )
    for attempt in attempts:
        with pytest.raises((Refused, InvalidInput)):
            attempt()
        assert one.state_hash() == before


def test_S3_no_flag_or_claim_replaces_a_certificate():
    """A lock takes votes and nothing else: none, other messages, or a claim are refused."""
    one = acceptors()[0]
    refused(one, "NotDecided", one.lock, [], A)
    others = acceptors()
    given = [each.promise for each in promised(others, opened(others, 1, A), A)]
    as_votes = [Vote(p.head, 1, p.family, p.outpoints, signature=p.signature) for p in given]
    refused(one, "NotDecided", one.lock, as_votes, A)


def test_one_family_has_one_set_of_outpoints():
    one = acceptors()[0]
    one.vote(A, TIP)
    with pytest.raises(InvalidInput, match="two sets"):
        one.vote(Proposal(A.family, C.outpoints, A.txid, A.body), TIP)


def test_an_acceptor_of_a_stranger_is_refused():
    stranger = next(pair for pair in keys(16) if pair not in keys(4))
    with pytest.raises(InvalidInput, match="not in the roster"):
        Acceptor((scope(4, 3),), stranger, lambda: TIP.height)


def test_D6_the_key_is_in_no_text():
    one = acceptors()[0]
    secrets = [hashlib.sha256(b"operator" + bytes([number])).digest() for number in range(32)]
    assert one.key.public in {KeyPair(secret).public for secret in secrets}
    for text in (repr(one), str(one), f"{one.key}"):
        assert not any(secret.hex() in text for secret in secrets)


def test_a_decision_type_comes_from_a_check_alone():
    all_ = acceptors()
    assert isinstance(all_[0].lock(voted(all_, A), A), Decision)
