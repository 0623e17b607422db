"""The roster as people see it: one table from what all operators say, and a picture of it."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from itertools import product
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest
from scenarios.roster_world import BEST, GROUND, IMAGE, OTHER_IMAGE, first_state, keys

from grail.crypto.schnorr import KeyPair
from grail.errors import DecodeError, Unavailable
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.roster.heartbeat import Equivocation, Heartbeat
from grail.protocol.roster.shown import RosterShown, Sight
from grail.protocol.roster.state import Seat
from grail.quorum.asking import QuorumLimits
from grail.views.roster_picture import LOOKS, NetworkGraph
from grail.views.roster_view import (
    Member,
    RosterView,
    Standing,
    ago,
    newest_on_chain,
    roster_view,
    said_of,
    standing,
    together,
)

MEMBERS = keys(4)
STATE = first_state(MEMBERS)
NAMES = {pair.public: f"operator-{at + 1:02}" for at, pair in enumerate(MEMBERS)}


def said(
    view: bytes = bytes(32), *, deaf: bool = False, at: int | None = None, cut: tuple[int, ...] = ()
) -> RosterShown:
    """What an operator says: of itself, where `at` is its place, and with no link to those cut."""
    sights = tuple(
        Sight(
            pair.public,
            None if deaf else 1_000 * place,
            None if place == at else 90_000,
            image=IMAGE[0],
            linked=not deaf and place not in {at, *cut},
        )
        for place, pair in enumerate(MEMBERS)
    )
    return RosterShown(3, STATE, view, (), sights)


def proof(of: KeyPair) -> Equivocation:
    """Two stories in one sign of life."""
    said = Heartbeat(of.public, 1, 1, bytes(16), bytes(32), BEST, b"").signed(of, GROUND)
    return Equivocation(said, replace(said, roster=bytes([1]) * 32).signed(of, GROUND))


GUILTY = proof(MEMBERS[3])


def member(**changes: object) -> Member:
    seat = STATE.seats[0]
    return replace(Member("operator-01", seat, 1.0, 1.0, in_step=True), **changes)


def test_a_table_of_what_all_say() -> None:
    shown = {pair.public: said() for pair in MEMBERS[:3]}
    shown[MEMBERS[1].public] = said(bytes([1]) * 32, deaf=True)
    shown[MEMBERS[0].public] = replace(said(), proofs=(GUILTY,))
    view = together(shown, NAMES)
    first, second, third, fourth = view.members
    assert (first.in_step, second.in_step, third.in_step, fourth.in_step) == (
        True,
        False,
        True,
        None,
    )
    assert [member.guilty for member in view.members] == [False, False, False, True]
    assert (third.alive, third.attested) == (2.0, 90.0)
    text = str(view)
    for part in (
        "operator-01",
        "synced",
        "behind",
        "expelled",
        "3 of 4 operators sign",
        "90 s ago",
    ):
        assert part in text
    assert list(view.to_frame()["name"]) == [member.name for member in view.members]
    shape = view.as_dict()
    assert shape["members"][3]["guilty"]
    assert {each["state"] for each in shape["members"][3]["proof"]} == {
        GUILTY.first.roster.hex(), GUILTY.second.roster.hex(),
    }  # fmt: skip
    assert shape["shares"]["zone"] == {"a": 1, "b": 1, "c": 1, "d": 1}


def test_R2_seats_on_one_machine_are_seen() -> None:
    """By what their documents say; one operator that lies of another changes nothing."""

    def says(*machines: str) -> RosterShown:
        made = zip(said().sights, machines, strict=True)
        return replace(said(), sights=tuple(replace(s, machine=name) for s, name in made))

    true, lie = says("i-1", "i-2", "i-1", "i-1"), says("i-1", "i-2", "i-3", "i-4")
    view = together(dict(zip(NAMES, (true, true, lie, true), strict=True)), NAMES)
    assert view.largest["machine"] == 3
    assert "3 per machine" in str(view)
    assert [each["machine"] for each in view.as_dict()["members"]] == ["i-1", "i-2", "i-1", "i-1"]
    alone = together(dict.fromkeys(NAMES, lie), NAMES)
    assert "machine" not in str(alone)
    assert str(view).count("i-1") == 3


def test_who_has_not_heard_of_a_proof_is_behind() -> None:
    """Half of the honest ones know of it; the culprit has no say in what is right."""
    old, new = said(bytes([9]) * 32), replace(said(bytes([1]) * 32), proofs=(GUILTY,))
    members = [pair.public for pair in MEMBERS]
    view = together(dict(zip(members, (old, new, old, old), strict=True)), NAMES)
    assert [each.in_step for each in view.members] == [True, False, True, True]
    view = together(dict(zip(members[1:], (new, old, old), strict=True)), NAMES)
    assert [each.in_step for each in view.members] == [None, True, False, False]


def test_one_host_cannot_tell_a_roster_of_its_own() -> None:
    """The text that the chain names is shown; before there is one, that which most show."""
    mine = tuple(replace(seat, owner="me") for seat in STATE.seats)
    lie = replace(STATE, epoch=10**9, seats=mine)
    honest = tuple(replace(sight, height=100) for sight in said().sights)
    false = (replace(s, silent=True, leaving=True, height=10**9, alive=10**9) for s in honest)
    shown = {pair.public: replace(said(), sights=honest) for pair in MEMBERS}
    shown[MEMBERS[0].public] = replace(said(), state=lie, sights=tuple(false))
    view = together(shown, NAMES)
    assert view.state == STATE
    for each in view.members:
        assert (each.silent, each.leaving, each.seat.owner != "me") == (False, False, True)
        assert (each.height, each.alive < 10) == (100, True)


def test_an_invented_roster_is_not_taken_for_the_chains() -> None:
    """Few operators may answer, and a lying host among them."""
    lie = replace(said(), state=replace(STATE, epoch=10**9))
    named = [bytes(32), STATE.digest]
    assert newest_on_chain([lie, said()], named) == STATE
    with pytest.raises(Unavailable, match="no operator shows the roster that the chain names"):
        newest_on_chain([lie], named)
    assert newest_on_chain([lie], [bytes(32)]) is None  # a chain without texts


def test_R6_nobody_is_called_guilty_on_a_hosts_word() -> None:
    """An answer with a proof that proves nothing is none; a true one is shown, from one alone."""
    forged = replace(GUILTY, second=replace(GUILTY.first, roster=bytes([2]) * 32))
    answers = {pair.public: said() for pair in MEMBERS}
    answers[MEMBERS[0].public] = replace(said(), proofs=(forged,))

    hangs: set[int] = set()

    class Hosts:
        async def ask(self, rank: int, _frame: Frame) -> Reply:
            if rank in hangs:
                await asyncio.sleep(3_600)
            return Reply(answers[MEMBERS[rank].public].fields())

    async def refresh() -> None:
        raise Unavailable("the node is down")

    operators = [SimpleNamespace(key=pair.public, name=NAMES[pair.public]) for pair in MEMBERS]
    session = SimpleNamespace(
        refresh=refresh,
        find_operators=lambda: asyncio.sleep(0),
        file=SimpleNamespace(operators=operators),
        open_transport=lambda _keys: Hosts(),
        network=SimpleNamespace(id=GROUND.network),
        configuration=SimpleNamespace(digest=GROUND.configuration),
        ledger=SimpleNamespace(record=SimpleNamespace(rosters=[STATE.roster])),
        limits=QuorumLimits(answer=0.05),
    )
    view = asyncio.run(roster_view(session))
    assert [each.guilty for each in view.members] == [False] * 4
    assert [each.in_step for each in view.members] == [None, True, True, True]
    answers[MEMBERS[0].public] = replace(said(), proofs=(GUILTY,))
    view = asyncio.run(roster_view(session))
    assert [each.guilty for each in view.members] == [False, False, False, True]
    hangs.add(1)  # it is a row as if it were dead
    view = asyncio.run(roster_view(session))
    assert [each.in_step for each in view.members] == [True, None, True, True]
    assert [each.trouble for each in view.members] == ["", "timeout", "", ""]
    assert "timeout" in str(view)


def test_each_members_measurement_is_shown() -> None:
    """As most that have a link to it saw it; without any, what its own module says."""
    shown = {pair.public: said(at=at) for at, pair in enumerate(MEMBERS[:3])}

    def as_seen(by: int, of: int, image: bytes | None) -> None:
        key = MEMBERS[of].public
        sights = (replace(s, image=image) if s.key == key else s for s in said(at=by).sights)
        shown[MEMBERS[by].public] = replace(said(at=by), sights=tuple(sights))

    as_seen(0, 1, OTHER_IMAGE[0])
    as_seen(2, 1, OTHER_IMAGE[0])  # its own module says another one, and nobody asks it
    view = together(shown, NAMES)
    assert [each.image for each in view.members] == [IMAGE[0], OTHER_IMAGE[0], *[IMAGE[0]] * 2]
    rows = [line for line in str(view).splitlines() if line.startswith("operator-")]
    assert [IMAGE[0].hex()[:12] in row for row in rows] == [True, False, True, True]
    assert OTHER_IMAGE[0].hex()[:12] in rows[1]
    assert [OTHER_IMAGE[0].hex()[:12] in part for part in view._repr_html_().split("<tr>")[2:]] == [
        False, True, False, False,
    ]  # fmt: skip
    found = [each["image"] for each in view.as_dict()["members"]]
    assert found == [each.image.hex() for each in view.members if each.image]

    alone = together({MEMBERS[2].public: said(at=2)}, NAMES)
    assert alone.members[2].image == IMAGE[0]
    nobody = replace(said(), sights=tuple(replace(s, image=None) for s in said().sights))
    unknown = together({MEMBERS[2].public: nobody}, NAMES)
    assert unknown.as_dict()["members"][2]["image"] is None
    assert str(unknown).count("unknown") == 4
    for each in (*shown.values(), nobody):
        assert RosterShown.from_fields(each.fields()) == each
    short = said().fields()
    short[4][0][6] = bytes(47)
    with pytest.raises(DecodeError, match="image"):
        RosterShown.from_fields(short)


def test_R2_the_largest_owner_account_and_zone_are_shown() -> None:
    seats = tuple(
        replace(
            seat,
            owner="firm" if at < 3 else "other",
            account="cloud" if at < 2 else f"c{at}",
            zone="here",
        )
        for at, seat in enumerate(STATE.seats)
    )
    shown = {MEMBERS[0].public: replace(said(), state=replace(STATE, seats=seats))}
    view = together(shown, NAMES)
    assert view.largest == {"owner": 3, "account": 2, "zone": 4, "machine": 0}
    assert view.as_dict()["largest"] == view.largest
    for text in (str(view), view._repr_html_()):
        assert "at most 3 of 4 operators per owner, 2 per cloud account, 4 per zone" in text
        for part in ("firm", "cloud", "here", "account"):
            assert part in text
    assert view.as_dict()["members"][0]["account"] in {"cloud", "c2", "c3"}


def test_a_seat_is_one_line_of_a_hundred_columns() -> None:
    """With the names that a devnet gives; what each seat has for itself is no column."""
    pairs = keys(16)
    seats = tuple(
        Seat(pair.public, f"operator-{at:02}", f"account-operator-{at:02}", f"zone-{at % 4}")
        for at, pair in enumerate(pairs, 1)
    )
    state = replace(first_state(pairs), seats=seats)
    blamed = [member(name=seat.owner, seat=seat, image=IMAGE[0], proof=GUILTY) for seat in seats]
    text = str(RosterView(state, tuple(blamed), {}))
    assert max(map(len, text.splitlines())) <= 100
    head = next(line for line in text.splitlines() if line.startswith("operator  "))
    assert "zone" in head
    assert not {"owner", "account"} & set(head.split())


def test_who_is_silent_and_who_asks_to_leave() -> None:
    """As most see it: one that hears nobody says that all are silent, and is alone with it."""
    gone, going = MEMBERS[3].public, MEMBERS[2].public
    sights = tuple(
        replace(
            sight,
            silent=sight.key == gone,
            height=1_204 if sight.key == gone else 1_250,
            leaving=sight.key == going,
        )
        for sight in said().sights
    )
    shown = {pair.public: replace(said(), sights=sights) for pair in MEMBERS[:3]}
    shown[MEMBERS[1].public] = replace(
        said(), sights=tuple(replace(sight, silent=True) for sight in said(deaf=True).sights)
    )
    view = together(shown, NAMES)
    assert [member.silent for member in view.members] == [False, False, False, True]
    assert "silent since block 1,204" in str(view)
    assert "synced, asks to leave" in str(view)
    assert view.as_dict()["members"][3]["silent"]
    for each in shown.values():
        assert RosterShown.from_fields(each.fields()) == each


def test_R8_operators_that_hear_too_few_others_are_not_called_well() -> None:
    """Their security modules ended, say: each answers, and none signs."""
    stale = tuple(replace(sight, alive=100_000) for sight in said().sights)
    good = {pair.public: said() for pair in MEMBERS}
    assert "signing is unavailable" not in str(together(good, NAMES))
    one = together(good | {MEMBERS[0].public: replace(said(), sights=stale)}, NAMES)
    assert [member.cut_off for member in one.members] == [True, False, False, False]
    assert "cut off: too few peers" in str(one)
    every = together(dict.fromkeys(good, replace(said(), sights=stale)), NAMES)
    assert "signing is unavailable: only 0 operators are connected to a quorum" in str(every)


def test_R5_whoever_is_expelled_has_no_line() -> None:
    """Not even to one that is yet to end the link: its own word says who is guilty."""
    shown = {pair.public: replace(said(), proofs=(GUILTY,)) for pair in MEMBERS}
    view = together(shown, NAMES)
    assert view.links["operator-01"] == ("operator-02", "operator-03")
    assert all("operator-04" not in edge for edge in NetworkGraph(view).edges)


def test_names_are_text_in_html_and_pictures() -> None:
    """Threat D5: an owner's name is whatever the ruling quorum let pass."""
    seats = tuple(replace(seat, owner="<script>", zone="<b>&") for seat in STATE.seats)
    shown = {MEMBERS[0].public: replace(said(), state=replace(STATE, seats=seats))}
    view = together(shown, NAMES)
    assert "<script>" not in view._repr_html_()
    assert drawn(NetworkGraph(view)).findall(f"{SVG}circle")


