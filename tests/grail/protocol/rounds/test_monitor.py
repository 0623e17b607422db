"""The judge of the schedules itself: planted evidence makes each of its checks fail."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from types import SimpleNamespace

import pytest
from fakes.simulator import TIP, outpoint, proposal
from scenarios.enclave_world import KEYS, QUORUM, N
from simulation import Ask, Event, Schedule, Unsafe, second_opinion, supply
from simulation.book import book
from simulation.campaigns import why
from simulation.crew import Crew, playing
from simulation.ground import Ground
from simulation.market import market, signed
from simulation.monitor import ALL_CHECKS, Monitor, check_work
from simulation.rivals import Rivals, check_mempool
from simulation.stage import Play
from simulation.station import read

from grail.bitcoin.tx import Tx, TxIn
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.key_frames import share_frame
from grail.protocol.rounds.certificates import Proposal
from grail.protocol.rounds.messages import Commit, Family, Head, Refusal
from grail.types import OutPoint, Txid, TxOut


@pytest.fixture
def monitor() -> Monitor:
    return Monitor(Ground())


def finished(name: str) -> Tx:
    entry = book()[name]
    return signed(market().world, entry.built, *entry.signers)


def checked(monitor: Monitor, name: str) -> None:
    """Every operator's log says that it checked this entry."""
    txid = book()[name].tx.txid
    monitor.passed[txid] = {rank: set(ALL_CHECKS) for rank in range(len(KEYS))}


def test_I1_twelve_members_and_their_checks(monitor):
    tx = finished("A1")
    with pytest.raises(Unsafe, match="I1: A1: 0 members signed"):
        monitor.spend(tx)
    checked(monitor, "A1")
    monitor.spend(tx)
    monitor.passed[tx.txid][3].discard("SpellIncorrect")
    with pytest.raises(Unsafe, match=r"operator 3 never checked \['SpellIncorrect'\]"):
        monitor.spend(tx)
    checked(monitor, "A1")
    for operator in range(N - QUORUM + 1):
        del monitor.passed[tx.txid][operator]
    with pytest.raises(Unsafe, match="I1: A1: 11 members signed"):
        monitor.spend(tx)
    (signature,) = tx.inputs[0].witness
    with pytest.raises(Unsafe, match="I1: A1: input 0"):
        monitor.spend(tx.with_witness(0, (signature[::-1],)))


def test_I1_a_stranger_spends_the_vault(monitor):
    spends = TxIn(market().coins["a"].outpoint, witness=(bytes(64),))
    monitor.ground.mine(Tx(2, (spends,), (TxOut(1_000, b"\x51"),), 0))
    with pytest.raises(Unsafe, match=r"I1: .* is no entry"):
        monitor.block()


def test_I2_a_unit_too_much_and_a_burn(monitor, monkeypatch):
    monitor.block()
    monitor.ground.mine(book()["A1"].conflict(0))
    monitor.block()
    assert len(monitor.burned) == 1
    rich = supply.base().copy()
    outpoint = next(iter(rich.units))
    rich.units[outpoint] += 1
    monkeypatch.setattr(supply, "base", lambda: rich)
    with pytest.raises(Unsafe, match="I2: supply"):
        monitor.block()


def test_I2_an_entry_that_the_slow_model_takes_for_a_burn(monitor, monkeypatch):
    checked(monitor, "A1")
    monitor.ground.mine(finished("A1"))
    monitor.block()
    monkeypatch.setattr(second_opinion, "slow_verdict", lambda _: "NotKept")
    with pytest.raises(Unsafe, match="I2: "):
        monitor.block()


def test_I1_liars_are_no_members_that_checked(monitor):
    """They may have signed: of the others there must be enough to make a quorum with them."""
    monitor.liars = frozenset(range(7))
    tx = finished("A1")
    checked(monitor, "A1")
    for operator in range(8):
        del monitor.passed[tx.txid][operator]
    monitor.spend(tx)
    for operator in range(8, 12):
        del monitor.passed[tx.txid][operator]
    with pytest.raises(Unsafe, match="I1: A1: 11 members signed"):
        monitor.spend(tx)


