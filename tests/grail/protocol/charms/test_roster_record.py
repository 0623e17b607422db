"""The roster record: who decides when, made from the Grail NFT's states alone."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from generators import spellbook as book
from generators.spellbook import NETWORK, ROSTERS, ZKBTC

from grail.crypto.schnorr import NUMS
from grail.errors import InvalidInput, SpellIncorrect
from grail.protocol.charms.roster_record import Epoch, Record, read_state, roster_state

EMPTY = Record(ZKBTC)


def test_epochs_follow_each_other() -> None:
    """Each decides from k blocks after its spell, until the next one does."""
    record = EMPTY.extended(ROSTERS[0], 100, NETWORK).extended(ROSTERS[1], 406, NETWORK)
    assert record == book.SECOND
    assert [record.deciding(h) for h in (105, 106, 411, 412, 9_999)] == [
        None,
        record.epochs[0],
        record.epochs[0],
        record.epochs[1],
        record.epochs[1],
    ]
    assert record.epoch(1) == record.epochs[1]
    assert record.epoch(2) is None
    assert record.epoch(-1) is None


def test_a_known_roster_changes_nothing() -> None:
    assert book.SECOND.extended(ROSTERS[0], 100, NETWORK) is book.SECOND
    assert book.SECOND.extended(ROSTERS[1], 9_000, NETWORK) is book.SECOND


def test_two_rosters_of_one_block() -> None:
    """A reorg may put two roster spells into one block: the first then never decides."""
    record = EMPTY.extended(ROSTERS[0], 100, NETWORK)
    record = record.extended(ROSTERS[1], 300, NETWORK).extended(ROSTERS[2], 300, NETWORK)
    assert [epoch.number for h in (305, 306) if (epoch := record.deciding(h))] == [0, 2]


@pytest.mark.parametrize(
    "epochs",
    [
        (Epoch(ROSTERS[1], 106),),
        (Epoch(ROSTERS[0], 106), Epoch(ROSTERS[2], 412)),
        (Epoch(ROSTERS[0], 106), Epoch(ROSTERS[0], 412)),
        (Epoch(ROSTERS[0], 500), Epoch(ROSTERS[1], 412)),
    ],
)
def test_R7_epochs_neither_skip_nor_return(epochs: tuple[Epoch, ...]) -> None:
    with pytest.raises(InvalidInput):
        Record(ZKBTC, epochs)


def test_R14_every_address_stays_with_the_group_key() -> None:
    """A change of operators leaves nothing behind, since nothing has to move."""
    assert EMPTY.group_key is None
    assert not EMPTY.guarded(ZKBTC, NETWORK)
    (home,) = book.FIRST.guarded(ZKBTC, NETWORK)
    assert book.SECOND.guarded(ZKBTC, NETWORK) == book.FIRST.guarded(ZKBTC, NETWORK)
    assert home == book.guard(ZKBTC)
    assert book.SECOND.group_key == book.FIRST.group_key == book.GROUP.public


def test_a_network_of_the_first_format_has_addresses_of_each_roster() -> None:
    old = [replace(roster, internal_key=NUMS) for roster in ROSTERS[:2]]
    record = Record(ZKBTC, (Epoch(old[0], 106), Epoch(old[1], 412)))
    assert record.group_key is None
    assert len(record.guarded(ZKBTC, NETWORK)) == 2


def test_states_are_read_and_written() -> None:
    assert read_state(roster_state(ROSTERS[2])) == ROSTERS[2]


def test_states_of_the_first_format_are_read() -> None:
    """Their rosters could name a successor contract; nobody does any more."""
    old = replace(ROSTERS[0], internal_key=NUMS)
    assert read_state([*roster_state(old)[:5], bytes([7]) * 32, 9_999]) == old


@pytest.mark.parametrize(
    ("at", "value"),
    [
        (0, 1),
        (0, False),
        (1, True),
        (1, -1),
        (1, 1 << 64),
        (1, "0"),
        (2, b""),
        (2, bytes(31)),
        (2, bytes(32)),
        (2, [bytes(32)]),
        (3, True),
        (3, 0),
        (3, 5),
        (4, b""),
        (4, b"\xff" * 32),
        (5, bytes(31)),
        (5, bytes([7]) * 32),
        (5, None),
        (6, 1),
        (6, -1),
        (6, False),
        (6, 1 << 64),
    ],
)
def test_R3_states_that_are_no_roster(at: int, value: Any) -> None:
    state = roster_state(ROSTERS[0])
    state[at] = value
    with pytest.raises(SpellIncorrect) as caught:
        read_state(state)
    assert caught.value.rule == "RosterInvalid"
    assert caught.value.got
    assert caught.value.expected


@pytest.mark.parametrize(
    "state", [None, [], [0], roster_state(ROSTERS[0])[:-1], [*roster_state(ROSTERS[0]), 0]]
)
def test_R3_states_of_another_form(state: Any) -> None:
    with pytest.raises(SpellIncorrect, match="RosterInvalid"):
        read_state(state)
