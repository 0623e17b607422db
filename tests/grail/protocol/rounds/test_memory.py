"""What an operator keeps in memory: votes and locks stay, a flood pushes out requests alone."""

from __future__ import annotations

import hashlib
from dataclasses import replace

import pytest
from fakes.simulator import (
    TIP,
    Chain,
    acceptors,
    balloted,
    keys,
    locked,
    opened,
    outpoint,
    proposal,
    voted,
)
from fakes.simulator import promised as promises

from grail.errors import Refused
from grail.protocol.rounds import memory
from grail.protocol.rounds.certificates import Decision, Proposal
from grail.protocol.rounds.messages import Blocker, Family, Head, Open, Promised, Vote
from grail.protocol.rounds.voting import Acceptor
from grail.types import OutPoint, Txid


def use_of_a_pool(number: int) -> Proposal:
    """The n-th spend of a pool that is used again and again."""
    name = hashlib.sha256(b"use %d" % number).digest()
    before = hashlib.sha256(b"use %d" % (number - 1)).digest()
    spent = (OutPoint(Txid(before), 0),)
    return Proposal(Family(hashlib.sha256(name).digest()), spent, Txid(name), b"request")


def certificate(of: Proposal) -> list[Vote]:
    """Votes of operators 1 to 12, as a coordinator brings them."""
    one = acceptors()[0]
    made = []
    for index, pair in enumerate(keys(16)[1:13], 1):
        head = replace(one.head(TIP), sender=index)
        made.append(Vote(head, 0, of.family, of.outpoints).signed(pair))
    return made


def promised(one: Acceptor, number: int, of: Proposal) -> Promised | Blocker:
    scope = one.scope
    sender = number % scope.n
    head = Head(scope.network, scope.roster, scope.configuration, sender, TIP)
    by = Open(head, number, of.family).signed(keys(16)[sender])
    return one.promise(by, of, TIP)


def test_S33_a_pool_that_is_used_in_each_block_leaves_only_its_newest_locks(monkeypatch):
    monkeypatch.setattr(memory, "MAX_FAMILIES", 6)
    monkeypatch.setattr(memory, "MAX_LAPSED", 3)
    chain, uses = Chain(), [use_of_a_pool(number) for number in range(30)]
    one = acceptors(4, 3, chain)[0]
    for use in uses:
        locked([one], voted(acceptors(4, 3, chain), use), use)
        chain.height += 1
        one.prune()
    assert one.memory.locks.keys() == one.memory.known.keys() == {u.family for u in uses[-3:]}


def test_S33_a_flood_over_one_outpoint_blocks_nobody(monkeypatch):
    """One proof, a thousand change scripts: promises and openings of one outpoint."""
    monkeypatch.setattr(memory, "MAX_FAMILIES", 8)
    one = acceptors()[1]
    locked_, other = proposal("locked", "v"), proposal("other", "o")
    assert isinstance(one.lock(certificate(locked_), locked_), Decision)
    for number in range(1, 400):
        flood = proposal(f"flood {number}", "a")
        if number % 16 == one.index:
            assert isinstance(one.open(number, flood, TIP), Open)
        else:
            assert isinstance(promised(one, number, flood), Promised)
        assert len(one.memory.known) <= 9
    assert isinstance(one.vote(other, TIP), Vote)
    for of in (locked_, other):
        assert one.body(of.family).body == of.body


def test_a_request_may_be_forgotten_and_its_vote_stays(monkeypatch):
    monkeypatch.setattr(memory, "MAX_FAMILIES", 4)
    one = acceptors()[0]
    for number in range(10):
        assert isinstance(one.vote(proposal(f"v{number}", f"{number}"), TIP), Vote)
    assert len(one.memory.known) == 4
    blocker = one.vote(proposal("rival", "0"), TIP)
    assert isinstance(blocker, Blocker)
    assert (blocker.rule, blocker.family) == ("RivalVoted", None)


def test_S33_what_is_locked_stays_and_a_new_one_is_refused(monkeypatch):
    """A body that is dropped by all could never be finished: its pool would stand still."""
    monkeypatch.setattr(memory, "MAX_BODIES", 40)
    monkeypatch.setattr(memory, "LARGE_BODY", 12)
    one = acceptors()[0]
    small = [replace(proposal(str(n), f"{n}"), body=bytes([n]) * 10) for n in range(5)]
    large = replace(proposal("large", "x"), body=b"x" * 20)
    padded = replace(proposal("padded", "y"), body=b"y" * 20)
    for of in (large, *small[:2]):
        assert isinstance(one.lock(certificate(of), of), Decision)
    for of in (padded, small[2]):
        before = one.state_hash()
        for call in (lambda of=of: one.vote(of, TIP), lambda of=of: one.lock(certificate(of), of)):
            with pytest.raises(Refused, match="Busy"):
                call()
        assert one.state_hash() == before
    for of in (large, *small[:2]):
        assert one.body(of.family).body == of.body