SVG = "{http://www.w3.org/2000/svg}"


def drawn(graph: NetworkGraph) -> ET.Element:
    """The picture in what a notebook shows."""
    page = graph._repr_html_()
    return ET.fromstring(page[page.index("<svg") : page.index("</svg>") + 6])


def test_a_picture_of_the_links() -> None:
    """A severed pair has no line, though each hears of the other's life by way of the rest."""
    shown = {pair.public: said(at=at) for at, pair in enumerate(MEMBERS)}
    graph = NetworkGraph(together(shown, NAMES))
    assert len(graph.edges) == 6
    assert "no link" not in str(graph)
    shown[MEMBERS[0].public] = said(at=0, cut=(2,))  # the other end was not told, as ever
    graph = NetworkGraph(together(shown, NAMES))
    assert all(each.alive is not None and each.alive < 60 for each in graph.roster.members)
    assert ("operator-01", "operator-03") not in graph.edges
    assert len(graph.edges) == 5
    lines = str(graph).splitlines()
    assert lines[0].endswith("synced, no link to operator-03")
    assert lines[2].endswith("synced, no link to operator-01")
    picture = drawn(graph)
    assert len(picture.findall(f"{SVG}circle")) == 4
    assert len(picture.findall(f"{SVG}line")) == 5
    assert graph.roster.as_dict()["members"][0]["links"] == ["operator-02", "operator-04"]


