"""Enclaves that attest to each other, at their sockets: who gets in, who is cut off, what it sees."""

from __future__ import annotations

from dataclasses import replace

import pytest
from adversaries.forged_documents import PCRS
from scenarios.enclave_world import World, rule, sign, vote
from scenarios.link_world import AUTHORITY
from scenarios.peers_world import (
    IMAGE,
    NEXT,
    NEXT_PCRS,
    Station,
    Towns,
    attesting,
    deployed,
    module,
)

from grail.crypto.schnorr import KeyPair
from grail.errors import InvalidInput, Refused, Unavailable
from grail.protocol.links.identity import Own
from grail.protocol.links.link import LINK_SECONDS
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.requests.link_frames import carry_frame
from grail.protocol.requests.roster import roster_fields
from grail.protocol.roster.gossip import LAST, Talk
from grail.protocol.roster.state import Seat
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import EmulatedModule, read_system_clock
from grail_enclave.enclave import Enclave
from grail_enclave.system.nsm import Module

CHANGED = {**PCRS, 2: bytes([5]) * 48}


def refused(rule: str, call, *args) -> Refused:
    with pytest.raises(Refused) as caught:
        call(*args)
    assert caught.value.rule == rule, str(caught.value)
    return caught.value


def test_attested_operators_begin_and_are_alive() -> None:
    towns = Towns.of()
    state = towns.start()
    views = [towns.shown(at) for at in range(4)]
    assert {shown.state for shown in views} == {state}
    assert len({shown.view for shown in views}) == 1
    assert all(sight.alive == 0 for shown in views for sight in shown.sights)
    made = towns.tick(0)
    assert (made.alive, made.members, made.links) == (4, 4, 3)


def test_A1_R1_no_first_roster_without_an_attested_link_to_each_member() -> None:
    towns = Towns.of()
    for one, two in ((1, 0), (2, 0), (2, 1), (3, 0), (3, 1)):
        towns.dial(one, two)
    towns.say(towns.first_state())
    body = roster_fields(towns.roster)
    why = refused("RosterInvalid", towns.stations[3].ask, Frame(frames.FIRST_ROSTER_SIGN, body))
    assert "no attested link to 1 members" in why.detail
    towns.dial(3, 2)
    towns.agree()


def test_R1_A2_changed_code_gets_no_link_and_no_seat() -> None:
    """An impostor: another image, another root, another configuration."""
    towns = Towns.of()
    settings = towns.configuration
    other = replace(settings, attesting=attesting(fresh_seconds=61))
    impostors = [
        (module(settings, CHANGED), "PcrUnaccepted"),
        (module(settings, authority=Authority.generate(read_system_clock())), "RootUnknown"),
        (module(other), "PcrUnaccepted"),
    ]
    for own, name in impostors:
        towns.stations = towns.stations[:4]
        towns.add(own=own)
        refused(name, towns.dial, 4, 0)
        assert towns.tick(0).links == 0
    # the same image with its own configuration: another prologue, so not even the second message
    towns.stations = towns.stations[:4]
    stranger = Enclave(other, KeyPair.generate(), module=module(other))
    towns.stations.append(Station(KeyPair.generate(), stranger))
    refused("MessageForged", towns.dial, 4, 0)


def test_A2_a_register_that_is_not_in_the_document_is_none() -> None:
    """The configuration's register was never locked, so the document does not have it."""
    towns = Towns.of()
    towns.add(own=Module(EmulatedModule.generate(AUTHORITY, PCRS).answer))
    refused("PcrUnaccepted", towns.dial, 4, 0)


def test_R18_strangers_of_the_right_image_are_nobody_after_the_first_roster() -> None:
    """Twelve perfect strangers could be started by anybody: none is talked to."""
    towns = Towns.of()
    towns.start()
    for _ in range(2):
        towns.add()
        refused("NotMember", towns.dial, len(towns.stations) - 1, 0)


