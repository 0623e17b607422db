"""Schedules in which the key goes from roster to roster while two rivals are asked for.

Real enclaves, four operators of whom three sign, drawn from a seed: questions that end half way,
changes of roster, handovers of the key that break off after any message or miss members. Enclaves
are killed and go on from their records; those of one operator from records of any age. Whatever the
order, both rivals are signed only if a block or a new roster came between them, and in the end the key still signs.
No node takes a transaction, so only the enclaves' locks stop a rival.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, partial
from random import Random
from unittest.mock import patch

from scenarios.enclave_world import sign, vote
from scenarios.rosters_world import Rosters
from simulation.client import withheld

from grail.bitcoin.tx import verify_inputs
from grail.draft.assembled import Assembled
from grail.errors import QuorumNotReached, Refused, Unavailable
from grail.quorum.client import collect
from grail.types import Txid

STEPS = 10
"""What happens in one schedule, before all that still live finish it."""

CHANGES = 2
"""Changes of roster in one schedule: each takes most of its time."""


@cache
def base() -> tuple[Rosters, tuple[Assembled, Assembled]]:
    """A deposit that two rivals want to serve; made once in a process."""
    world = Rosters()
    deposit, coin = world.paid()
    return world, (world.peg_in(deposit, coin), world.peg_in(deposit, coin, rate=3))


@dataclass
class Schedule:
    """One of them, while it is played."""

    seed: int
    signed: dict[tuple[int, int], Txid] = field(default_factory=dict)
    """What was signed, by epoch and height."""
    told: Counter[str] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        first, self.rivals = base()
        self.world = first.later()
        self.chance = Random(self.seed)
        self.pending = False
        self.old = [(key, life._records.copy()) for key, life in self.world.lives.items()][:1]

    def play(self) -> Counter[str]:
        """What happened how often. Raises `AssertionError` when a promise is broken."""
        steps = (self.ask, self.leave_half_done, self.change, self.hand_over, self.restart)
        for _ in range(STEPS):
            self.chance.choice(steps)()
        if self.pending:
            self.world.pass_on()
            self.told["handed over"] += 1
        for rival in self.rivals:
            self._collect(rival)
        assert self._now in self.signed, f"seed {self.seed}: I11: nothing is signed in the end"
        self.world.chain.mine()
        last = self.signed[max(self.signed)]
        self._collect(next(rival for rival in self.rivals if rival.tx.txid != last))
        assert self._now in self.signed, f"seed {self.seed}: I11: a lock outlasts a block"
        return self.told

    @property
    def _now(self) -> tuple[int, int]:
        return len(self.world.spells), self.world.chain.height

    def ask(self) -> None:
        """A user asks for one of the rivals, and gets it or hears why not."""
        self._collect(self.chance.choice(self.rivals))

    def leave_half_done(self) -> None:
        """Some vote for one of them and note a decision, and its user is gone."""
        rival = self.chance.choice(self.rivals)
        enclaves, request = self.world.of(), self.world.request(rival)
        votes = [vote(enclave, request) for enclave in enclaves]
        votes = [reply for reply in votes if reply.refusal is None][: self.world.quorum]
        if len(votes) == self.world.quorum:
            for enclave in self.chance.sample(enclaves, self.chance.randrange(4)):
                sign(enclave, request, votes)
            self.told["half done"] += 1

    def change(self) -> None:
        """The chain names another roster, once the one before has the key."""
        if not self.pending and len(self.world.spells) < CHANGES:
            with suppress(
                AssertionError, Refused
            ):  # its votes may be refused: then it is not named
                self.world.named(self.world.replaced(len(self.world.spells) + 1))
                self.pending = True
                self.told["named"] += 1

    def hand_over(self) -> None:
        """The key goes on, without a member of each roster, or until the carrier dies."""
        if not self.pending:
            return
        newest = self.world.roster(len(self.world.members) - 1)
        dead = self.chance.sample(newest.keys, self.chance.randrange(2))
        try:
            self.world.pass_on(dead, ends_after=self.chance.choice((None, None, 10, 18, 30)))
        except Unavailable:
            self.told["broke off"] += 1
        else:
            self.pending = False
            self.told["handed over"] += 1

    def restart(self) -> None:
        """An enclave is killed, and another one goes on from its records."""
        world = self.world
        key = self.chance.choice(list(world.lives))
        records = world.lives[key]._records.copy()
        if key == self.old[0][0]:  # the one whose host may lie
            self.old.append((key, records))
            records = self.chance.choice(self.old)[1].copy()
        world.restarted(key, records)
        self.told["restarted"] += 1

    def _collect(self, rival: Assembled) -> None:
        try:
            with patch("scenarios.rosters_world.collect", partial(collect, publish=withheld)):
                done = self.world.collected(rival)
        except (Refused, QuorumNotReached) as exc:
            self.told[exc.rule] += 1
            return
        verify_inputs(done.tx, rival.spent_outputs)
        first = self.signed.setdefault(self._now, done.tx.txid)
        assert first == done.tx.txid, f"seed {self.seed}: I3: two rivals between two blocks"
        self.told["signed"] += 1


def campaign(first: int, count: int) -> Counter[str]:
    """Play the schedules of these seeds."""
    return sum((Schedule(seed).play() for seed in range(first, first + count)), Counter())
