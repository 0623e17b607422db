"""One member's host, with its enclave's own key in hand, sends any key frame at any moment.

It brings what honest enclaves answered back to them, whole or mixed with its own, so that most frames
are taken as far as they can be. The others keep the key all the same, and go on signing.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import pytest
from scenarios.enclave_world import ask
from scenarios.rosters_world import Rosters

from grail.crypto.frost import GroupKey, Share
from grail.crypto.schnorr import KeyPair
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.requests.key_frames import KeyTerms, SignedFirst, carried_frame
from grail_enclave.group.group_key import GroupKeys
from grail_enclave.group.membership import terms_of

STEPS = 30
SECONDS = 1.0
"""Most that an enclave may work for one frame. Honest ones take some milliseconds."""


@dataclass
class Schemer:
    """Who sends them, and all that it has learned: each of it may stand in the next frame."""

    world: Rosters
    own: KeyPair
    draw: random.Random
    groups: list[bytes] = field(default_factory=list)
    terms: list[Any] = field(default_factory=list)
    firsts: list[Any] = field(default_factory=list)
    dealt: list[Any] = field(default_factory=list)
    words: list[bytes] = field(default_factory=list)
    taken: int = 0

    def __post_init__(self) -> None:
        key = bytes(self.world.epoch0.internal_key)
        seats = range(1, self.world.operators + 1)
        alone = GroupKey(1, self.world.epoch0.internal_key, dict.fromkeys(seats, b"\2" + key))
        self.groups += [alone.serialize(), Share.alone().group.serialize()]
        for epoch in range(len(self.world.members)):
            self.terms.append(terms_of(self.world.roster(epoch)).fields())
        self.terms.append(KeyTerms((self.own.public,), 1).fields())
        self.firsts.append([SignedFirst(b"", b"").fields()] * self.world.operators)
        # Its own enclave runs other code: that has made a key alone, and deals it.
        policy, only = self.world.configuration.digest, KeyTerms((self.own.public,), 1)
        self.forger = GroupKeys(self.own, self.world.network.id, policy)
        self.forger.deal([self.forger.begin(only)])
        self.false = self.forger.finish([b""])
        self.forger.set_group_key(self.false.key)

    def some(self, pool: list[Any]) -> Any:
        """Mostly the newest of a kind."""
        return pool[-1] if pool and self.draw.random() < 0.6 else self.draw.choice(pool or [b""])

    def sent(self, to: Any, kind: str, body: Any, *, carried: bool = False) -> Any:
        """The answer, None for a refusal. Any host may relay it, so the time counts."""
        if carried:
            newest = terms_of(self.world.roster(len(self.world.members) - 1))
            digest = newest.carrier_digest(self.world.network.id, to._key.public)
            frame = carried_frame(self.own.public, self.own.sign(digest), Frame(kind, body))
            kind, body = frame.kind, frame.body
        begun = time.thread_time()
        reply = ask(to, kind, body)
        assert time.thread_time() - begun < SECONDS, kind
        self.taken += reply.refusal is None
        return None if reply.refusal else reply.body

    def step(self) -> None:
        """One frame, or one to each member."""
        act: Callable[[], None] = self.draw.choice(
            [self.look, self.join, self.reshare, self.take, self.take, self.end, self.counterfeit]
        )
        act()

    def everybody(self) -> list[Any]:
        lives = self.world.lives
        return [lives[key] for key in sorted(lives) if key != self.own.public]

    def look(self) -> None:
        """What shares they hold, and their words for it."""
        for each in self.everybody():
            for group, word in self.sent(each, frames.KEY_GROUP, self.some(self.terms)) or ():
                self.groups.append(group)
                self.words.append(word)

    def join(self) -> None:
        """Keys to seal to, some of them its own."""
        terms, group = self.some(self.terms), self.some(self.groups)
        found = []
        for key in terms[0]:
            enclave = self.world.lives.get(key)
            said = enclave and self.sent(enclave, frames.KEY_JOIN, [terms, group], carried=True)
            found.append(said or self.draw.choice(self.firsts)[0])
        self.firsts.append(found)

    def reshare(self) -> None:
        """Parts of the key, from whoever deals."""
        body = [self.some(self.terms), self.some(self.groups), self.some(self.firsts)]
        made = [
            self.sent(each, frames.KEY_RESHARE, body, carried=True) for each in self.everybody()
        ]
        parts = [each for each in made if each]
        if parts and self.draw.random() < 0.3:  # one in its own name
            dealer, dealt, _ = parts[0]
            parts.append([dealer, dealt, self.own.sign(bytes(32))])
        self.dealt.append(parts)

    def take(self) -> None:
        """Have some take their shares of it."""
        parts = self.some(self.dealt) or []
        count = self.draw.randint(0, len(parts))
        body = [self.some(self.terms), self.some(self.firsts), parts[:count]]
        for each in self.everybody():
            if self.draw.random() < 0.7:
                kind = self.draw.choice([frames.KEY_CHECK, frames.KEY_TAKE, frames.KEY_TAKE])
                said = self.sent(each, kind, body, carried=True)
                if kind == frames.KEY_TAKE and said:
                    self.groups.append(said[0])
                    self.words.append(said[1])

    def counterfeit(self) -> None:
        """Have the others take shares of a key of its own, as if their roster had dealt it."""
        terms = terms_of(self.world.roster(len(self.world.members) - 1))
        join = [terms.fields(), self.false.serialize()]
        firsts = []
        for key in terms.keys:
            said = self.sent(self.world.lives[key], frames.KEY_JOIN, join, carried=True)
            firsts.append(said or SignedFirst(b"", b"").fields())
        given = [SignedFirst.from_fields(first) for first in firsts]
        dealt = self.forger.pass_on(self.false, terms, given, terms.keys).fields()
        self.groups.append(self.false.serialize())
        self.firsts.append(firsts)
        self.dealt.append([dealt])
        words = []
        for key in terms.keys:
            body = [terms.fields(), firsts, [dealt]]
            words.append(self.sent(self.world.lives[key], frames.KEY_TAKE, body, carried=True))
        if all(words):
            told = [words[0][0], [word for _, word in words]]
            for each in self.everybody():
                self.sent(each, frames.KEY_FORGET, told)

    def end(self) -> None:
        """Say that all hold shares, so that earlier ones may go, and the epoch end."""
        group, now = self.some(self.groups), len(self.world.members) - 1
        terms = terms_of(self.world.roster(now))
        own = self.own.sign(terms.held_digest(self.world.network.id, now, group))
        words = [self.draw.choice([own, self.some(self.words)]) for _ in terms.keys]
        for each in self.everybody():
            self.sent(each, frames.KEY_FORGET, [group, words])
            if now:
                ended = self.world.began(now - 1).serialize()
                self.sent(each, frames.EPOCH_CLOSE, [ended, [group, words]])


@pytest.fixture(scope="module")
def named() -> Rosters:
    """The next roster is on record, and has no shares yet."""
    world = Rosters()
    world.named(world.replaced())
    return world


@pytest.mark.parametrize("seed", range(2))
def test_F13_F17_a_member_that_sends_any_key_frame_keeps_the_key_from_nobody(
    named: Rosters, seed: int
) -> None:
    """Before the key goes on, and after it: a quorum without that member signs at the end."""
    world, draw = named.later(), random.Random(seed)
    ranked = sorted(world.members[1], key=lambda pair: pair.public)
    own = ranked[0]  # whoever made a key alone has seat 1 in it
    honest = [pair.public for pair in ranked if pair != own]
    schemer = Schemer(world, own, draw)
    for _ in range(STEPS):
        schemer.step()
    assert schemer.taken > STEPS // 4, "most of it is refused at once, and shows nothing"
    world.pass_on(by=honest[0], dead=[own.public])
    for _ in range(STEPS):
        schemer.step()
    keys = {
        share.group.key
        for key in honest
        for held in world.lives[key]._keys._shares.values()
        for share in held
    }
    assert keys == {world.epoch0.internal_key}
    world.lives.pop(own.public)
    signers = world.collected(world.peg_in(*world.paid())).signers
    assert sorted(signers) == honest