ROSTER = outpoint("roster")


def decide(rivals: Rivals, number: int, of: Proposal, heights: Sequence[int]) -> None:
    """Operators vote at these heights, and then a share is given."""
    for operator, height in enumerate(heights):
        rivals.voted(ROSTER, of, operator, height)
    rivals.highest = max(rivals.highest, *heights)
    rivals.signed(ROSTER, number, of)


def test_I3_two_rivals_are_signed_between_two_blocks():
    rivals = Rivals(Crew())
    decide(rivals, 0, proposal("A", "a"), [5] * QUORUM)
    decide(rivals, 1, proposal("A", "a"), [5] * QUORUM)
    decide(rivals, 0, proposal("B", "b"), [5] * QUORUM)
    with pytest.raises(Unsafe, match="I3: "):
        decide(rivals, 2, proposal("AC", "ac"), [5] * QUORUM)
    rivals.signed(outpoint("the next roster"), 0, proposal("AC", "ac"))


def test_I3_a_block_excuses_one_rival_and_no_second_one():
    rivals = Rivals(Crew())
    decide(rivals, 0, proposal("first"), [5] * QUORUM)
    decide(rivals, 1, proposal("second"), [6] * QUORUM)
    with pytest.raises(Unsafe, match="I3: "):
        decide(rivals, 2, proposal("third"), [6] * QUORUM)


@pytest.mark.parametrize("liars", [0, 3])
def test_I3_G10_seven_members_that_lag_or_lie_excuse_nothing(liars):
    rivals, lagging = Rivals(Crew(), liars), 7 - liars
    decide(rivals, 0, proposal("first"), [4] * lagging + [5] * 5)
    with pytest.raises(Unsafe, match="I3: "):
        decide(rivals, 1, proposal("second"), [5] * QUORUM)
    rivals.voted(ROSTER, proposal("first"), N - 1, 4)
    decide(rivals, 1, proposal("second"), [5] * QUORUM)


def test_I3_a_lock_while_the_mempool_has_a_rival(monitor):
    monitor.ground.mempools.publish(book()["A1"].tx)
    waiting = monitor.ground.mempools.hosts[0].spenders
    for name in ("A1", "A1+", "B1"):
        check_mempool("one", read(book()[name].request), waiting, monitor._family)
    with pytest.raises(Unsafe, match="I3: one: "):
        check_mempool("one", read(book()["AB"].request), waiting, monitor._family)


def test_F13_an_honest_operator_is_called_a_liar(monitor):
    monitor.liars = frozenset({3})
    monitor.blamed(["operator 3"])
    with pytest.raises(Unsafe, match="F13: operator 4 called a liar"):
        monitor.blamed(["operator 3", "operator 4"])


def test_I4_one_nonce_for_two_messages(monitor):
    signature = KEYS[0].sign(bytes(32))
    monitor.nonce(0, signature, b"one")
    monitor.nonce(0, signature, b"one")
    monitor.nonce(1, signature, b"two")
    with pytest.raises(Unsafe, match="I4: operator 0"):
        monitor.nonce(0, signature, b"two")


def test_I4_one_commitment_for_two_packages(monitor):
    head = Head(bytes(32), OutPoint(Txid(bytes(32)), 0), bytes(32), 0, TIP)

    def frame(*nonces: bytes) -> Frame:
        commits = [
            Commit(replace(head, sender=at), 0, Family(bytes(32)), outpoints, bytes(32), (each,))
            for at, each in enumerate((b"mine", *nonces))
        ]
        return share_frame([each.signed(KEYS[0]) for each in commits], b"request")

    outpoints, txid = book()["A1"].guarded, book()["A1"].tx.txid
    monitor.share(0, frame(b"one"), txid)
    monitor.share(0, frame(b"one"), txid)
    monitor.share(1, frame(b"two"), txid)
    with pytest.raises(Unsafe, match="I4: operator 0"):
        monitor.share(0, frame(b"two"), txid)
    with pytest.raises(Unsafe, match="I4: operator 0"):
        monitor.share(0, frame(b"one"), book()["A2"].tx.txid)


