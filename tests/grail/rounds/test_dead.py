"""Rule 6: what blocks kill, what they settle, and what a reorganisation revives."""

from __future__ import annotations

import hashlib
from dataclasses import replace

import pytest
from simulator import DEPTH, TIP, Depths, acceptors, opened, outpoint, promised, proposal, shown
from simulator import voted as votes

from grail.bitcoin.tx import Tx, TxIn
from grail.errors import InvalidInput, Refused
from grail.rounds import spent
from grail.rounds.acceptor import Acceptor
from grail.rounds.certificates import Decision, Proposal
from grail.rounds.messages import Blocker, Open, Promised, Vote
from grail.rounds.spent import MAX_LOST, MAX_PATH, Lost, Spend, read_spend
from grail.types import BlockHash, OutPoint, Txid, TxOut

OWN = outpoint("mallory's own coin")
A = replace(proposal("A", "a"), inputs=(OWN, outpoint("a")))
B = proposal("B", "a")
WIDE = proposal("W", "ab")


def block(number: int) -> BlockHash:
    return BlockHash(hashlib.sha256(b"block" + bytes([number])).digest())


def spend(of: Proposal, number: int = 1) -> Spend:
    """The proposal itself, in a block."""
    return Spend(of.txid, of.family, tuple(sorted(of.spends)), block(number))


def elsewhere(*outpoints: OutPoint, number: int = 1) -> Spend:
    """A transaction of nobody here that spends these, in a block."""
    name = hashlib.sha256(b"other" + b"".join(o.serialize() for o in outpoints)).digest()
    return Spend(
        Txid(name), Proposal(name, (OWN,), Txid(name), b"").family, outpoints, block(number)
    )


def decided(who: list[Acceptor], of: Proposal) -> list[Vote]:
    given = votes(who, of)
    assert all(isinstance(acceptor.lock(given, of), Decision) for acceptor in who)
    return given


def test_S23_a_double_spent_input_frees_the_pool_after_one_block():
    """Its vote of round 0 is gone, so the next transaction needs a later round."""
    depths: Depths = {block(1): 1}
    all_ = acceptors(depths=depths)
    old = decided(all_, A)
    for acceptor in all_:
        assert acceptor.vote(B, TIP).rule == "OutpointTaken"
        acceptor.record_spends([elsewhere(OWN)])
        assert acceptor.vote(B, TIP).rule == "RivalVoted"
        for attempt in (
            lambda one=acceptor: one.vote(A, TIP),
            lambda one=acceptor: one.lock(old, A),
        ):
            with pytest.raises(Refused, match="InputSpent"):
                attempt()
    given = promised(all_, opened(all_, 1, B), B)
    assert not any(each.decisions for each in given), "a dead lock is not told"
    cast = [acceptor.ballot(*shown(given), B, TIP) for acceptor in all_]
    assert isinstance(all_[0].lock(cast, B), Decision)


def test_S34_no_rule_takes_up_what_is_dead_and_no_state_changes():
    """All certificates were made before the block, and are good but for it."""
    depths: Depths = {}
    all_ = acceptors(depths=depths)
    by = opened(all_, 5, A)
    given = promised(all_[:12], by, A)
    cast = [acceptor.ballot(*shown(given), A, TIP) for acceptor in all_[:12]]
    late = all_[15]
    late.vote(WIDE, TIP)  # it knows the outpoint, by another transaction
    depths[block(1)] = 1
    late.record_spends([replace(elsewhere(OWN), lost=(Lost(A.txid, A.family),))])
    before = late.state_hash()
    for attempt in (
        lambda: late.vote(A, TIP),
        lambda: late.open(15, A, TIP),
        lambda: late.promise(by, A, TIP),
        lambda: late.ballot(*shown(given), A, TIP),
        lambda: late.lock(cast, A),
    ):
        with pytest.raises(Refused, match="InputSpent"):
            attempt()
        assert late.state_hash() == before


def test_S23_a_dead_lock_that_is_told_blocks_nobody_that_has_the_proof():
    """Twelve locked A; those who were never shown the block tell it, one who was goes on."""
    depths: Depths = {block(1): 1}
    all_ = acceptors(depths=depths)
    decided(all_[:12], A)
    given = promised(all_, opened(all_, 5, B), B)
    with pytest.raises(Refused, match="BallotBlocked"):
        all_[0].ballot(*shown(given), B, TIP)
    all_[0].record_spends([elsewhere(OWN)])
    assert isinstance(all_[0].ballot(*shown(given), B, TIP), Vote)
    with pytest.raises(Refused, match="BallotBlocked"):
        all_[1].ballot(*shown(given), B, TIP)


