"""All links of an enclave: bounded, newest first, and rid of what is over."""

from __future__ import annotations

import os
from collections.abc import Callable

import pytest
from scenarios.link_world import World, own

from grail.errors import LinkInvalid, TooLarge
from grail.protocol.links import switchboard
from grail.protocol.links.link import MAX_MESSAGE
from grail.protocol.links.switchboard import HANDSHAKE_SECONDS, MAX_OUTBOX, Switchboard

FEW = 16


@pytest.fixture
def few_places(monkeypatch: pytest.MonkeyPatch) -> None:
    """Fewer handshakes at once, so that a test need not make a thousand."""
    monkeypatch.setattr(switchboard, "MAX_HALF_OPEN", FEW)


class Wire:
    """Two switchboards, and a host that carries between links of theirs."""

    def __init__(self) -> None:
        self.world = World()
        self.enclaves = own(), own()
        self.boards = tuple(Switchboard(each, self.world.terms) for each in self.enclaves)
        self.keys = tuple(each.keys.public for each in self.enclaves)

    def connect(
        self, start: int = 0, meanwhile: Callable[[], None] = lambda: None
    ) -> tuple[int, int]:
        """Link the two; `meanwhile`: what happens each time that something is under way."""
        one, two = self.boards[start], self.boards[1 - start]
        here = one.dial()
        (first,) = one.fetch(here)
        meanwhile()
        there = two.answer(first)
        while True:
            meanwhile()
            back = two.fetch(there)
            for message in back:
                assert one.carry(here, message) is None
            forth = one.fetch(here)
            for message in forth:
                assert two.carry(there, message) is None
            if not back and not forth:
                return here, there


def test_enclaves_dial_and_talk() -> None:
    wire = Wire()
    here, there = wire.connect()
    one, two = wire.boards
    assert one.peers == {wire.keys[1]}
    assert two.peers == {wire.keys[0]}
    assert (one.dialled(), two.dialled()) == ((here,), ())
    for word in (b"a", b"b"):
        one.post(here, word)
    assert [two.carry(there, sealed) for sealed in one.fetch(here)] == [b"a", b"b"]
    assert one.fetch(here) == []
    with pytest.raises(TooLarge):
        one.post(here, bytes(MAX_MESSAGE + 1))
    one.post(here, b"c")


def test_both_dial_at_once_and_both_links_stay() -> None:
    wire = Wire()
    wire.connect(0)
    wire.connect(1)
    assert [len(board) for board in wire.boards] == [2, 2]


def test_R10_a_peer_that_dials_again_and_again_has_one_link() -> None:
    wire = Wire()
    here, there = wire.connect()
    for _ in range(4):
        older = here
        wire.boards[0].post(here, b"lost", asks=True)
        here, there = wire.connect()
        with pytest.raises(LinkInvalid, match="no link"):
            wire.boards[0].fetch(older)
        wire.boards[0].post(here, b"new")
        assert wire.boards[1].carry(there, *wire.boards[0].fetch(here)) == b"new"
        assert [len(board) for board in wire.boards] == [1, 1]


@pytest.mark.usefixtures("few_places")
def test_R8_a_host_that_passes_on_what_is_meant_for_its_own_enclave_cuts_no_link() -> None:
    """Whoever dials it meets somebody he has a link to, and keeps that."""
    wire = Wire()
    here, there = wire.connect()
    for _ in range(FEW + 2):
        with pytest.raises(LinkInvalid, match="Doubled"):
            wire.connect()
        assert wire.boards[0].doubted() == {here}  # so the next tick asks on it, and it answers
        wire.boards[0].post(here, b"there?", asks=True)
        assert wire.boards[1].carry(there, *wire.boards[0].fetch(here)) == b"there?"
        wire.boards[1].post(there, b"yes")
        assert wire.boards[0].carry(here, *wire.boards[1].fetch(there)) == b"yes"
    assert wire.boards[0].dialled() == (here,)
    assert [len(board) for board in wire.boards] == [1, FEW + 1]
    wire.boards[0].post(here, b"through", asks=True)
    assert wire.boards[1].carry(there, *wire.boards[0].fetch(here)) == b"through"
    wire.boards[1].post(there, b"back")
    assert wire.boards[0].carry(here, *wire.boards[1].fetch(there)) == b"back"


