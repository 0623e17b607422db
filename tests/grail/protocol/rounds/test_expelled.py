"""Threats R18 and A16: what an expelled operator says counts no more beside the others' words."""

from __future__ import annotations

import pytest
from fakes.simulator import (
    TIP,
    acceptors,
    keys,
    locked,
    opened,
    package,
    promised,
    proposal,
    shown,
    voted,
)

from grail.errors import Refused
from grail.protocol.rounds.certificates import Decision
from grail.protocol.rounds.voting import Acceptor

A, B = proposal("A", "a"), proposal("B", "a")
LIAR = 3


def expelling() -> list[Acceptor]:
    """Three of four operators that know of the fourth one's guilt, and that one."""
    who = acceptors(4, 3)
    for acceptor in who[:LIAR]:
        acceptor.expelled = lambda: {keys(4)[LIAR].public}
    return who


def test_R18_A16_a_vote_of_one_expelled_makes_no_quorum() -> None:
    who = expelling()
    votes = voted(who, A)
    with pytest.raises(Refused) as caught:
        who[0].lock([votes[0], votes[1], votes[LIAR]], A)
    assert (caught.value.rule, caught.value.got) == ("MemberExpelled", str(LIAR))
    # beside a quorum of the others it is in nobody's way
    assert isinstance(who[0].lock(votes, A), Decision)


def test_R18_a_promise_of_one_expelled_allows_no_ballot() -> None:
    who = expelling()
    promises, _ = shown(promised(who, opened(who, 1, A), A))
    with pytest.raises(Refused) as caught:
        who[0].ballot([promises[0], promises[1], promises[LIAR]], [], A, TIP)
    assert caught.value.rule == "MemberExpelled"
    who[0].ballot(promises[:3], [], A, TIP)


def test_R18_nobody_signs_together_with_one_expelled() -> None:
    who = expelling()
    locked(who, voted(who, A), A)
    commits = package(who, A)
    with pytest.raises(Refused) as caught:
        who[0].check_package([commits[0], commits[1], commits[LIAR]], A)
    assert caught.value.rule == "MemberExpelled"
    who[0].check_package(commits[:3], A)


def test_R18_what_was_decided_before_an_expulsion_stands() -> None:
    """Promises name it as a lock: its votes count as they did then."""
    who = acceptors(4, 3)
    votes = [voted(who, A)[at] for at in (0, 1, LIAR)]
    locked(who, votes, A)
    for acceptor in who[:LIAR]:
        acceptor.expelled = lambda: {keys(4)[LIAR].public}
    promises, decisions = shown(promised(who, opened(who, 1, B), B))
    with pytest.raises(Refused, match="BallotBlocked"):
        who[0].ballot(promises, decisions, B, TIP)
