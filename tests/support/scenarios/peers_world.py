"""Attested enclaves whose hosts carry their links in memory, with a clock that a test moves."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any

from adversaries.forged_documents import PCRS

from grail.bitcoin.addresses import Roster
from grail.crypto.schnorr import KeyPair
from grail.errors import Refused
from grail.protocol.attestation import pcr
from grail.protocol.attestation.chain import Root
from grail.protocol.requests import frames
from grail.protocol.requests.attesting import Attesting
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.link_frames import Sealed, Tick, carry_frame
from grail.protocol.requests.roster import FirstRoster, roster_fields
from grail.protocol.roster.shown import RosterShown
from grail.protocol.roster.state import RosterState, Seat
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import Clock, EmulatedModule
from grail_devnet.aws.nsm_module import read_system_clock as wall_clock
from grail_enclave.enclave import Enclave
from grail_enclave.system.nsm import Module
from scenarios.enclave_world import World
from scenarios.link_world import AUTHORITY
from scenarios.quorum import IMAGE, first_state, give_share

NEXT_PCRS = {**PCRS, 0: bytes([0xFE]) * 48, 2: bytes([0xFD]) * 48}
NEXT = tuple(NEXT_PCRS[index] for index in range(3))
"""Another build."""


def attesting(**changes: Any) -> Attesting:
    return replace(Attesting(Root.from_pem(AUTHORITY.root_pem).sha256, (IMAGE,)), **changes)


def module(
    configuration: Configuration,
    pcrs: dict[int, bytes] = PCRS,
    authority: Authority = AUTHORITY,
    clock: Clock = wall_clock,
) -> Module:
    """A module that holds what was measured, the configuration's text included."""
    text = configuration.to_json().encode()
    measured = {**pcrs, pcr.CONFIGURATION: pcr.measured(text)}
    made = EmulatedModule.generate(authority, measured, clock=clock)
    made.locked.add(pcr.CONFIGURATION)
    return Module(made.answer)


@dataclass
class Station:
    """An enclave and what its host remembers: the links that it carries."""

    key: KeyPair
    enclave: Enclave
    links: dict[int, tuple[int, int]] = field(default_factory=dict)

    def ask(self, frame: Frame) -> Any:
        return Reply.parse(self.enclave.answer(frame.serialize())).unwrap()


