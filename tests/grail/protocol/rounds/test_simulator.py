"""Schedules of rivals, faults and forks over real enclaves (tests/campaigns/simulation says how).

A failing seed is named, its schedule shrunk and saved: `simulation.replay` plays it again.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

import pytest
from guards import without
from harness.scale import is_full_size, scale_count
from simulation import (
    SAVED,
    Ask,
    Event,
    Schedule,
    Unsafe,
    campaign,
    drawn,
    judged,
    play,
    replay,
)
from simulation.campaigns import why
from simulation.station import Store

from grail.protocol.rounds.certificates import Decision, Permit, Proposal
from grail.protocol.rounds.messages import Promise
from grail.protocol.rounds.voting import Acceptor

SCHEDULES = 24
"""From seed 1 on: enough to reach every fault. `make nightly` plays thousands, each time others."""
LIVING = scale_count(60)
"""Of those with a roster, which has more that can befall it."""


def test_S16_S17_K1_P1_schedules_of_rounds_alone_hold_every_invariant():
    """Four operators who have no roster to keep; each thing that can happen does."""
    found = campaign(1, SCHEDULES, draw=partial(drawn, operators=4))
    assert min(found.events.values()) >= 5, found.events
    assert min(found.bad.values()) >= 3, found.bad
    assert found.dead_spends >= 2
    assert found.signed >= 30
    wanted = {
        "refused ProofInvalid",
        "refused TurnstileBroken",
        "host refused InputSpent",
        "ballot",
    }
    wanted |= {"died before it was stored", "died before it answered", "another has the store"}
    wanted |= {"rivals signed after a block", "refused NotPromised", "refused NotCommitted"}
    wanted |= {"host refused OutpointTaken", "refused by the nodes", "missed by a host's node"}
    wanted |= {"late commit", "free after one block", "spent in a mempool"}
    assert wanted - (+found.counts).keys() == set()
    assert {"signed", "taken", "dead", "vanished", "refused"} <= found.outcomes.keys()
    assert str(found).startswith(f"{SCHEDULES} schedules from seed 1: ")


@pytest.mark.parametrize(
    ("first", "count"), [(2, 2), pytest.param(1, 3, marks=pytest.mark.nightly)]
)
def test_S16_K1_P1_up_to_seven_of_sixteen_lie_forget_or_are_cloned(first, count):
    """No two rivals are signed. Where it is four at most, requests complete, too."""
    found = campaign(first, count, draw=drawn)
    assert sum(found.bad.values()) >= 2 * count, found.bad


@pytest.mark.nightly
def test_S16_S17_K1_P1_schedules_with_a_living_roster_hold_every_invariant():
    """Crews of four, eight and sixteen; each thing that can befall a roster does."""
    found = campaign(1, LIVING)
    assert found.counts["rosters"] == LIVING
    if not is_full_size():
        return
    assert min(found.befell.values()) >= 3, found.befell
    wanted = {"refused ViewStale", "votes with a fresh view", "kept back", "link refused NotMember"}
    assert wanted - (+found.counts).keys() == set()


@pytest.mark.parametrize("name", [path.name for path in sorted(SAVED.glob("*.json"))])
def test_S16_what_failed_once_holds_now(name):
    replay(name)


def test_a_schedule_can_be_saved_and_read_again():
    schedule = drawn(7)
    assert Schedule.from_json(schedule.to_json()) == schedule


def test_a_seed_plays_the_same_twice():
    one, two = play(drawn(7, 4)), play(drawn(7, 4))
    assert one.seconds == two.seconds
    assert [c.outcome for c in one.clients] == [c.outcome for c in two.clients]
    assert one.counts == two.counts


# Take a defence out, and the schedules show it.

REFUSED = Schedule(1, (Ask("A1"), Ask("A2", start=6, selfish=True)), operators=4, refuses=1.0)
"""No node takes the first of two rivals, so only the enclaves' locks stop the second one."""


def first_conflict(most: int = 40) -> int:
    """The first seed among four operators by which two rivals are signed."""
    return next(seed for seed in range(1, most) if why(drawn(seed, 4)) == "I3")


@pytest.mark.nightly
def test_S16_without_one_vote_per_outpoint_a_schedule_fails_and_is_made_small(tmp_path):
    """Found by seed, shrunk to two rivals and little else, saved, and played again: red."""
    with without("grail.protocol.rounds.voting:Acceptor.vote _report_conflict"):
        seed = first_conflict()
        with pytest.raises(AssertionError, match=f"seed {seed}: I3: ") as caught:
            judged(drawn(seed, 4), play, tmp_path)
        (path,) = tmp_path.iterdir()
        assert str(path) in str(caught.value)
        small = Schedule.from_json(path.read_text())
        assert len(small.asks) <= 2, small.to_json()
        assert len(small.events) <= 2, small.to_json()
        with pytest.raises(Unsafe, match="I3: "):
            replay(path.name, tmp_path, play)
    replay(path.name, tmp_path, play)


def test_P1_operators_that_store_nothing_sign_twice(monkeypatch):
    """All are killed, and know nothing of what they signed: they serve the rival, too."""
    events = tuple(Event(5, "restart", operator) for operator in range(4))
    schedule = replace(REFUSED, events=events)
    assert why(schedule) == ""
    monkeypatch.setattr(Store, "write", lambda *_: True)
    assert why(schedule) == "I3"


def test_S16_without_a_permit_votes_of_a_later_round_decide_a_rival(monkeypatch):
    def anything(_: Acceptor, promises: Sequence[Promise], _shown: object, of: Proposal) -> Permit:
        return Permit(of.family, of.outpoints, promises[0].round if promises else 1)

    monkeypatch.setattr(Acceptor, "_check_promises", anything)
    assert first_conflict()


def test_S16_promises_that_tell_no_locks_let_a_rival_be_signed(monkeypatch):
    monkeypatch.setattr(Acceptor, "_get_live_lock", lambda *_: None)
    assert why(REFUSED) == "I3"


def test_S23_real_enclaves_whose_locks_never_lapse_freeze_a_coin(monkeypatch):
    assert why(REFUSED) == ""
    monkeypatch.setattr(Decision, "lapsed", lambda *_: False)
    assert why(REFUSED) == "I11"


def test_S16_without_prechecks_real_enclaves_sign_a_rival_of_what_waits(monkeypatch):
    schedule = replace(REFUSED, events=(Event(3, "block", empty=True),), refuses=0.0)
    assert why(schedule) == ""
    monkeypatch.setattr("simulation.station.PRECHECKED", ())
    assert why(schedule) == "I3"