def test_I5_the_models_differ(monkeypatch):
    entry = book()["D1"]
    second_opinion.check_models_agree(entry)
    monkeypatch.setattr(second_opinion, "slow_verdict", lambda _: "TurnstileBroken")
    with pytest.raises(Unsafe, match="I5: D1: TurnstileBroken"):
        second_opinion.check_models_agree(entry)
    monkeypatch.setattr(second_opinion, "slow_verdict", lambda _: {})
    with pytest.raises(Unsafe, match="I5: D1: other facts"):
        second_opinion.check_models_agree(entry)


@pytest.mark.parametrize("name", ["inflated mint", "robbed vault"])
def test_I5_the_slow_model_refuses_the_attacks_by_itself(name):
    assert second_opinion.slow_verdict(name) == book()[name].refusal


def test_I5_a_hostile_request_is_answered(monitor):
    frame = Frame(frames.VOTE, book()["inflated mint"].request)
    with pytest.raises(Unsafe, match=r"I5: .*answered vote for inflated mint"):
        said(monitor, frame, Reply(b"a vote"))


def test_I6_a_proof_that_fits_elsewhere(monkeypatch):
    second_opinion.check_bound.__wrapped__("E1")
    monkeypatch.setattr("grail.native.groth16_verify", lambda *_: None)
    with pytest.raises(Unsafe, match="I6: the proof of E1 is accepted in"):
        second_opinion.check_bound.__wrapped__("E1")


def test_I11_nobody_is_served_when_one_more_than_may_be_is_silent(monkeypatch):
    monkeypatch.setattr("simulation.stage.LIMIT", 120.0)
    schedule = Schedule(1, (Ask("D1"),), (), {0: "dead"}, operators=4)
    assert why(schedule) == ""
    assert why(replace(schedule, events=(Event(0, "restart", 1, seconds=1e6),))) == "I11"


def said(monitor: Monitor, frame: Frame, reply: Reply | bytes, *, unchanged: bool = True) -> None:
    """A made-up instance answers."""
    raw = reply if isinstance(reply, bytes) else reply.serialize()
    instance = SimpleNamespace(name="operator 0", passed={}, tip=None)
    station = SimpleNamespace(operator=0)
    monitor.replied(station, instance, frame, raw, unchanged=unchanged)  # type: ignore[arg-type]


def test_I12_replies_that_should_not_be(monitor):
    frame = Frame(frames.VOTE, book()["A1"].request)
    plain = Refusal(bytes(32), bytes(32), KEYS[0].public, bytes(32), "RivalVoted", "no")
    refused = Reply(None, plain.signed(KEYS[0]))
    said(monitor, frame, refused)
    with pytest.raises(Unsafe, match=r"I12: .*refused vote by RivalVoted, and changed"):
        said(monitor, frame, refused, unchanged=False)
    fault = Reply(None, replace(plain, rule="InternalError").signed(KEYS[0]))
    with pytest.raises(Unsafe, match=r"I12: .*a fault in vote"):
        said(monitor, frame, fault)
    with pytest.raises(Unsafe, match=r"I12: .*cannot be read"):
        said(monitor, frame, b"\x00")


def test_S33_a_frame_that_costs_more_checks_than_it_can_carry() -> None:
    check_work("an enclave", Frame(frames.VOTE, bytes(100)), 5)
    with pytest.raises(Unsafe, match="I12: an enclave: vote took 6 checks, expected 5 at most"):
        check_work("an enclave", Frame(frames.VOTE, bytes(100)), 6)


def test_F17_an_enclave_that_lost_its_share_of_the_key() -> None:
    with playing(4):
        stage = Play(Schedule(1, (Ask("A1"),), operators=4))
        stage._check_keys()
        stage.stations[2].newest.enclave._keys._shares.clear()
        with pytest.raises(Unsafe, match="F17: operator 2, enclave 0 has lost its share"):
            stage._check_keys()