def test_S33_padded_requests_fill_half_at_most(monkeypatch):
    monkeypatch.setattr(memory, "MAX_BODIES", 40)
    monkeypatch.setattr(memory, "LARGE_BODY", 5)
    one = acceptors()[0]
    padded = [replace(proposal(f"l{n}", f"{n}"), body=bytes(10)) for n in range(3)]
    for of in padded[:2]:
        assert isinstance(one.lock(certificate(of), of), Decision)
    with pytest.raises(Refused, match="Busy"):
        one.vote(padded[2], TIP)
    assert isinstance(one.vote(replace(proposal("s", "s"), body=b"small"), TIP), Vote)


def test_S33_the_number_of_locks_is_bounded(monkeypatch):
    monkeypatch.setattr(memory, "MAX_FAMILIES", 3)
    one = acceptors()[0]
    for number in range(3):
        use = proposal(f"l{number}", f"{number}")
        assert isinstance(one.lock(certificate(use), use), Decision)
    with pytest.raises(Refused, match="Busy"):
        one.vote(proposal("fourth", "q"), TIP)


def test_S33_a_block_frees_the_room_of_locks_that_never_confirm(monkeypatch):
    monkeypatch.setattr(memory, "MAX_FAMILIES", 3)
    monkeypatch.setattr(memory, "MAX_LAPSED", 1)
    chain = Chain()
    one = acceptors(chain=chain)[0]
    for number in range(3):
        use = proposal(f"l{number}", f"{number}")
        assert isinstance(one.lock(certificate(use), use), Decision)
    one.prune()  # they have not lapsed, so all stay
    with pytest.raises(Refused, match="Busy"):
        one.vote(proposal("fourth", "q"), TIP)
    chain.height += 1
    one.prune()
    assert isinstance(one.vote(proposal("fourth", "q"), TIP), Vote)


def test_S33_lapsed_locks_keep_only_a_part_of_the_room_for_requests(monkeypatch):
    monkeypatch.setattr(memory, "MAX_BODIES", 160)
    chain = Chain()
    all_ = acceptors(4, 3, chain)
    uses = [replace(proposal(f"l{n}", f"{n}"), body=bytes(10)) for n in range(4)]
    for use in uses:
        locked(all_, voted(all_, use), use)
        chain.height += 1
    all_[0].prune()
    assert all_[0].memory.known.keys() == {use.family for use in uses[2:]}


def test_S33_a_flood_over_many_outpoints_holds_up_nobody_and_no_vote_is_given_twice(monkeypatch):
    """Votes on thousands of coins of one's own had all others refused. They need a round more."""
    monkeypatch.setattr(memory, "MAX_PLACES", 3)
    all_ = acceptors()
    mine, rival, honest = proposal("mine", "abc"), proposal("rival", "a"), proposal("honest", "d")
    voted(all_, mine)
    voted(all_, honest)
    kept = [dict(each.take_changes()) for each in all_]
    assert all(len(each.memory.outpoints) == 3 for each in all_)
    for one, changes in zip(all_, kept, strict=True):
        one.restore((name, value) for name, value in changes.items() if value is not None)
        assert isinstance(one.vote(honest, TIP), Vote)
        assert isinstance(one.vote(rival, TIP), Blocker)
    given = promises(all_, opened(all_, 1, rival), rival)
    locked(all_, balloted(all_, given, rival), rival)


def test_S33_the_number_of_locked_outpoints_is_bounded(monkeypatch):
    monkeypatch.setattr(memory, "MAX_PLACES", 3)
    one = acceptors()[0]
    held = proposal("held", "ab")
    locked([one], certificate(held), held)
    assert isinstance(one.vote(proposal("A", "c"), TIP), Vote)
    with pytest.raises(Refused, match="Busy"):
        one.vote(proposal("B", "de"), TIP)
    assert isinstance(one.vote(proposal("C", "d"), TIP), Vote)
    assert one.memory.outpoints.keys() == {outpoint(letter) for letter in "abd"}