def test_S12_a_reorganisation_revives_what_it_unburies():
    depths: Depths = {block(1): 1}
    one = acceptors(depths=depths)[0]
    one.vote(A, TIP)
    one.record_spends([elsewhere(OWN)])
    with pytest.raises(Refused, match="InputSpent"):
        one.vote(A, TIP)
    depths.clear()
    one.recheck_chain()
    assert isinstance(one.vote(A, TIP), Vote)
    assert one.log.dead() == frozenset()
    # The conflict is in the other branch too: dead again, by the new block.
    depths[block(2)] = 1
    one.record_spends([elsewhere(OWN, number=2)])
    assert one.log.dead() == {A.family}


def test_a_conflict_kills_at_the_depth_that_policy_says():
    depths: Depths = {block(1): 1}
    one = acceptors(depths=depths)[0]
    one.log.void_depth = 2
    one.vote(A, TIP)
    one.record_spends([elsewhere(OWN)])
    assert isinstance(one.vote(A, TIP), Vote)
    depths[block(1)] = 2
    one.recheck_chain()
    with pytest.raises(Refused, match="InputSpent"):
        one.vote(A, TIP)


def test_S23_a_settled_spend_frees_the_other_outpoints_of_what_it_killed():
    depths: Depths = {block(1): 1}
    one = acceptors(depths=depths)[0]
    other = proposal("other", "c")
    one.vote(WIDE, TIP)
    one.vote(other, TIP)
    one.record_spends([elsewhere(outpoint("b"))])
    assert one.vote(B, TIP).rule == "RivalVoted"
    depths[block(1)] = DEPTH
    one.recheck_chain()
    assert isinstance(one.vote(B, TIP), Vote)
    assert one.body(other.family) is not None
    with pytest.raises(Refused, match="InputSpent"):
        one.vote(proposal("D", "b"), TIP)


def test_its_own_confirmation_kills_nothing_and_settles_at_k():
    depths: Depths = {block(1): 1}
    all_ = acceptors(depths=depths)
    one, given = all_[0], decided(all_, A)
    one.record_spends([spend(A)])
    # A raise of the family confirmed: the same family, another txid. Nothing dies of it either.
    assert isinstance(one.lock(given, A), Decision)
    depths[block(1)] = DEPTH
    one.recheck_chain()
    assert not one.memory.outpoints
    assert not one.memory.known
    for attempt in (A, B, WIDE):
        with pytest.raises(Refused, match="InputSpent") as caught:
            one.vote(attempt, TIP)
        assert caught.value.got == str(A.txid)


def test_S34_a_spent_outpoint_is_never_votable_again():
    """Forgotten, it could be voted on together with a live one, and freeze that one for ever."""
    depths: Depths = {block(1): 1}
    all_ = acceptors(depths=depths)
    decided(all_, A)
    for acceptor in all_:
        acceptor.record_spends([spend(A)])
    depths[block(1)] = DEPTH
    for acceptor in all_:
        acceptor.recheck_chain()
        with pytest.raises(Refused, match="InputSpent"):
            acceptor.vote(WIDE, TIP)
        assert isinstance(acceptor.vote(proposal("live", "b"), TIP), Vote)


def test_a_spend_that_comes_with_the_request_is_enough():
    depths: Depths = {block(1): 1}
    one = acceptors(depths=depths)[0]
    before = one.state_hash()
    with pytest.raises(Refused, match="InputSpent"):
        one.check_alive(WIDE, [elsewhere(outpoint("b"))])
    one.check_alive(WIDE, [spend(WIDE)])
    one.check_alive(WIDE, [elsewhere(outpoint("b"), number=9)])  # not on the chain
    assert one.state_hash() == before


def test_a_block_with_the_winner_says_that_the_input_is_spent():
    depths: Depths = {block(1): 1}
    all_ = acceptors(depths=depths)
    decided(all_, A)
    assert all_[0].vote(B, TIP).rule == "OutpointTaken"
    all_[0].record_spends([spend(A)])
    with pytest.raises(Refused, match="InputSpent"):
        all_[0].vote(B, TIP)