def test_A11_R18_links_lapse_and_are_made_anew() -> None:
    towns = Towns.of()
    towns.start()
    towns.now += LINK_SECONDS + 1
    assert towns.tick(1).links == 0
    towns.link_all()
    towns.ticks(4)
    assert towns.tick(1).links == 3
    assert towns.tick(1).alive == 4


def test_R8_an_enclave_that_is_cut_off_says_so() -> None:
    towns = Towns.of()
    towns.start()
    for _ in range(7):
        towns.now += 10
        towns.ticks(3, cut=[0])
    assert len(towns.stations[0].enclave.trusted_state().alive) == 1
    assert len(towns.stations[1].enclave.trusted_state().alive) == 3
    towns.link_all()
    towns.ticks(4)
    assert len(towns.stations[0].enclave.trusted_state().alive) == 4


@pytest.mark.parametrize("what", ["owner", "account", "zone"])
def test_R2_seats_of_one_owner_account_or_zone_are_capped(what: str) -> None:
    """Each by its own setting of the configuration; the others are as they are by default."""
    towns = Towns.of(**{f"per_{what}": 1})
    towns.link_all()
    state = towns.first_state()
    greedy = replace(state, seats=tuple(replace(seat, **{what: "one"}) for seat in state.seats))
    why = refused("RosterInvalid", towns.agree, greedy)
    assert (why.got, why.expected) == ("4", "at most 1")
    assert f"one {what} would have too many seats" in why.detail
    towns.agree(state)


