"""What developers asked for: lists and texts in fields, a new owner, defaults, what came of a call."""

# ruff: noqa: RUF012 -- a list is how a field says how many numbers it has

from __future__ import annotations

import pytest

import grail
from grail import U64, Call, Guarded, Owner, PooledApp, Token, action
from grail.errors import InvalidInput, Unsatisfied


class Club(PooledApp):
    """Members vote, and pass their seats on."""

    money: Token
    title: str = "none"
    votes: list[U64] = [0] * 3
    open_to_all: list[bool] = [True, False]

    class Seat(Guarded):
        owner: Owner
        name: str
        used: list[U64] = [0, 0]

    def fee(self, tx: Call, seats: U64) -> U64:
        return seats * 5 + tx.height * 0

    @action
    def join(self, tx: Call, called: str = "nobody", seats: U64 = 1) -> U64:
        seat = self.Seat(owner=tx.sender, name=called)
        tx.open(seat, {self.money: self.fee(tx, seats)})
        self.title = called
        return seats * 2

    @action
    def vote(self, tx: Call, seat: Seat, choice: U64) -> None:
        tx.require(tx.sender == seat.owner, "somebody else's seat")
        tx.require(seat.name != "nobody", "a seat without a name")
        seat.used[1] += 1
        self.votes[choice] += 1

    @action
    def give(self, tx: Call, seat: Seat, to: Owner) -> None:
        tx.require(tx.sender == seat.owner, "somebody else's seat")
        tx.give(seat, owner=to)


@pytest.fixture(scope="module")
def played():
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        usd = alice.issue(1_000, "USD").token
        net.mine()
        club = alice.deploy(Club, money=usd, name="CLUB")
        net.mine()
        yield net, club, alice, bob


def test_what_an_action_opens_and_returns_is_in_its_receipt(played) -> None:
    net, club, alice, _ = played
    with net.undo():
        joined = alice.use(club.join, "ann", 3)
        assert joined.returned == 6
        [seat] = joined.opened
        assert (seat.what, seat.name, seat.owner, seat.holds) == (
            "Seat",
            "ann",
            "alice",
            {"USD": 15},
        )
        assert joined.as_dict()["opened"][0]["used"] == [0, 0]
        net.mine()
        assert alice.use(club.vote, seat, 2).opened == []
        assert club.state.votes == [0, 0, 1]
        assert club.positions[0].used == [0, 1]


def test_parameters_may_be_left_out(played) -> None:
    net, club, alice, _ = played
    with net.undo():
        assert alice.use(club.join).returned == 2
        assert club.state.title == "nobody"
        with pytest.raises(InvalidInput, match="a text of 32 bytes"):
            alice.use(club.join, "x" * 32)
        net.mine()
        assert net.app("CLUB").state.title == "nobody"


def test_an_index_that_is_too_large_is_refused(played) -> None:
    net, club, alice, _ = played
    with net.undo():
        alice.use(club.join, "ann")
        net.mine()
        with pytest.raises(Unsatisfied, match="votes has 3 numbers, from 0 on"):
            alice.use(club.vote, 1, 3)


def test_a_coin_changes_its_owner_and_keeps_the_rest(played) -> None:
    net, club, alice, bob = played
    with net.undo():
        alice.use(club.join, "ann")
        net.mine()
        alice.use(club.give, 1, bob)
        net.mine()
        [seat] = club.positions
        assert (seat.serial, seat.owner, seat.name, seat.holds) == (1, "bob", "ann", {"USD": 5})
        with pytest.raises(Unsatisfied, match="somebody else's seat"):
            alice.use(club.vote, 1, 0)


def test_the_history_has_a_row_for_each_action(played) -> None:
    pytest.importorskip("pandas")
    net, club, alice, _ = played
    with net.undo():
        alice.use(club.join, "ann")
        net.mine()
        alice.use(club.vote, 1, 1)
        rows = club.history()
        assert [each.action for each in rows] == ["deploy", "join", "vote"]
        assert [each.height is None for each in rows] == [False, False, True]
        frame = rows.to_frame()
        assert list(frame["votes"]) == [[0, 0, 0], [0, 0, 0], [0, 1, 0]]
        assert list(frame["title"]) == ["none", "ann", "ann"]


def test_a_name_goes_to_the_app_that_is_deployed_again(played) -> None:
    net, club, alice, _ = played
    with net.undo():
        again = alice.deploy(Club, money="USD", name="CLUB")
        net.mine()
        assert net.app("CLUB").contract == again.contract != club.contract
        assert net.app("CLUB.1").contract == club.contract


def test_helpers_that_take_the_transaction_are_no_questions(played) -> None:
    _, club, *_ = played
    with pytest.raises(AttributeError, match="has no 'fee'"):
        club.fee(1)