def test_S16_settling_one_of_two_that_share_an_outpoint_leaves_no_hole():
    """B over {a, b} is promised here when A over {a} is settled: no answer may be a fault."""
    depths: Depths = {block(1): DEPTH}
    all_ = acceptors(depths=depths)
    one, given = all_[0], votes(all_, proposal("A", "a"))
    one.lock(given, proposal("A", "a"))
    by = all_[1].open(1, WIDE, TIP)
    assert isinstance(by, Open)
    assert isinstance(one.promise(by, WIDE, TIP), Promised)
    one.record_spends([spend(proposal("A", "a"))])
    with pytest.raises(Refused, match="InputSpent"):
        one.vote(WIDE, TIP)
    # What was promised on b is not forgotten: no fast vote there.
    assert isinstance(one.vote(proposal("C", "b"), TIP), Blocker)


# Unconfirmed parents


def tx(*outpoints: OutPoint, sats: int = 1_000) -> Tx:
    return Tx(2, tuple(TxIn(o) for o in outpoints), (TxOut(sats, b"\x51"),), 0)


def test_G11_what_hangs_on_a_double_spent_parent_is_dead_too():
    depths: Depths = {block(1): 1}
    one = acceptors(depths=depths)[0]
    parent = tx(OWN)
    child = tx(parent.outpoint(0), sats=900)
    hangs = replace(proposal("T", "a"), inputs=(child.outpoint(0),))
    one.vote(hangs, TIP)
    conflict = tx(OWN, outpoint("x"), sats=5)
    found = read_spend(bytes(32), conflict, block(1), [parent, child])
    one.record_spends([found])
    assert one.vote(B, TIP).rule == "RivalVoted"
    with pytest.raises(Refused, match="InputSpent"):
        one.vote(hangs, TIP)
    assert {lost.txid for lost in found.lost} == {parent.txid, child.txid}


def test_G11_invented_conflicts_bring_nothing_dead_back():
    """Anybody can invent thousands of them. Else whoever double-spent could lock a pool again."""
    depths: Depths = {block(1): 1}
    all_ = acceptors(depths=depths)
    parent, conflict = tx(OWN), tx(OWN, outpoint("x"), sats=5)
    hangs = replace(proposal("T", "a"), inputs=(parent.outpoint(0),))
    decided(all_, hangs)
    one = all_[0]
    one.record_spends([read_spend(bytes(32), conflict, block(1), [parent])])
    for at in range(0, MAX_LOST + 1, MAX_PATH):
        invented = [tx(outpoint("x"), sats=1_000 + at + more) for more in range(MAX_PATH)]
        one.record_spends([read_spend(bytes(32), conflict, block(1), invented)])
    assert one.vote(B, TIP).rule == "RivalVoted"
    with pytest.raises(Refused, match="InputSpent"):
        one.vote(hangs, TIP)


def test_a_path_that_does_not_conflict_is_refused():
    parent, conflict = tx(OWN), tx(OWN, outpoint("x"))
    for path in (
        [tx(outpoint("y"))],
        [conflict],
        [tx(parent.outpoint(0))],
        [parent, tx(outpoint("y"))],
        [parent] * (MAX_PATH + 1),
    ):
        with pytest.raises(InvalidInput, match="spend"):
            read_spend(bytes(32), conflict, block(1), path)
    found = read_spend(bytes(32), conflict, block(1), [parent])
    assert found.lost == (Lost(parent.txid, found.lost[0].family),)
    assert found.lost[0].family is not None


# Bounds


def test_S33_marks_are_of_outpoints_that_concern_and_bounded(monkeypatch):
    monkeypatch.setattr(spent, "MAX_MARKS", 3)
    depths: Depths = {block(1): 1}
    one = acceptors(depths=depths)[0]
    one.record_spends([elsewhere(*(outpoint(f"stranger {n}") for n in range(10)))])
    assert not one.log._marks
    for name in "abcd":
        one.vote(proposal(name, name), TIP)
        one.record_spends([elsewhere(outpoint(name))])
    assert list(one.log._marks) == [outpoint(name) for name in "bcd"]


def test_S33_a_spend_has_only_the_votes_checked_again_that_it_affects(monkeypatch):
    """Else a block with a spend for each vote takes quadratic time."""
    one = acceptors(depths={block(1): 1})[0]
    coins = [outpoint(f"coin {n}") for n in range(50)]
    known = [replace(proposal(str(coin), "a"), inputs=(coin,)) for coin in coins]
    for each in known:
        one.memory.change(each)
    conflict, checked = one.log.conflict, []
    monkeypatch.setattr(one.log, "conflict", lambda each: checked.append(each) or conflict(each))
    for coin in coins:
        one.record_spends([elsewhere(coin)], chain_checked=True)
    assert checked == known
    assert one.log.dead() == {each.family for each in known}


