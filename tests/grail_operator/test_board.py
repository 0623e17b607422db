"""Which notices a host keeps, who its peers are, and a founding through them."""

from dataclasses import replace
from types import SimpleNamespace

import anyio
import pytest
from hypothesis import given
from hypothesis import strategies as st
from scenarios.charter_world import card_of, charter_of, folder_of, key_of, notice_of
from scenarios.founders import Founders
from scenarios.peers_world import Towns

from grail.errors import DecodeError
from grail.protocol.founding.endorsements import check_endorsed
from grail.protocol.founding.proposal import Proposal
from grail.protocol.requests.frames import ROSTER_VIEW
from grail.protocol.roster.shown import RosterShown
from grail.protocol.roster.state import RosterState
from grail.quorum import notices
from grail_host.founding import first_roster
from grail_host.founding.progress import call_enclave
from grail_operator.board import Board, Known
from grail_operator.exchange import NoticeExchange
from grail_operator.status import StatusFacts, determine_stage

FOUNDERS = "ann", "bob", "cat"


@pytest.fixture(scope="module")
def charter():
    return charter_of(*map(card_of, FOUNDERS))


def enclave(name):
    return key_of(f"enclave of {name}")


def notice(charter, name, serial=1, *, inside="", **card):
    made = card_of(name, **card)
    return notice_of(charter, made, enclave(inside or name), serial, card.get("key", ""))


def status(*rosters):
    """An enclave's status with these rosters on record, each given by its members' names."""
    seats = [SimpleNamespace(keys=tuple(enclave(n).public for n in names)) for names in rosters]
    return SimpleNamespace(epoch=len(seats) - 1, keys=seats[-1].keys, seats=seats)


def first_board(charter):
    return Board(charter, card_of("ann"), Known(own=notice(charter, "ann")))


def peers(board):
    return sorted(
        peer.url.removeprefix("https://").partition(".")[0] for peer in board.list_peers()
    )


def test_R20_strangers_and_impostors_are_no_peers(charter):
    heard = [notice(charter, "bob"), notice(charter, "eve"), notice(charter, "cat", key="thief")]
    forged = replace(notice(charter, "cat"), serial=2)
    assert peers(first_board(charter).with_notices([*heard, forged])) == ["ann", "bob"]


@given(order=st.permutations(range(1, 5)))
def test_R20_an_old_notice_never_replaces_a_newer_one(charter, order):
    board = first_board(charter)
    for serial in order:
        board = board.with_notices([notice(charter, "bob", serial, inside=f"start {serial}")])
    assert [each.enclave for each in board.state.others] == [enclave("start 4").public]


def test_R20_a_member_keeps_one_place_on_the_board_however_many_cards_it_signs(charter):
    board = first_board(charter).with_enclave_status(status(FOUNDERS))
    moved = [notice(charter, "bob", n, key=f"key {n}", url=f"https://b{n}.x") for n in range(1, 9)]
    assert peers(board.with_notices(moved)) == ["ann", "b8"]


def test_a_newcomer_is_a_peer_by_agreement_or_by_the_chain_and_who_left_for_one_more_roster(
    charter,
):
    heard = [notice(charter, name) for name in (*FOUNDERS, "eve")]
    board = first_board(charter).with_enclave_status(status(FOUNDERS)).with_notices(heard)
    assert peers(board) == [*FOUNDERS]
    seats = sorted(each.statement.seat for each in heard)
    old = tuple(seat for seat in seats if seat.owner != "eve")
    last = RosterState(0, old, 3, key_of("g").public, charter.attesting.images)
    proposed = replace(last, epoch=1, seats=tuple(seats))
    agreed = replace(board, proposal=Proposal(charter.digest, last, proposed, (card_of("eve"),)))
    assert peers(agreed.with_notices(heard)) == [*FOUNDERS, "eve"]
    assert peers(agreed.with_notices(heard).with_enclave_status(status(FOUNDERS, FOUNDERS))) == [
        *FOUNDERS
    ]  # a rival won
    second = "ann", "bob", "eve"
    board = board.with_enclave_status(status(FOUNDERS, second)).with_notices(heard)
    assert peers(board) == [*FOUNDERS, "eve"]
    assert (
        board.with_enclave_status(status(FOUNDERS)) == board
    )  # a restarted enclave reads all rosters again
    assert peers(board.with_enclave_status(status(FOUNDERS, second, second))) == [*second]


def roster(charter, *names, epoch=0):
    seats = sorted(card_of(name).seat(enclave(name).public) for name in names)
    return RosterState(epoch, tuple(seats), 3, key_of("g").public, charter.attesting.images)


