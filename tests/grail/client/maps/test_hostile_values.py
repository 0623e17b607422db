"""What a dishonest prover writes, or a host forgets, does not stop or mislead other wallets."""

from __future__ import annotations

import pytest
from sample_apps.map_apps import elsewhere

import grail
from grail import U64, Hash, Map, Owner, PooledApp, action
from grail.contract.datatypes.abi.types import Scalar
from grail.contract.language.texts import encode_text_as_number
from grail.errors import Unavailable
from grail.payments.known_apps import KnownApps
from grail.protocol.charms.app import script_fe


class Board(PooledApp):
    marks: Map[tuple[str, str, Hash, Owner], U64] = Map(..., capacity=7)
    last: Owner = grail.NOBODY

    @action
    def mark(self, tx, a: str, b: str, h: Hash, who: Owner):
        self.marks[a, b, h, who] += 1
        self.last = who
        tx.emit("Marked", a=a, who=who)


@pytest.fixture
def board(world):
    found = world.alice.deploy(Board, marks={("a", "b", 0, world.alice): 9})
    world.net.mine()
    return found


@pytest.fixture
def mark(world, board, monkeypatch):
    """Call `mark` with these private inputs, which no honest wallet would give."""

    def call(**chosen):
        read = Scalar.build_private_inputs
        with monkeypatch.context() as patch:
            patch.setattr(
                Scalar,
                "build_private_inputs",
                lambda t, n, *given: {n: chosen.get(n, read(t, n, *given)[n])},
            )
            return world.bob.use(board.mark("a", "b", 0, world.bob))

    return call


def test_an_owner_without_an_address_does_not_stop_the_app(world, board, mark):
    deploy = world.net.session.ledger.get_seen_tx(board.history()[0].txid)
    [owner] = (script_fe(out.script) for out in deploy.outputs if not out.sats)  # its OP_RETURN
    mark(who=owner)
    assert board.state.last == board.history()[-1].events[0].who == f"{owner:064x}"


def test_every_shown_key_is_a_key_of_its_own(board, mark):
    for chosen in (
        {"a": 0xFF},
        {"a": encode_text_as_number("\\xff")},
        {"a": encode_text_as_number("a, b"), "b": encode_text_as_number("c")},
        {"b": encode_text_as_number("b, c")},
        {"h": 5, "who": 7},
        {"a": 0x610062, "who": 0},
    ):
        mark(**chosen)
    keys, later = [*board.state.marks], board.state.marks
    assert [later[key] for key in keys] == [9, *[1] * 6]
    assert len({*keys}) == len(later.as_plain()) == 7


def test_an_event_cannot_control_a_terminal(mark):
    [event] = mark(a=encode_text_as_number("\x1b[2J")).events
    assert (event.a, repr(event).isprintable()) == ("\x1b[2J", True)


def test_hosts_that_forget_first_entries_do_not_make_the_class_wrong(world, board, monkeypatch):
    async def forgotten(*_):
        raise Unavailable("no operator's host has this app's description")

    monkeypatch.setattr(KnownApps, "fetch_description", forgotten)
    with elsewhere(world.net) as other, pytest.raises(Unavailable):
        other.app(board.contract, Board)
