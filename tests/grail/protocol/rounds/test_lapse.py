"""Rule 6: a lock blocks rivals until the next block, and no longer."""

from __future__ import annotations

from dataclasses import replace

import pytest
from fakes.simulator import (
    TIP,
    Chain,
    acceptors,
    balloted,
    locked,
    opened,
    package,
    promised,
    proposal,
    shown,
    voted,
)
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.errors import Refused
from grail.protocol.rounds import memory
from grail.protocol.rounds.certificates import Decision
from grail.protocol.rounds.messages import Blocker, Vote

A, B = proposal("A", "a"), proposal("B", "a")


def test_S23_a_lock_blocks_until_the_next_block_and_no_longer() -> None:
    chain = Chain()
    all_ = acceptors(4, 3, chain)
    locked(all_, voted(all_, A), A)
    assert all_[0].vote(B, TIP).rule == "OutpointTaken"
    early = promised(all_, opened(all_, 1, B), B)
    with pytest.raises(Refused, match="BallotBlocked"):
        balloted(all_, early, B)
    chain.height += 1
    assert all_[0].vote(B, TIP).rule == "RivalVoted", "the vote of round 0 stays"
    balloted(all_, early, B)  # promises that name the lock allow the vote now
    late = promised(all_, opened(all_, 2, B), B)
    assert not any(each.decisions for each in late)
    locked(all_, balloted(all_, late, B), B)
    assert all_[0].check_package(package(all_[:3], B), B).family == B.family
    assert all_[0].vote(A, TIP).rule == "OutpointTaken", "the new lock blocks in its turn"


def test_G10_a_block_that_one_enclave_alone_has_frees_nothing_for_the_others() -> None:
    all_ = acceptors(4, 3)
    locked(all_, voted(all_, A), A)
    all_[0].height = lambda: TIP.height + 1
    promises = promised(all_[:3], opened(all_, 1, B), B)
    for acceptor in all_[1:]:
        with pytest.raises(Refused, match="BallotBlocked"):
            acceptor.ballot(*shown(promises), B, TIP)


@settings(max_examples=15, deadline=None, derandomize=True)
@given(st.lists(st.sampled_from([0, 99, 101, 2**31]), min_size=2, max_size=2), st.integers(5, 7))
def test_G10_liars_neither_raise_nor_lower_a_decisions_height(lies: list[int], count: int) -> None:
    """Two of seven report any height. The lock lapses with the honest members' next block."""
    chain = Chain()
    all_ = acceptors(7, 5, chain)
    votes = [all_[at].vote(A, replace(TIP, height=lie)) for at, lie in enumerate(lies)]
    one = all_[-1]
    locked([one], [*votes, *voted(all_[2:count], A)], A)
    assert one.vote(B, TIP).rule == "OutpointTaken"
    chain.height += 1
    answer = one.vote(B, TIP)
    assert isinstance(answer, Vote) or answer.rule == "RivalVoted"


def test_S23_a_lapsed_lock_can_still_be_signed() -> None:
    """Also by an operator that gets the decision only after the block."""
    chain = Chain()
    all_ = acceptors(4, 3, chain)
    votes = voted(all_, A)
    locked(all_[:2], votes, A)
    chain.height += 1
    for acceptor in all_:
        acceptor.prune()
    assert all_[0].vote(A, TIP).decision == tuple(votes)
    locked(all_[:3], votes, A)
    commits = package(all_[:3], A)
    assert all(each.check_package(commits, A).votes == tuple(votes) for each in all_[:3])


def test_S16_a_lapsed_decision_replaces_no_live_lock() -> None:
    """Not even one of a lower ballot, which has no promise that would protect it."""
    chain = Chain()
    old = acceptors(4, 3)
    lapsed = balloted(old, promised(old, opened(old, 1, A), A), A)
    chain.height += 1
    all_ = acceptors(4, 3, chain)
    locked(all_, voted(all_, B), B)
    one, before = all_[0], all_[0].state_hash()
    answer = one.lock(lapsed, A)
    assert isinstance(answer, Blocker)
    assert (answer.rule, answer.family, one.state_hash()) == ("OutpointTaken", B.family, before)
    chain.height += 1
    assert isinstance(one.lock(lapsed, A), Decision), "both have lapsed"


def test_S33_old_decisions_that_are_shown_again_leave_room(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(memory, "MAX_FAMILIES", 8)
    monkeypatch.setattr(memory, "MAX_LAPSED", 2)
    chain = Chain()
    all_ = acceptors(4, 3, chain)
    old = [(each, voted(all_, each)) for each in (proposal(name, name) for name in "bcdefghijk")]
    chain.height += 1
    for each, votes in old:
        locked(all_[:1], votes, each)
        assert each.family in all_[0].memory.locks, "it can still be signed"
    assert isinstance(all_[0].vote(A, TIP), Vote)