def test_R19_a_new_seat_goes_only_to_the_enclave_for_which_its_card_has_signed(charter):
    """Dan has left. He proposes eve's card with his own enclave, and signs a card in her name."""
    board = first_board(charter).with_enclave_status(status((*FOUNDERS, "dan"), FOUNDERS))
    false = notice(charter, "eve", inside="dan", key="dan")
    last = roster(charter, *FOUNDERS, epoch=1)
    proposed = replace(last, epoch=2, seats=tuple(sorted([*last.seats, false.statement.seat])))
    board = replace(board, proposal=Proposal(charter.digest, last, proposed, (card_of("eve"),)))
    board = board.with_notices([false, notice(charter, "eve")])
    assert [each.enclave for each in board.state.others] == [enclave("eve").public]


def test_R20_neither_a_member_nor_one_who_left_takes_the_name_of_another(charter):
    first, second = (*FOUNDERS, "dan"), FOUNDERS
    false = [notice(charter, "cat", 9, inside=name, key=name) for name in ("bob", "dan")]
    board = first_board(charter).with_enclave_status(status(first)).with_notices(false)
    board = board.with_seats(roster(charter, *first)).with_enclave_status(status(first, second))
    board = board.with_seats(roster(charter, *second, epoch=1))
    assert peers(board.with_notices(false)) == ["ann"]
    assert peers(board.with_notices(notice(charter, name) for name in first)) == [*first]


def test_a_new_notice_does_not_reorder_the_peers(charter):
    """A host opens all its connections again when the list of peers changes."""
    board = first_board(charter).with_notices([notice(charter, "bob"), notice(charter, "cat")])
    for name in ("bob", "cat"):
        assert board.with_notices([notice(charter, name, 2)]).list_peers() == board.list_peers()


def test_a_damaged_board_is_named(charter, tmp_path):
    folder = folder_of(tmp_path, "ann", charter)
    first_board(charter).state.save(folder)
    (folder / "board").write_bytes((folder / "board").read_bytes()[:-9])
    with pytest.raises(DecodeError):
        Board.load(folder)


class Hosts:
    """The founders' hosts, with real enclaves. Notices are passed by hand."""

    def __init__(self, charter, root):
        self.founders = Founders(Towns(charter.policy, []))
        self.folders = [folder_of(root, name, charter) for name in FOUNDERS]
        self.hosts = [NoticeExchange(folder) for folder in self.folders]
        for _ in FOUNDERS:
            self.founders.add()

    async def gettxout(self, *_, **__):
        return "unspent"

    async def turn(self, places=range(3)):
        self.founders.link()
        for place in places:
            host = self.hosts[place]
            await host.sync_board(self.founders.lines[place], self)
            for other in places:
                await self.hosts[other].handle_notices_request(
                    notices.encode_notices(host.board.notices[:1])
                )

    async def stage(self, place):
        await self.hosts[place].sync_board(line := self.founders.lines[place], self)
        shown = RosterShown.from_fields(await call_enclave(line, ROSTER_VIEW))
        folder = self.folders[place]
        return determine_stage(
            StatusFacts(Board.load(folder), folder.read_report(), await line.fetch_status(), shown)
        )


def test_hosts_found_a_network_although_each_restarts_after_every_step(charter, tmp_path):
    async def story():
        hosts = Hosts(charter, tmp_path)
        await hosts.turn([0, 1])
        waiting = await hosts.stage(0)
        assert (waiting.name, waiting.waits) == ("founding", True)
        assert waiting.text.endswith(": cat")
        for _ in range(14):
            await hosts.turn()
            await hosts.turn()
            hosts.hosts = [NoticeExchange(folder) for folder in hosts.folders]
        assert [(await hosts.stage(place)).name for place in range(3)] == ["agreed"] * 3
        state = first_roster.build_accepted_roster_state(
            charter.policy, Board.load(hosts.folders[0]).statements
        )
        assert sorted(seat.owner for seat in state.seats) == [*FOUNDERS]
        check_endorsed(
            charter, state.roster, [n.endorsements for n in hosts.hosts[0].board.notices]
        )
        return hosts

    hosts = anyio.run(story)
    hosts.founders.restart(2, empty=True)  # the others have signed a roster with his lost key
    anyio.run(hosts.turn)
    stuck = anyio.run(hosts.stage, 2)
    assert (stuck.name, stuck.waits) == ("stuck", False)
    assert stuck.text.endswith("ann, bob")
