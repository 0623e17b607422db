"""A roster may name an operator that never comes: the next one replaces it, and the key goes on."""

from __future__ import annotations

from dataclasses import dataclass, field

import anyio
import pytest
from fakes.memory_transport import Fault
from fakes.peers_in_memory import in_memory
from scenarios.enclave_world import ALICE, RATE, World, open_round, prove, rule, vote
from scenarios.peers_world import Station, Towns, deployed
from scenarios.rosters_world import Rosters, fresh_key

from grail.apps.zkbtc.roster import draft_roster
from grail.bitcoin.tx import verify_inputs
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.protocol.charms.roster_record import roster_state
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.roster import NextRoster, next_roster_fields, scope
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.roster.state import Seat
from grail.protocol.rounds.messages import Evidence, Open, Promise, Promised
from grail.quorum.client import Collected, collect


def test_R14_a_newcomer_that_dies_before_it_has_a_share_is_replaced() -> None:
    """The chain names it already, so the others take the key without it; who comes next signs."""
    world = Rosters()
    stay, dead, next_one = world.keys[1:], fresh_key(1), fresh_key(2)
    world.named([*stay, dead])
    world.lives.pop(dead.public)
    world.pass_on(dead=[dead.public])
    world.named([*stay, next_one])
    world.pass_on(dead=[dead.public])
    world.lives.pop(stay[0].public)  # all others are needed now
    built = world.peg_in(*world.paid())
    done = world.collected(built)
    verify_inputs(done.tx, built.spent_outputs)
    assert next_one.public in done.signers


@dataclass
class Change:
    """Four attested operators, of whom three sign, and a newcomer that is to replace the first."""

    world: World = field(init=False)
    towns: Towns = field(init=False)
    newcomer: Station = field(init=False)
    following: NextRoster = field(init=False)
    spell: Assembled = field(init=False)

    def __post_init__(self) -> None:
        self.world, self.towns = deployed(World.begun(4, 3))
        self.newcomer = self.towns.add()
        key = self.newcomer.key.public
        first = self.towns.shown(0).state
        assert first is not None
        seats = [*first.seats[1:], Seat(key, "new owner", "new account", "a")]
        state = self.towns.following(first, seats)
        self.world.feed(self.newcomer.enclave)
        self.newcomer.ask(Frame(frames.RECORD, self.world.deploy_record().fields()))
        said = self.newcomer.ask(Frame(frames.NEXT_ROSTER_SIGN, next_roster_fields(state.roster)))
        self.following = NextRoster.gathered(state.roster, {key: said})
        self.towns.say(state, range(4))
        world = self.world
        nft = world.coin(world.deploy, 0, {world.zkbtc.nft: roster_state(first.roster)})
        purse = Purse([world.give(ALICE, 90_000)], ALICE.script, RATE)
        self.spell = prove(draft_roster(world.context, world.app, nft, state.roster, purse))
        world.feed(*(station.enclave for station in self.towns.stations))

    @property
    def members(self) -> list[Station]:
        return self.towns.stations[:4]

    def links(self, *members: int) -> None:
        """These expect the newcomer, and see its document."""
        for at in members:
            self.members[at].ask(Frame(frames.ROSTER_EXPECT, [bytes(self.newcomer.key.public)]))
            self.towns.dial(4, at)

    def agrees(self, *members: int) -> None:
        """Their operators tell their enclaves that they agree."""
        for at in members:
            self.members[at].ask(Frame(frames.NEXT_ROSTER_AGREE, self.following.fields()))

    def votes(self, *members: int) -> list[Reply]:
        request = self.world.request(self.spell, ALICE)
        return [vote(self.members[at].enclave, request) for at in members]

    def lost(self, *members: int) -> None:
        """These and the newcomer are down for more than an hour, so that no link of theirs is left."""
        gone = {*members, 4}
        self.towns.now += 3_601
        self.towns.ticks(1, cut=range(5))
        left = sorted(set(range(5)) - gone)
        for one in left:
            for two in left[: left.index(one)]:
                self.towns.dial(one, two)
        self.towns.ticks(4, cut=gone)

    def signed(self, *dead: int) -> Collected:
        """What becomes of the spell without these."""
        world, enclaves = self.world, [station.enclave for station in self.members]
        transport = in_memory(enclaves)
        transport.faults.update((at, Fault(dead=True)) for at in dead)
        job = SigningJob.read(world.network, world.request(self.spell, ALICE).serialize())
        rules, policy = world.epoch0, world.configuration.digest
        scoped = scope(world.network.id, rules, world.deploy.outpoint(0), policy)

        async def run() -> Collected:
            return await collect(job, world.network, scoped, transport)

        return anyio.run(run)


@pytest.mark.parametrize("voted", [3, 2])
def test_R14_a_roster_that_some_voted_for_is_finished_without_its_newcomer(voted: int) -> None:
    """One that voted is lost with it. No other roster could follow, and the last one never saw it."""
    change = Change()
    change.links(0, 1, 2)
    change.agrees(0, 1, 2)
    for reply in change.votes(*range(3)[-voted:]):
        reply.unwrap()
    change.lost(0)
    change.agrees(3)
    done = change.signed(0)
    verify_inputs(done.tx, change.spell.spent_outputs)


def test_R1_a_newcomer_that_nobody_saw_gets_into_no_roster() -> None:
    """Whoever agrees: there is no first vote for it, and one promise is no proof that others saw it."""
    change = Change()
    change.agrees(0, 1, 2, 3)
    assert {rule(reply) for reply in change.votes(0, 1, 2, 3)} == {"RosterDoubted"}
    change.links(1)
    change.votes(1)[0].unwrap()
    request = change.world.request(change.spell, ALICE)
    opened = Open.parse(open_round(change.members[1].enclave, 1, request).unwrap())

    def promised(at: int, *shown: Promise) -> Reply:
        frame = frames.promise_frame(opened, request.serialize(), Evidence(shown))
        return Reply.parse(change.members[at].enclave.answer(frame.serialize()))

    said = Promised.from_fields(promised(1).unwrap()).promise
    for at in (0, 2, 3):
        assert rule(promised(at, said)) == "RosterDoubted"
