"""An app with nested types in its parameters, state, maps and events, for tests of the UI."""

# ruff: noqa: ARG002 -- every action takes `tx`

from dataclasses import dataclass
from enum import Enum, Flag
from typing import Annotated, NamedTuple

import grail
from grail import U64, Length, Map, Owner, action


class Phase(Enum):
    DRAFT = 0
    OPEN = 1


class Skill(Flag):
    DRAW = 1
    WRITE = 2
    CODE = 4


@dataclass(frozen=True)
class Terms:
    pay: U64 = 0
    urgent: bool = False


@dataclass(frozen=True)
class Job:
    title: str = ""
    terms: Terms = Terms()
    phase: Phase = Phase.DRAFT
    skills: Skill = Skill.DRAW
    bonus: U64 | None = None


class Share(NamedTuple):
    to: Owner
    points: U64


class Slot(NamedTuple):
    day: U64
    hour: U64


class Board(grail.PooledApp):
    job: Job = Job()
    fallback: Terms | None = None
    total: U64 = 0
    stars: Map[Owner, Map[U64, U64]] = Map(capacity=7)
    notes: Map[Slot, str] = Map(capacity=7)
    bids: Map[str, Terms] = Map(capacity=7)

    class Poll(grail.Guarded):
        votes: U64

    @action
    def post(self, tx, job: Job, fallback: Terms | None = None):
        """Advertise a job."""
        self.job = job
        self.fallback = fallback
        tx.emit("Posted", terms=job.terms)

    @action
    def split(self, tx, shares: Annotated[list[Share], Length(1, 3)]):
        self.total = sum(share.points for share in shares)

    @action
    def rate(self, tx, job: U64, stars: U64):
        self.stars[tx.sender][job] = stars
        tx.emit("Rated", stars=stars)

    @action
    def book(self, tx, slot: Slot, note: str):
        self.notes[slot] = note

    @action
    def bid(self, tx, word: str, pay: U64):
        self.bids[word] = Terms(pay, False)

    @action
    def propose(self, tx):
        tx.open(self.Poll(votes=0))

    @action
    def vote(self, tx, poll: Poll):
        poll.votes += 1

    def echo(
        self,
        share: Share = Share(grail.NOBODY, 7),  # noqa: B008 -- it is immutable
        phase: Phase | None = Phase.OPEN,
        agreed: bool | None = None,
        skills: Skill = Skill.DRAW | Skill.CODE,
    ):
        return share.points, phase == Phase.OPEN, agreed is None, skills