@dataclass
class Towns:
    """Some attested operators. All modules tell the time `begun`, and the seconds since."""

    configuration: Configuration
    stations: list[Station]
    now: float = 0.0
    sent: int = 0
    begun: datetime = field(default_factory=wall_clock)

    @classmethod
    def of(cls, operators: int = 4, quorum: int = 3, **changes: Any) -> Towns:
        configuration = replace(
            World.begun().configuration,
            operators=operators,
            quorum=quorum,
            attesting=attesting(**changes),
        )
        made = cls(configuration, [])
        for _ in range(operators):
            made.add()
        return made

    def date(self) -> datetime:
        """The present."""
        return self.begun + timedelta(seconds=self.now)

    def add(self, key: KeyPair | None = None, own: Module | None = None, **given: Any) -> Station:
        """Another enclave; `given` is what it starts with."""
        pair = key or KeyPair.generate()
        enclave = Enclave(
            self.configuration,
            pair,
            module=own or module(self.configuration, clock=self.date),
            clock=lambda: self.now,
            **given,
        )
        self.stations.append(Station(pair, enclave))
        return self.stations[-1]

    def give_shares(self) -> None:
        """As if all had made the key together."""
        for station in self.stations:
            give_share(station.enclave, self.roster.keys, self.configuration.quorum)

    def dial(self, one: int, two: int) -> None:
        """What host `one` does to link its enclave with that of host `two`."""
        here, there = self.stations[one], self.stations[two]
        begun = Sealed.from_fields(here.ask(Frame(frames.LINK_DIAL)))
        answered = Sealed.from_fields(there.ask(Frame(frames.LINK_ANSWER, begun.messages[0])))
        before = here.links.get(two)
        here.links[two] = begun.number, answered.number
        try:
            self.pump(one, two, answered.messages)
        except Refused as exc:
            if exc.rule != "Doubled":
                raise
            if before is not None:
                here.links[two] = before
                return
            # The host lost a link that its enclave believes in, until that asks something on it.
            del here.links[two]
            self.tick(one)
            self.dial(one, two)

    def pump(self, one: int, two: int, back: Iterable[bytes]) -> None:
        """Carry what came back to the own enclave, and what that says to the other, to the end."""
        here, there = self.stations[one], self.stations[two]
        number, other = here.links[two]
        back = list(back)
        while back:
            forth = [out for raw in back for out in here.ask(carry_frame(number, raw))]
            self.sent += sum(map(len, [*back, *forth]))
            back = [out for raw in forth for out in there.ask(carry_frame(other, raw))]

    def link_all(self) -> None:
        for one in range(len(self.stations)):
            for two in range(one):
                self.dial(one, two)

    def tick(self, at: int, talks: int = 16, cut: Iterable[int] = ()) -> Tick:
        """What host `at` does from time to time; it does not reach those of `cut`."""
        station, lost = self.stations[at], set(cut)
        made = Tick.from_fields(station.ask(Frame(frames.TICK, talks)))
        peers = {here: peer for peer, (here, _) in station.links.items()}
        for sealed in made.out:
            peer = peers.get(sealed.number)
            if peer is None:
                continue  # lost on the way some time ago
            if peer in lost or at in lost:
                station.links.pop(peer, None)
                continue
            self.sent += sum(map(len, sealed.messages))
            try:
                self._bring(at, peer, sealed)
            except Refused:
                station.links.pop(peer, None)  # as a host does
        return made

    def _bring(self, at: int, peer: int, sealed: Sealed) -> None:
        there, other = self.stations[peer], self.stations[at].links[peer][1]
        asked = (there.ask(carry_frame(other, raw)) for raw in sealed.messages)
        self.pump(at, peer, [out for each in asked for out in each])

    def ticks(self, times: int = 3, cut: Iterable[int] = ()) -> None:
        for _ in range(times):
            for at in range(len(self.stations)):
                self.tick(at, cut=cut)

    @property
    def roster(self) -> Roster:
        """The first one."""
        return self.first_state().roster

    def first_state(self, **changes: Any) -> RosterState:
        """The first roster's text."""
        keys = [station.key.public for station in self.stations]
        attesting = self.configuration.attesting
        assert attesting is not None
        return replace(first_state(keys, self.configuration.quorum, *attesting.images), **changes)

    def agree(self, state: RosterState | None = None) -> FirstRoster:
        """The first roster, told to all, signed and accepted by all."""
        self.give_shares()
        state = state or self.first_state()
        self.say(state)
        body = roster_fields(state.roster)
        signed = {
            station.key.public: station.ask(Frame(frames.FIRST_ROSTER_SIGN, body))
            for station in self.stations
        }
        first = FirstRoster.gathered(state.roster, signed)
        for station in self.stations:
            station.ask(Frame(frames.FIRST_ROSTER_ACCEPT, first.fields()))
        return first

    def say(self, state: RosterState, at: Iterable[int] | None = None) -> None:
        """Hosts (all, if none is named) tell their enclaves the text of a roster."""
        for place in range(len(self.stations)) if at is None else at:
            self.stations[place].ask(Frame(frames.ROSTER_SAY, state.serialize()))

    def settled(self, *states: RosterState) -> None:
        """Every enclave has these rosters on record, as the chain would tell them."""
        for station in self.stations:
            station.enclave._peers.follow_rosters([state.roster for state in states])

    def following(self, before: RosterState, seats: Iterable[Seat], **changes: Any) -> RosterState:
        """The roster after `before` with these seats."""
        return replace(before, epoch=before.epoch + 1, seats=tuple(sorted(seats)), **changes)

    def states(self, at: Iterable[int] | None = None) -> set[RosterState | None]:
        """The newest rosters that these enclaves know."""
        chosen = range(len(self.stations)) if at is None else at
        return {self.shown(place).state for place in chosen}

    def start(self) -> RosterState:
        """Linked, agreed on the first roster, and heard by each other."""
        self.link_all()
        self.agree()
        self.ticks(4)
        return self.first_state()

    def shown(self, at: int) -> RosterShown:
        return RosterShown.from_fields(self.stations[at].ask(Frame(frames.ROSTER_VIEW)))


def sixteen(**changes: Any) -> tuple[World, Towns]:
    """As `deployed`, of the usual size."""
    return deployed(World.begun(), **changes)


def deployed(world: World, **changes: Any) -> tuple[World, Towns]:
    """A network of attested enclaves that have the deploy on record."""
    world.configuration = replace(world.configuration, attesting=attesting(**changes))
    towns = Towns(world.configuration, [])
    for key in world.keys:
        towns.add(key)
    towns.start()
    for station in towns.stations:
        world.feed(station.enclave)
        station.ask(Frame(frames.RECORD, world.deploy_record().fields()))
    return world, towns