def test_a_graph_is_complete_once_all_honest_members_agree_and_are_linked() -> None:
    def complete(first: RosterShown) -> bool:
        shown = {pair.public: said(at=at) for at, pair in enumerate(MEMBERS)}
        return NetworkGraph(together(shown | {MEMBERS[0].public: first}, NAMES)).complete

    assert complete(said(at=0))
    assert not complete(said(at=0, cut=(2,)))
    assert not complete(said(bytes([1]) * 32, at=0))
    assert complete(replace(said(at=0, cut=(3,)), proofs=(GUILTY,)))


def test_who_does_not_answer_has_no_line() -> None:
    shown = {pair.public: said(at=at) for at, pair in enumerate(MEMBERS[:3])}
    graph = NetworkGraph(together(shown, NAMES))
    assert len(graph.edges) == 3
    assert str(graph).splitlines()[3].count("operator-0") == 4


STANDINGS = {
    "cut off: too few peers": member(cut_off=True),
    "synced": member(),
    "synced, asks to leave": member(leaving=True),
    "behind": member(in_step=False),
    "behind, asks to leave": member(in_step=False, leaving=True),
    "no answer": member(in_step=None),
    "silent": member(in_step=None, silent=True),
    "silent since block 1,204": member(silent=True, height=1_204, leaving=True),
    "expelled: signed two conflicting rosters": member(in_step=None, proof=GUILTY, silent=True),
}


