"""What certificates prove: decisions, and which family a round may be for."""

from __future__ import annotations

from dataclasses import replace

import pytest
from fakes.simulator import CONFIGURATION, NETWORK, NFT, TIP, keys, proposal, scope

from grail.bitcoin.tx import Tx, TxIn
from grail.errors import InvalidInput, Refused
from grail.protocol.rounds.certificates import (
    Decision,
    Proposal,
    allowing,
    check_decision,
    check_promises,
    family,
    highest_rival,
    proven,
)
from grail.protocol.rounds.messages import Family, Head, LockName, Promise, Told, Vote
from grail.types import OutPoint, Txid, TxOut

SCOPE = scope()
A, B, C = proposal("A", "a"), proposal("B", "a"), proposal("C", "ab")


def head(sender: int, **changes: object) -> Head:
    return replace(Head(NETWORK, NFT, CONFIGURATION, sender, TIP), **changes)


def votes(of: Proposal, senders: range, number: int = 0, **changes: object) -> list[Vote]:
    return [
        Vote(head(i, **changes), number, of.family, of.outpoints).signed(keys(16)[i])
        for i in senders
    ]


def decision(of: Proposal, number: int) -> Decision:
    return check_decision(SCOPE, votes(of, range(12), number), of)


def promises(
    of: Proposal, locks: list[Decision | None], number: int = 1
) -> tuple[list[Promise], dict[LockName, Decision]]:
    """One promise an entry, which names that lock on every outpoint that it is over."""
    made = []
    for i, lock in enumerate(locks):
        told = tuple(
            Told(o, lock.name if lock is not None and o in lock.outpoints else None)
            for o in of.outpoints
        )
        made.append(Promise(head(i), number, of.family, told).signed(keys(16)[i]))
    return made, {lock.name: lock for lock in locks if lock is not None}


def test_twelve_equal_votes_are_a_decision():
    found = check_decision(SCOPE, votes(A, range(12)), A)
    assert (found.family, found.round, found.ballot) == (A.family, 0, (0, 0, A.family))
    assert check_decision(SCOPE, votes(A, range(4, 16), 5), A).round == 5
    assert proven([SCOPE], found.votes) == found


def test_S33_a_decision_keeps_its_outpoints_once():
    """Each vote names them all. Twelve lists of 128 a transaction would fill an enclave's memory."""
    given = votes(C, range(12))
    found = check_decision(SCOPE, [Vote.parse(vote.serialize()) for vote in given], C)
    assert list(found.votes) == given
    assert {id(vote.outpoints) for vote in found.votes} == {id(found.outpoints)}


def refused(of: Proposal, given: list[Vote]) -> Refused:
    with pytest.raises(Refused) as caught:
        check_decision(SCOPE, given, of)
    assert caught.value.rule == "NotDecided"
    return caught.value


def test_R9_S16_eleven_votes_are_no_decision():
    error = refused(A, votes(A, range(11)))
    assert (error.got, error.expected) == ("11", "12")


def test_R4_eleven_members_and_one_of_them_again_are_no_decision():
    given = votes(A, range(11))
    refused(A, [*given, given[0]])
    # The same member with another best header: another message, the same identity.
    later = votes(A, range(1), best=replace(TIP, height=101))
    assert "twice" in str(refused(A, [*given, *later]))


def test_R4_a_vote_in_another_members_name_does_not_count():
    forged = Vote(head(11), 0, A.family, A.outpoints).signed(keys(16)[0])
    assert "operator 11 does not verify" in str(refused(A, [*votes(A, range(11)), forged]))


def test_votes_of_two_ballots_or_transactions_do_not_add_up():
    refused(A, [*votes(A, range(6)), *votes(A, range(6, 12), 1)])
    refused(A, [*votes(A, range(6)), *votes(B, range(6, 12))])
    refused(A, [])


def test_votes_over_other_outpoints_do_not_count():
    wider = Proposal(A.family, C.outpoints, A.txid, A.body)
    refused(wider, votes(A, range(12)))


# P(r, F)

FREE = None
CASES = {
    "nobody locked anything": (A, [FREE] * 12, None),
    "our own lock does not hinder": (A, [decision(A, 0)] * 12, None),
    "one lock of a rival is enough": (A, [decision(B, 0)] + [FREE] * 11, B),
    "a higher one of ours outranks it": (A, [decision(B, 1), decision(A, 2)] + [FREE] * 10, None),
    "and the other way round": (A, [decision(A, 1), decision(B, 2)] + [FREE] * 10, B),
    "on one outpoint of two": (C, [decision(B, 1)] + [FREE] * 11, B),
    "another outpoint is another's business": (B, [decision(proposal("D", "b"), 1)] * 12, None),
}


