"""Members of a roster that talk over a network, which does what a seed says.

Keys, signatures and messages are real ones.
"""

from __future__ import annotations

import hashlib
import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cache

from grail.crypto.schnorr import KeyPair
from grail.protocol.roster.gossip import Gossip
from grail.protocol.roster.heartbeat import Heartbeat, SigningDomain
from grail.protocol.roster.liveness import LivenessTracker
from grail.protocol.roster.state import RosterState, Seat
from grail.protocol.roster.texts import RosterTexts
from grail.protocol.rounds.messages import BestHeader
from grail.types import BlockHash

GROUND = SigningDomain(bytes([1]) * 32, bytes([2]) * 32)
IMAGE = tuple(hashlib.sha384(bytes([each])).digest() for each in range(3))
OTHER_IMAGE = tuple(hashlib.sha384(bytes([each, 1])).digest() for each in range(3))
BEST = BestHeader(BlockHash(bytes(32)), 100, 1_000)


@cache
def keys(count: int) -> tuple[KeyPair, ...]:
    """The first `count` members' keys, in order of their public ones."""
    made = [KeyPair(hashlib.sha256(b"member %d" % each).digest()) for each in range(count)]
    return tuple(sorted(made, key=lambda pair: bytes(pair.public)))


@cache
def spare(number: int) -> KeyPair:
    """A key that is in no roster yet."""
    return KeyPair(hashlib.sha256(b"spare %d" % number).digest())


GROUP = spare(999_999).public
"""What the operators of these rosters guard everything with."""


def seat(pair: KeyPair, zone: str = "a", owner: str = "") -> Seat:
    name = owner or f"o{bytes(pair.public)[:3].hex()}"
    return Seat(pair.public, name, name, zone)


def first_state(members: Sequence[KeyPair], quorum: int | None = None) -> RosterState:
    seats = tuple(sorted(seat(pair, "abcd"[at % 4]) for at, pair in enumerate(members)))
    least = 2 * len(members) // 3 + 1
    return RosterState(0, seats, quorum or max(least, 3 * len(members) // 4), GROUP, (IMAGE,))


def following(before: RosterState, **changes: object) -> RosterState:
    """The next roster with these fields changed."""
    return replace(before, epoch=before.epoch + 1, **changes)


def exchanged(before: RosterState, out: Iterable[KeyPair], into: Iterable[KeyPair]) -> RosterState:
    """The next roster, in which these left and those came."""
    gone = {pair.public for pair in out}
    kept = [each for each in before.seats if each.key not in gone]
    return following(before, seats=tuple(sorted([*kept, *map(seat, into)])))


@dataclass
class Member:
    """One operator: its key, its pulse, and the texts that it knows."""

    pair: KeyPair
    clock: Callable[[], float]
    texts: RosterTexts = field(default_factory=RosterTexts)
    pulse: LivenessTracker = field(init=False)

    def __post_init__(self) -> None:
        self.pulse = LivenessTracker(GROUND, self.pair.public, self.clock)

    @property
    def gossip(self) -> Gossip:
        return Gossip(self.texts, self.pulse)

    def follow(self, *states: RosterState) -> None:
        """Its record has the rosters of these texts, which it need not know."""
        self.texts.follow([state.roster for state in states])
        self.pulse.follow(states[-1].digest, states[-1].keys)

    def beat(self, best: BestHeader = BEST) -> Heartbeat:
        return self.pulse.beat(self.pair, 1, best)

    def lie(self) -> Heartbeat:
        """Another sign of life in the place of its last one."""
        said = self.pulse.newest(self.pair.public)
        assert said is not None
        return replace(said, roster=bytes([9]) * 32).signed(self.pair, GROUND)

    @property
    def known(self) -> tuple[object, ...]:
        """What gossip brings to all: signs of life, proofs, the newest text."""
        newest = tuple(self.pulse.newest(key) for key in self.pulse.members)
        return newest, self.pulse.guilty, self.texts.state


@dataclass
class Network:
    """Members, time, and what the wire does: `joined` says who reaches whom, `lost` how often."""

    members: list[Member]
    rng: random.Random
    now: float = 0.0
    lost: float = 0.0
    joined: Callable[[int, int], bool] = lambda _one, _two: True
    sent: int = 0
    messages: int = 0

    @classmethod
    def of(cls, count: int, seed: int = 0) -> Network:
        """All know the first roster, and have said that they live."""
        made = cls([], random.Random(seed))
        made.members = [Member(pair, lambda: made.now) for pair in keys(count)]
        state = first_state(keys(count))
        for member in made.members:
            member.texts.say(state)
            member.follow(state)
            member.beat()
        return made

    def talk(self, one: int, two: int) -> None:
        """One exchange; messages get lost, and repeated ones come too."""
        ends = self.members[one].gossip, self.members[two].gossip
        message, at = ends[0].begin(), 1
        while message is not None:
            self.sent += len(message)
            self.messages += 1
            if self.rng.random() < self.lost:
                break
            answer = ends[at].take(message)
            if self.rng.random() < self.lost:
                ends[at].take(message)  # it came twice
            message, at = answer, 1 - at

    def round(self) -> None:
        """Each member talks to one other that it reaches, drawn by chance."""
        order = list(range(len(self.members)))
        self.rng.shuffle(order)
        for one in order:
            other = self.rng.randrange(len(self.members))
            if other != one and self.joined(one, other):
                self.talk(one, other)

    def equal(self, group: Iterable[int] | None = None) -> bool:
        """Whether all of them, or those of a group, know the same."""
        chosen = range(len(self.members)) if group is None else group
        return len({self.members[at].known for at in chosen}) == 1

    def rounds_until_equal(self, most: int = 200, group: Iterable[int] | None = None) -> int:
        """Play rounds until all know the same: how many it took."""
        chosen = None if group is None else list(group)
        for made in range(most + 1):
            if self.equal(chosen):
                return made
            self.round()
        raise AssertionError(f"members differ after {most} rounds")
