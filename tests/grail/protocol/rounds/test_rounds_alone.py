"""Schedules of rounds alone, where transactions are names (tests/campaigns/bare_rounds)."""

from __future__ import annotations

from dataclasses import replace

import pytest
from bare_rounds.stage import FOLLOWED, GAP, drawn, play
from bare_rounds.voter import OLD
from exploration.guards import changed
from harness.scale import scale_parts
from rounds_alone import SAVED, campaign
from simulation import Ask, Event, Schedule, replay
from simulation.campaigns import why
from simulation.schedule import BLOCK, INTERRUPT, LAG, LOSS, LYING, RELEASE, REPLAY
from simulation.station import Store

from grail.protocol.rounds import certificates, memory
from grail.protocol.rounds.certificates import Decision
from grail.protocol.rounds.voting import Acceptor
from grail_host.chain.prechecks import Prechecks


def test_S16_P1_K1_F16_rounds_hold_while_members_lie_forget_and_are_replaced():
    found = campaign(1, 25)
    wanted = {"lying", "cloned", "rolled back", "restart", "replica", "partition", "block"}
    wanted |= {"conflict", "reorg", FOLLOWED, "died before it was stored", "another has the store"}
    wanted |= {"ended signed", "ended taken", "ended dead", "ended vanished", "ended ProofInvalid"}
    wanted |= {INTERRUPT, LAG, LOSS, RELEASE, REPLAY, GAP, OLD, "opaque locked", "route lost"}
    wanted |= {"refused by the nodes", "missed by a host's node", "late ballot", "late commit"}
    wanted |= {"rivals signed after a block", "free after one block", "spent in a mempool"}
    assert {name for name in wanted if found[name] < 3} == set()


def test_S33_rounds_hold_with_memory_for_one_outpoint_that_is_not_locked(monkeypatch):
    monkeypatch.setattr(memory, "MAX_PLACES", 1)
    monkeypatch.setattr(memory.Memory, "check_room", lambda *_: None)
    assert campaign(1, 12)["ended signed"] >= 10


@pytest.mark.nightly
@pytest.mark.parametrize(("offset", "count"), scale_parts(10_000, 500))
def test_S16_P1_K1_F16_ten_thousand_schedules_of_rounds_alone(offset, count):
    campaign(10_000 + offset, count)


@pytest.mark.parametrize("name", [path.name for path in sorted(SAVED.glob("*.json"))])
def test_S16_what_failed_once_with_rounds_alone_holds_now(name):
    replay(name, SAVED, play)


def test_a_seed_of_rounds_alone_plays_the_same_twice():
    assert play(drawn(7)) == play(drawn(7))


# Take a defence out, and the schedules show it.

REFUSED = Schedule(1, (Ask("A1"), Ask("A2", start=6, selfish=True)), operators=4, refuses=1.0)
"""No node takes the first of two rivals, so only the enclaves' locks stop the second one."""


def test_P1_operators_that_store_nothing_sign_rivals_with_rounds_alone(monkeypatch):
    events = tuple(Event(5, "restart", operator) for operator in range(4))
    schedule = replace(REFUSED, events=events)
    assert why(schedule, play) == ""
    monkeypatch.setattr(Store, "write", lambda *_: True)
    assert why(schedule, play) == "I3"


def test_S16_promises_that_tell_no_locks_let_a_rival_be_signed_with_rounds_alone(monkeypatch):
    assert why(REFUSED, play) == ""
    monkeypatch.setattr(Acceptor, "_get_live_lock", lambda *_: None)
    assert why(REFUSED, play) == "I3"


@pytest.mark.parametrize("lapses", ["False and height > self", "height - 1 > self"])
def test_S23_a_lock_that_outlasts_a_block_freezes_a_coin(lapses):
    with changed(Decision.lapsed, "height > self", lapses):
        assert why(REFUSED, play) == "I11"


@pytest.mark.parametrize(("height", "broken"), [("heights[-1] if", "I3"), ("heights[0] if", "I11")])
def test_G10_one_liar_must_not_decide_the_height_of_a_decision(height, broken):
    schedules = [replace(REFUSED, seed=seed, sick={0: LYING}) for seed in range(1, 9)]
    assert {why(schedule, play) for schedule in schedules} == {""}
    with changed(certificates.reported_height, "heights[spare] if", height):
        assert any(why(schedule, play) == broken for schedule in schedules)


def test_S16_hosts_that_ignore_their_mempools_let_a_rival_be_signed_after_a_block():
    schedule = replace(REFUSED, events=(Event(3, BLOCK, empty=True),), refuses=0.0)
    assert play(schedule)["ended taken"] == 1
    with changed(
        Prechecks._check_inputs_unspent, "elif not _is_same_family(spender, tx):", "elif False:"
    ):
        assert why(schedule, play) == "I3"
