"""The first key: members that are killed on the way, and what every signature with it rests on."""

from __future__ import annotations

import pytest
from scenarios.ceremonies import signature
from scenarios.enclave_world import KEYS, World, ask, rule
from simulation.book import HOSTILE, book
from simulation.crew import playing
from simulation.market import market

from grail.bitcoin.addresses import Roster
from grail.errors import Refused
from grail.protocol.requests import frames
from grail.protocol.requests.key_frames import KeyTerms, commit_frame, share_frame
from grail.protocol.requests.roster import FirstRoster, roster_fields, scope
from grail.protocol.rounds.messages import BestHeader, Commit, Head, Vote
from grail_enclave.enclave import Enclave
from grail_enclave.state.records import Records

STEPS = (frames.KEY_BEGIN, frames.KEY_DEAL, frames.KEY_FINISH, frames.FIRST_ROSTER_SIGN)


class Members:
    """Four enclaves that make a key; one is killed after a step, and goes on from its records."""

    def __init__(self, killed_after: str) -> None:
        self.world = World.begun(4, 3)
        self.terms = KeyTerms(tuple(pair.public for pair in KEYS[:4]), 3)
        self.killed_after = killed_after
        self.enclaves = [self.process(at, Records()) for at in range(4)]

    def process(self, at: int, records: Records) -> Enclave:
        return Enclave(self.world.configuration, KEYS[at], records=records)

    def restarted(self, at: int) -> None:
        records = Records(dict(self.enclaves[at]._records.items()))
        self.enclaves[at] = self.process(at, records)

    def all(self, kind: str, *bodies: object) -> list[object]:
        """Each member's answer; a body for each, or one for all. Raises `Refused`."""
        said = [ask(e, kind, bodies[at % len(bodies)]) for at, e in enumerate(self.enclaves)]
        if kind == self.killed_after:
            self.restarted(1)
        return [reply.unwrap() for reply in said]

    def roster(self) -> FirstRoster:
        """The first roster, signed by all: with it there are addresses. Raises `Refused`."""
        firsts = self.all(frames.KEY_BEGIN, self.terms.fields())
        dealt = self.all(frames.KEY_DEAL, firsts)
        self.all(frames.KEY_FINISH, *([each[at] for each in dealt] for at in range(4)))
        group = next(each._keys.shares(self.terms)[0].group for each in self.enclaves)
        roster = Roster.of(0, self.terms.keys, 3, group.key)
        said = self.all(frames.FIRST_ROSTER_SIGN, roster_fields(roster))
        return FirstRoster.gathered(roster, dict(zip(self.terms.keys, said, strict=True)))


@pytest.mark.parametrize("step", STEPS)
def test_F10_there_is_an_address_only_where_all_have_stored_their_shares(step: str) -> None:
    """A member is killed after each step. Either nobody gets an address, or any quorum can sign."""
    members = Members(step)
    if step in STEPS[:2]:
        with pytest.raises(Refused):
            members.roster()
        return
    first = members.roster()
    for at in range(4):
        members.restarted(at)
    members.all(frames.FIRST_ROSTER_ACCEPT, first.fields())
    shares = {at + 1: e._keys.shares(members.terms)[0] for at, e in enumerate(members.enclaves)}
    for out in shares:
        signature(shares, [seat for seat in shares if seat != out], bytes(32))  # verifies it


@pytest.mark.parametrize("name", HOSTILE)
def test_F4_a_quorum_that_vouches_for_a_request_gets_no_commitment_and_no_share(name: str) -> None:
    """Three of four members vote for it, commit and ask the last one, which checks it by itself."""
    with playing(4):
        world, entry = market().world, book()[name]
        honest, *_ = world.enclaves(1)
        about = scope(
            world.network.id, world.epoch0, world.deploy.outpoint(0), world.configuration.digest
        )
        tip = world.chain.blocks[-1].header.hash
        best = BestHeader(tip, world.chain.height, 2 * world.chain.height)
        family, outpoints = entry.family, tuple(sorted(entry.guarded))
        votes, commits = [], []
        for rank in (1, 2, 3):
            head = Head(about.network, about.roster, about.configuration, rank, best)
            vote = Vote(head, 0, family, outpoints).signed(KEYS[rank])
            commit = Commit(head, 0, family, outpoints, bytes(32), (bytes(66),) * len(outpoints))
            votes.append(vote)
            commits.append(commit.signed(KEYS[rank]))
        for frame in (commit_frame(votes, entry.request), share_frame(commits, entry.request)):
            assert rule(ask(honest, frame.kind, frame.body)) == entry.refusal