def test_a_link_that_its_host_lost_is_replaced_at_the_second_dial() -> None:
    """The first one only sees that there is one; it is to be asked on before all others."""
    wire = Wire()
    older, _ = wire.connect()
    with pytest.raises(LinkInvalid, match="Doubled"):
        wire.connect()
    assert wire.boards[0].doubted() == {older}
    here, there = wire.connect()
    assert wire.boards[0].dialled() == (here,)
    assert wire.boards[0].doubted() == frozenset()
    wire.boards[0].post(here, b"new")
    assert wire.boards[1].carry(there, *wire.boards[0].fetch(here)) == b"new"
    assert wire.boards[1]._open == {(wire.keys[0], False): there}


def test_a_spare_link_takes_the_place_of_one_that_is_over() -> None:
    wire = Wire()
    older, there = wire.connect()
    wire.boards[0].post(older, b"lost", asks=True)
    _, spare = wire.connect()
    wire.boards[1].hang_up(there)
    assert wire.boards[1].peers == {wire.keys[0]}
    assert wire.boards[1]._open == {(wire.keys[0], False): spare}


def junk(wire: Wire, count: int) -> Callable[[], None]:
    """Somebody without a key begins so many links with both."""

    def sent() -> None:
        for board in wire.boards:
            for _ in range(count):
                board.answer(os.urandom(32))

    return sent


def test_R10_strangers_first_messages_end_no_handshake() -> None:
    wire = Wire()
    here, there = wire.connect(meanwhile=junk(wire, 64))
    wire.boards[0].post(here, b"through")
    assert wire.boards[1].carry(there, *wire.boards[0].fetch(here)) == b"through"


@pytest.mark.usefixtures("few_places")
def test_R10_strangers_take_no_place_of_who_is_further_along() -> None:
    """Own handshakes, and those whose other end has answered, stay however many are begun."""
    wire, flood = Wire(), 2 * FEW
    one, two = wire.boards
    here = one.dial()
    (first,) = one.fetch(here)
    junk(wire, flood)()
    there = two.answer(first)
    (second,) = two.fetch(there)
    assert one.carry(here, second) is None
    third, identity = one.fetch(here)
    assert two.carry(there, third) is None
    junk(wire, flood)()
    assert two.carry(there, identity) is None
    junk(wire, flood)()
    (answer,) = two.fetch(there)
    assert one.carry(here, answer) is None
    assert (one.peers, two.peers) == ({wire.keys[1]}, {wire.keys[0]})


@pytest.mark.usefixtures("few_places")
def test_A14_R10_half_open_links_are_few_and_do_not_wait_for_ever() -> None:
    wire = Wire()
    here, there = wire.connect()
    for _ in range(3 * FEW):
        wire.boards[1].answer(bytes(32))
        wire.boards[0].dial()
    assert [len(board) for board in wire.boards] == [FEW + 1] * 2
    wire.boards[0].post(here, b"through")
    assert wire.boards[1].carry(there, *wire.boards[0].fetch(here)) == b"through"
    wire.world.now += HANDSHAKE_SECONDS
    wire.boards[1].sweep()
    assert len(wire.boards[1]) == FEW + 1
    wire.world.now += 1
    wire.boards[1].sweep()
    assert len(wire.boards[1]) == 1


def test_R10_a_reader_that_takes_nothing_loses_its_link() -> None:
    wire = Wire()
    here, _ = wire.connect()
    one = wire.boards[0]
    for _ in range(MAX_OUTBOX // MAX_MESSAGE):
        one.post(here, bytes(MAX_MESSAGE))
    with pytest.raises(LinkInvalid, match="SlowReader"):
        one.post(here, bytes(MAX_MESSAGE))
    assert len(one) == 0
    with pytest.raises(LinkInvalid, match="no link"):
        one.post(here, b"x")
    assert not one.peers


def test_R18_expelled_members_lose_their_links() -> None:
    wire = Wire()
    here, _ = wire.connect()
    wire.world.strangers.add(wire.keys[1])
    with pytest.raises(LinkInvalid, match="NotMember"):
        wire.boards[0].post(here, b"x")
    assert len(wire.boards[0]) == 0
    wire.world.strangers = {wire.keys[0]}
    assert wire.boards[1].peers
    wire.boards[1].sweep()
    assert not wire.boards[1].peers
    with pytest.raises(LinkInvalid, match="no link"):
        wire.boards[0].carry(here, b"x")


def test_a_forged_message_costs_that_link_only() -> None:
    wire = Wire()
    _, there = wire.connect()
    wire.connect(1)
    with pytest.raises(LinkInvalid, match="MessageForged"):
        wire.boards[1].carry(there, bytes(40))
    assert len(wire.boards[1]) == 1
    assert wire.boards[1].peers == {wire.keys[0]}
    with pytest.raises(LinkInvalid):
        wire.boards[1].answer(b"junk")
    assert len(wire.boards[1]) == 1
