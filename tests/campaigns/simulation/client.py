"""Users: each asks for one entry of the book through a real coordinator, until he has an answer.

He does what `grail.quorum.client.collect` does, with chance of his own.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from random import Random

import anyio

from grail.bitcoin.tx import Tx
from grail.errors import NodeError, QuorumNotReached, Refused
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.rounds.messages import Scope, Vote
from grail.quorum.asking import Operators, QuorumLimits
from grail.quorum.coordinator import Coordinator
from simulation.book import Entry, book
from simulation.ground import Ground
from simulation.monitor import Monitor
from simulation.network import Network
from simulation.schedule import Ask
from simulation.station import job_of
from simulation.unsafe import Unsafe

LIMITS = QuorumLimits(answer=5, opener=3, straggler=1, tries=3, base=0.2, cap=10)

SIGNED, TAKEN, OUTBID, DEAD, VANISHED, REFUSED, RUNNING = (
    "signed",
    "taken",
    "outbid",
    "dead",
    "vanished",
    "refused",
    "running",
)
BLOCKED = "blocked"
"""Some hosts refused the request because of their mempools, and the others were no quorum."""
LAPSED = "lapsed"
"""A host gave up another's transaction, because its lock had lapsed."""


async def withheld(_tx: Tx) -> None:
    """Publish nothing, as if the node had refused the transaction."""
    raise NodeError("sendrawtransaction: refused", code=-26)


def ended(refusal: Refused, *, helping: bool) -> str:
    """The outcome that a coordinator's refusal stands for. Empty for one that must not be."""
    ends = {"OutpointTaken": TAKEN, "InputSpent": DEAD, "LockLapsed": LAPSED if helping else ""}
    return ends.get(refusal.rule, "")


@dataclass
class Client:
    """One user and his request; `outcome` is what became of it."""

    entry: Entry
    scope: Scope
    network: Network
    ground: Ground
    monitor: Monitor
    chance: Random
    ask: Ask
    outcome: str = RUNNING
    attempts: int = 0
    asked: list[str] = field(default_factory=list)

    async def run(self) -> None:
        """The whole life of this user."""
        await anyio.sleep(self.ask.start)
        with anyio.move_on_after(self.ask.vanishes) as life:
            await self._try(job_of(self.entry.request))
            if self.outcome == TAKEN and self.ask.again:
                await self._rebuilt()
        if life.cancelled_caught:
            self.outcome = VANISHED

    async def _try(self, job: SigningJob) -> None:
        self.outcome = RUNNING
        self.asked.append(self.monitor.entries[job.tx.txid].name)
        while self.outcome == RUNNING:
            self.attempts += 1
            await self._attempt(job)

    async def finish(self, job: SigningJob, votes: Sequence[Vote]) -> None:
        """Complete what was decided, as a host does, until that is done or cannot be."""
        while self.outcome == RUNNING:
            if self.monitor.served(job.proposal.family):
                return
            await self._attempt(job, votes)
            await anyio.sleep(10 * self.chance.random())

    async def _attempt(self, job: SigningJob, votes: Sequence[Vote] = ()) -> None:
        operators = Operators(self.scope, self.network, LIMITS, chance=self.chance)
        self.network.refused.clear()
        publish = withheld if self.ask.selfish else self.publish
        try:
            done = await Coordinator(operators, job_of, publish, helping=bool(votes)).complete(
                job, votes
            )
            with suppress(NodeError):
                await self.publish(job.finalised(done.signatures))
            self.outcome = SIGNED
        except QuorumNotReached as exc:
            self._told(exc.rule, job)
            if self.outcome == RUNNING:
                await anyio.sleep(self.chance.random())
        except Refused as exc:
            self.outcome = ended(exc, helping=bool(votes))
            if not self.outcome:
                raise Unsafe(f"I11: {self.entry.name}: refused by {exc.rule}: {exc}") from exc
        finally:
            self.monitor.blamed(operators.report.lying)

    async def publish(self, tx: Tx) -> None:
        """Send a finished transaction, his own or another's, to a node. Raises `NodeError`."""
        self.monitor.complete(tx)
        self.ground.mempools.publish(tx)

    def _told(self, rule: str, job: SigningJob) -> None:
        """Most of those that answered say so: some rules are no use to ask again about."""
        if rule == "InputSpent":
            self.outcome = DEAD
        elif self.monitor.outbid(self.entry):
            self.outcome = OUTBID
        elif not self.entry.honest and rule == self.entry.refusal:
            self.outcome = REFUSED
        elif job.proposal.body in self.network.refused:
            self.outcome = BLOCKED

    async def _rebuilt(self) -> None:
        """Ask for the entry that is built on the winner's outputs, where the book has one."""
        for txid, parent in list(self.monitor.finished.items()):
            winner = self.monitor.entries[txid]
            child = book().get(f"{winner.name}'")
            if child is not None and winner.guarded == self.entry.guarded:
                await self._try(job_of(child.requested(parent)))
                return