@pytest.mark.parametrize("depth", [1, DEPTH])
def test_checking_only_what_a_spend_affects_ends_as_checking_all(depth):
    parent = tx(outpoint("x"))
    hangs = replace(proposal("T", "c"), inputs=(parent.outpoint(0),))
    named, spared = proposal("N", "d"), proposal("S", "e")
    lost = (Lost(parent.txid, None),), (Lost(named.txid, named.family),)
    shown = [replace(elsewhere(outpoint("x")), lost=each) for each in lost]
    narrow, full = acceptors(depths={block(1): depth})[:2]
    for each in (A, B, WIDE, hangs, named, spared):
        narrow.memory.change(each)
        full.memory.change(each)
    for each in (*shown, elsewhere(OWN), spend(B)):
        before = narrow.state_hash()
        narrow.record_spends([each], chain_checked=True)
        full.record_spends([each])
        assert before != narrow.state_hash()
        assert narrow.log._dead.items() == full.log._dead.items()
        assert narrow.memory.state() == full.memory.state()
        assert narrow.memory.known == full.memory.known
    assert spared.family in narrow.memory.known


def test_I11_S12_two_locks_that_a_reorganisation_left_do_not_stop_a_quorum():
    """A block killed A for some, who locked B; it is undone, and one of them is down."""
    seen = [Depths() for _ in range(4)]
    all_ = [acceptors(4, 3, depths)[i] for i, depths in enumerate(seen)]
    old = votes(all_[:3], A)
    assert isinstance(all_[2].lock(old, A), Decision)
    for i in (0, 1, 3):
        seen[i][block(1)] = 1
        all_[i].record_spends([elsewhere(OWN)])
    some = [all_[i] for i in (0, 1, 3)]
    given = promised(some, opened(all_, 1, B), B)
    new = [acceptor.ballot(*shown(given), B, TIP) for acceptor in some]
    for acceptor in some[:2]:
        assert isinstance(acceptor.lock(new, B), Decision)
    for i in (0, 1, 3):
        del seen[i][block(1)]
        all_[i].recheck_chain()
    # Operator 3 is down: the other three finish B, whose ballot is the higher one.
    for acceptor in all_[:2]:
        before = acceptor.state_hash()
        stands = acceptor.lock(old, A)
        assert isinstance(stands, Blocker)
        assert (stands.rule, stands.family) == ("OutpointTaken", B.family)
        assert acceptor.state_hash() == before
    assert isinstance(all_[2].lock(new, B), Decision)
    assert isinstance(all_[2].lock(old, A), Blocker), "and never back"


def test_S33_only_news_of_a_block_has_all_known_transactions_checked_again(
    monkeypatch: pytest.MonkeyPatch,
):
    """Every request shows spends: its cost must not grow with what others have under way."""
    late = acceptors(depths={block(1): 1})[0]
    late.vote(A, TIP)
    checked: list[Proposal] = []
    monkeypatch.setattr(spent.SpentLog, "over", lambda _, known: checked.append(known))
    late.record_spends([elsewhere(OWN)])
    assert checked == [A]
    late.record_spends([elsewhere(OWN), spend(B, 1)])
    late.record_spends([])
    assert checked == [A, A], "B's spend of `a` was new"


def test_S33_invented_transactions_that_a_block_makes_invalid_are_no_news(
    monkeypatch: pytest.MonkeyPatch,
):
    """Anybody can show them, without end: each had all known transactions checked again."""
    late = acceptors(depths={block(1): 1, block(2): 2})[0]
    late.vote(A, TIP)
    checked: list[Proposal] = []
    monkeypatch.setattr(spent.SpentLog, "over", lambda _, known: checked.append(known))
    other = elsewhere(outpoint("a stranger's coin"))

    def shown_to_lose(*lost: Lost, number: int = 1) -> int:
        late.record_spends([replace(other, lost=lost, block=block(number))])
        return len(checked)

    invented = outpoint("invented").txid
    assert shown_to_lose(Lost(invented, B.family)) == 0
    assert shown_to_lose(Lost(invented, None), Lost(OWN.txid, None)) == 1, "A spends its output"
    assert shown_to_lose(Lost(OWN.txid, None)) == 1, "known already"
    assert shown_to_lose(Lost(OWN.txid, None), number=2) == 2, "a deeper block"
    assert shown_to_lose(Lost(OWN.txid, None)) == 2
    assert shown_to_lose(Lost(invented, A.family)) == 3