def test_R10_before_a_first_roster_links_are_as_many_as_one_may_have(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The right image draws keys without end; here three others are as many as there may be."""
    monkeypatch.setattr("grail_enclave.group.attested_peers.MAX_MEMBERS", 3)
    towns = Towns.of(operators=7, quorum=5)
    for one in (1, 2, 3):
        towns.dial(one, 0)
    for one in (4, 5, 6):
        assert refused("TooManyPeers", towns.dial, one, 0).got == "4"
    assert towns.tick(0).links == 3
    towns.dial(1, 0)  # whoever has a link has one anew
    towns.dial(0, 2)
    assert towns.tick(0).links == 3
    towns.now += LINK_SECONDS + 1  # and what is over makes room
    assert towns.tick(0).links == 0
    towns.dial(4, 0)


def test_what_is_shown_of_each_member() -> None:
    """The image in its document, its own module's word for itself, and whom the links reach."""
    towns = Towns.of(images=tuple(sorted([IMAGE, NEXT])))
    own = module(towns.configuration, NEXT_PCRS, clock=towns.date)
    del towns.stations[3]
    towns.add(own=own)
    towns.start()
    other = towns.stations[3].key.public
    for at, station in enumerate(towns.stations):
        sights = {sight.key: sight for sight in towns.shown(at).sights}
        for key, sight in sights.items():
            assert sight.image == (NEXT if key == other else IMAGE)[0]
            assert sight.linked == (key != station.key.public)


def test_a_module_that_does_not_answer_hides_no_roster(monkeypatch: pytest.MonkeyPatch) -> None:
    towns = Towns.of()
    towns.start()

    def silent(_self: Own) -> None:
        raise Unavailable("the module does not answer")

    monkeypatch.setattr(Own, "image", silent)
    shown = towns.shown(0)
    assert {s.image for s in shown.sights if s.key != towns.stations[0].key.public} == {IMAGE[0]}
    assert [s.image for s in shown.sights if s.key == towns.stations[0].key.public] == [None]


def test_a_link_on_which_no_answer_comes_is_none_to_look_at() -> None:
    """Gossip goes round a cut, so all are alive; who began the link that is cut says so."""
    towns = Towns.of()
    towns.start()

    def linked() -> list[set[int]]:
        places = {station.key.public: at for at, station in enumerate(towns.stations)}
        return [{places[s.key] for s in towns.shown(at).sights if s.linked} for at in range(4)]

    everybody = [{1, 2, 3}, {0, 2, 3}, {0, 1, 3}, {0, 1, 2}]
    assert linked() == everybody
    del towns.stations[3].links[0]  # what 3 says to 0 gets lost from here on
    for _ in range(4):
        towns.now += 4
        towns.ticks(2)
    assert linked() == [*everybody[:3], {1, 2}]
    assert all(sight.alive is not None and sight.alive < 5_000 for sight in towns.shown(3).sights)
    assert towns.tick(3).links == 3  # nobody told the enclave that it is over
    towns.dial(3, 0)
    towns.ticks(2)
    assert linked() == everybody


def test_A1_first_rosters_that_no_enclave_signs() -> None:
    """Without a text, with other builds than configured; and only one is ever signed."""
    towns = Towns.of()
    towns.link_all()
    towns.give_shares()
    state, one = towns.first_state(), towns.stations[0]
    sign = Frame(frames.FIRST_ROSTER_SIGN, roster_fields(state.roster))
    assert "text" in refused("RosterInvalid", one.ask, sign).detail
    other = replace(state, images=((bytes([9]) * 48, *state.images[0][1:]),))
    assert "configured builds" in refused("RosterInvalid", towns.agree, other).detail
    refused("ViewStale", towns.say, replace(state, epoch=1))
    towns.agree(state)
    moved = replace(state, seats=tuple(replace(seat, zone="elsewhere") for seat in state.seats))
    refused("ViewStale", towns.say, moved)
    assert towns.states() == {state}


def test_A14_frames_of_links_that_are_none() -> None:
    towns = Towns.of(operators=2, quorum=2)
    towns.link_all()
    one = towns.stations[0]
    for frame in (
        Frame(frames.LINK_DIAL, 1),
        Frame(frames.LINK_ANSWER, None),
        Frame(frames.LINK_ANSWER, bytes(65_536)),
        Frame(frames.LINK_CARRY, [1]),
        Frame(frames.LINK_CARRY, [1 << 63, b""]),
        Frame(frames.TICK, -1),
        Frame(frames.ROSTER_SAY, []),
        Frame(frames.ROSTER_SAY, b""),
        Frame(frames.ROSTER_VIEW, 0),
        Frame(frames.ROSTER_EXPECT, None),
        Frame(frames.ROSTER_EXPECT, [b"short"]),
    ):
        refused("FrameInvalid", one.ask, frame)
    refused("NotOpen", one.ask, carry_frame(5, b"x"))
    refused("MessageForged", one.ask, Frame(frames.LINK_ANSWER, bytes(31)))
    assert towns.tick(1).links == 1


def test_attestation_is_asked_for_or_not_there() -> None:
    towns = Towns.of(operators=2, quorum=2)
    with pytest.raises(InvalidInput, match="no security module"):
        Enclave(towns.configuration, KeyPair.generate())
    plain = Enclave(replace(towns.configuration, attesting=None), KeyPair.generate())
    station = Station(KeyPair.generate(), plain)
    refused("FrameInvalid", station.ask, Frame(frames.LINK_DIAL))


def test_R8_one_cut_off_votes_for_nothing_new_and_signs_what_was_decided() -> None:
    """One of four is shown no peer for a minute: it votes when it is again."""
    world, towns = deployed(World.begun(4, 3))
    paid = [world.paid(), world.paid()]
    decided, request = (world.request(world.peg_in(*each)) for each in paid)
    world.feed(*(station.enclave for station in towns.stations))
    alone, others = towns.stations[0].enclave, [each.enclave for each in towns.stations[1:]]
    towns.ticks(2)
    for _ in range(7):
        towns.now += 10
        towns.ticks(2, cut=[0])
    refusal = vote(alone, request).refusal
    assert refusal is not None
    assert (refusal.rule, refusal.got, refusal.expected) == ("ViewStale", "1", "at least 3")
    votes = [vote(other, decided) for other in others]
    refused("NotDecided", sign(alone, decided, votes[1:]).unwrap)
    sign(alone, decided, votes).unwrap()
    for peer in range(1, 4):
        towns.dial(peer, 0)
    towns.ticks(3)
    vote(alone, request).unwrap()


def test_R18_who_was_expelled_has_no_vote() -> None:
    """The proof of its guilt travels by gossip; then its vote makes no quorum with the others'."""
    world, towns = deployed(World.begun(4, 3))
    peers, liar = towns.stations[0].enclave._peers, towns.stations[3]
    pulse = liar.enclave._peers._liveness
    said = pulse.newest(liar.key.public)
    other = replace(said, roster=bytes(32)).signed(liar.key, pulse.ground)
    for each in (said, other):
        peers._liveness.take(each)
    towns.ticks(3)
    request = world.request(world.peg_in(*world.paid()))
    enclaves = [station.enclave for station in towns.stations]
    world.feed(*enclaves)
    votes = [vote(enclave, request) for enclave in enclaves]
    assert rule(sign(enclaves[1], request, [*votes[:2], votes[3]])) == "MemberExpelled"
    sign(enclaves[1], request, votes[:3]).unwrap()


def test_best_headers_travel_with_heartbeats() -> None:
    """A hidden heavier chain is seen: its enclave is shown an old one, and hears of the newer."""
    world, towns = deployed(World.begun(4, 3))
    request = world.request(world.peg_in(*world.paid()))
    world.feed(*(station.enclave for station in towns.stations))
    vote(towns.stations[0].enclave, request).unwrap()
    world.chain.mine_many(world.network.staleness + 1)
    world.feed(*(station.enclave for station in towns.stations[1:]))
    towns.ticks(3)
    refusal = vote(towns.stations[0].enclave, request).refusal
    assert refusal is not None
    assert (refusal.rule, refusal.message) == ("ViewStale", "other operators report a longer chain")
    heard = towns.stations[0].enclave.trusted_state().heard
    assert max(best.height for best in heard.values()) == world.chain.height


def test_R1_R13_an_operator_is_replaced_by_what_the_chain_settled() -> None:
    """The newcomer links because it is expected; whoever is shown the chain knows the next roster."""
    towns = Towns.of()
    first = towns.start()
    leaving, old = towns.stations[0], towns.stations[:]
    newcomer = towns.add()
    refused("NotMember", towns.dial, 4, 0)
    for station in old:
        station.ask(Frame(frames.ROSTER_EXPECT, [bytes(newcomer.key.public)]))
    seats = [each for each in first.seats if each.key != leaving.key.public]
    seats.append(Seat(newcomer.key.public, "new owner", "new account", "a"))
    after = towns.following(first, seats)
    towns.say(after, range(4))
    peers = old[1].enclave._peers
    refused("RosterInvalid", peers.check_newcomers, after.roster)  # no document of it was seen
    towns.settled(first)
    for peer in range(4):
        towns.dial(4, peer)
    peers.check_newcomers(after.roster)
    assert towns.states(range(4)) == {first}  # nothing follows before the chain has it
    towns.settled(first, after)
    assert towns.states(range(4)) == {after}
    towns.ticks(4)
    assert towns.states(range(1, 5)) == {after}, "the newcomer got the text from the others"
    assert len({towns.shown(at).view for at in range(1, 5)}) == 1
    towns.ticks(2)
    assert towns.tick(4).alive == 4
    assert towns.tick(1).alive == 4
    refused("NotMember", towns.dial, 0, 1)  # who left is a stranger


def test_R10_news_of_another_roster_cut_no_link() -> None:
    """A member whose host is ahead, or behind, or that makes things up, is heard and not judged."""
    towns = Towns.of()
    towns.start()
    ahead = towns.stations[3]
    peers = ahead.enclave._peers
    said = peers._liveness.newest(ahead.key.public)
    odd = replace(said, roster=bytes([5]) * 32, count=10**6).signed(
        ahead.key, peers._liveness.ground
    )
    stranger = KeyPair.generate()
    strange = replace(odd, key=stranger.public).signed(stranger, peers._liveness.ground)
    for number in peers._board._open.values():
        peers._board.post(number, Talk(LAST, None, (odd, strange)).serialize())
    towns.ticks(3)
    assert [towns.tick(at).links for at in range(4)] == [3] * 4