@pytest.mark.parametrize("name", CASES)
def test_S16_which_family_a_round_may_be_for(name):
    of, locks, in_the_way = CASES[name]
    given, known = promises(of, locks, number=3)
    if in_the_way is None:
        assert check_promises(SCOPE, given, of, known).round == 3
        assert highest_rival(given, known, of.family) is None
    else:
        with pytest.raises(Refused) as caught:
            check_promises(SCOPE, given, of, known)
        assert (caught.value.rule, caught.value.got) == ("BallotBlocked", in_the_way.family.hex())
        assert highest_rival(given, known, of.family).family == in_the_way.family


def test_whoever_gathers_promises_does_without_those_that_name_a_rival():
    given, known = promises(A, [decision(B, 0)] * 4 + [FREE] * 12)
    counted = allowing(dict(enumerate(given)), known, A.family)
    assert sorted(counted) == list(range(4, 16))
    assert check_promises(SCOPE, list(counted.values()), A, known)
    # A higher lock of ours makes all of them good.
    given, known = promises(A, [decision(B, 0)] * 4 + [decision(A, 1)] + [FREE] * 11, number=2)
    assert len(allowing(dict(enumerate(given)), known, A.family)) == 16


def test_a_dead_transaction_stops_nobody():
    given, known = promises(A, [decision(B, 1)] * 12, number=2)
    assert check_promises(SCOPE, given, A, known, stops=lambda lock: lock.family != B.family)


@pytest.mark.parametrize("lock", [decision(B, 3), decision(B, 4)])
def test_S16_no_promise_names_a_lock_of_its_own_ballot_or_above(lock):
    """An honest operator would not have promised any more."""
    given, known = promises(A, [lock] + [FREE] * 11, number=3)
    if lock.ballot < (0, 3, A.family):
        pytest.skip("families are hashes: this one ranks below")
    with pytest.raises(Refused, match="NotPromised"):
        check_promises(SCOPE, given, A, known)


@pytest.mark.parametrize("count", [0, 1, 11])
def test_R4_too_few_promises_allow_nothing(count):
    with pytest.raises(Refused, match="NotPromised"):
        check_promises(SCOPE, *promises(A, [None] * count)[:1], A, {})


def test_R4_a_promise_twice_allows_nothing():
    given, _ = promises(A, [None] * 11)
    with pytest.raises(Refused, match="twice"):
        check_promises(SCOPE, [*given, given[3]], A, {})


def test_promises_of_round_0_or_of_two_ballots_allow_nothing():
    with pytest.raises(Refused, match="NotPromised"):
        check_promises(SCOPE, promises(A, [None] * 12, number=0)[0], A, {})
    mixed = [*promises(A, [None] * 12)[0][:6], *promises(A, [None] * 12, number=2)[0][6:]]
    with pytest.raises(Refused, match="NotPromised"):
        check_promises(SCOPE, mixed, A, {})


# F(T)


def tx(change: int, *, op_return: bytes = b"\x6a\x01x", extra: tuple[TxOut, ...] = ()) -> Tx:
    outputs = (TxOut(1_000, b"\x51"), TxOut(0, op_return), TxOut(change, b"\x52"), *extra)
    return Tx(2, (TxIn(OutPoint(Txid(bytes(32)), 0)),), outputs)


def test_S18_a_raise_is_of_the_same_family_and_anything_else_is_not():
    """Only the change's sats may differ; every other byte of the unsigned transaction counts."""
    one = family(NETWORK, tx(5_000), 1)
    assert family(NETWORK, tx(4_000), 1) == one
    assert family(NETWORK, tx(5_000).with_witness(0, [b"w"]), 1) == one
    others = [
        family(NETWORK, tx(5_000), 3),
        family(bytes(32), tx(5_000), 1),
        family(NETWORK, tx(5_000, op_return=b"\x6a\x01y"), 1),
        family(NETWORK, replace(tx(5_000), locktime=1), 1),
        family(NETWORK, replace(tx(5_000), version=1), 1),
        family(NETWORK, replace(tx(5_000), outputs=tx(5_000).outputs[:2]), 1),
        family(NETWORK, replace(tx(5_000), inputs=(TxIn(OutPoint(Txid(bytes(32)), 7)),)), 1),
        family(
            NETWORK, replace(tx(5_000), outputs=(TxOut(999, b"\x51"), *tx(5_000).outputs[1:])), 1
        ),
    ]
    assert len({one, *others}) == len(others) + 1


def test_two_changes_are_refused():
    with pytest.raises(InvalidInput, match="expected one change"):
        family(NETWORK, tx(5_000, extra=(TxOut(1, b"\x53"),)), 1)


def test_without_a_change_the_transaction_itself_is_hashed():
    whole = tx(5_000)
    assert family(NETWORK, whole, 3) != family(NETWORK, tx(4_000), 3)


@pytest.mark.parametrize(
    "outpoints", [(), (*C.outpoints, C.outpoints[0]), C.outpoints[::-1]], ids=str
)
def test_a_proposal_needs_rising_outpoints(outpoints):
    with pytest.raises(InvalidInput):
        Proposal(Family(bytes(32)), outpoints, A.txid, b"")