@pytest.mark.parametrize(("text", "one"), STANDINGS.items(), ids=STANDINGS)
def test_each_standing_has_a_mark_of_its_own(text: str, one: Member) -> None:
    assert said_of(one) == text
    picture = drawn(NetworkGraph(RosterView(STATE, (one,), {})))
    (circle,), (mark, *_) = picture.findall(f"{SVG}circle"), picture.findall(f"{SVG}text")
    assert (circle.get("fill"), mark.text or "") == LOOKS[standing(one)]
    others = [look for each, look in LOOKS.items() if each is not standing(one)]
    assert (mark.text or "") not in [other for _, other in others]


def test_every_member_has_a_standing_and_every_standing_a_look() -> None:
    assert {standing(each) for each in STANDINGS.values()} == set(Standing) == set(LOOKS)
    flags = product((True, False, None), (GUILTY, None), *[(True, False)] * 2, (None, 7))
    for in_step, why, silent, leaving, height in flags:
        one = member(in_step=in_step, proof=why, silent=silent, leaving=leaving, height=height)
        assert said_of(one) in STANDINGS or said_of(one) == "silent since block 7"


def test_ages_for_people() -> None:
    assert [ago(each) for each in (None, 0, 61, 125, 7_300, 200_000)] == [
        "never",
        "0 s ago",
        "61 s ago",
        "2 min ago",
        "2 h ago",
        "2 d ago",
    ]
