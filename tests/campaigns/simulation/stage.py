"""Plays one schedule to its end: the storm, calm, one block, fresh requests for what was contested.

Virtual time makes hours of it take a fraction of a second. Whatever breaks an invariant comes out
as `Unsafe`; whoever waits for ever is a broken I11.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Any

import anyio
from fakes.simulator import simulated

from grail.protocol.requests.frames import read_sign
from grail.protocol.requests.key_frames import KeyTerms
from grail.protocol.rounds.messages import Family, Scope
from grail.types import Txid
from simulation import schedule as kinds
from simulation.book import LETTERS, book
from simulation.carrier import PERIOD, Carrier, Life, lived
from simulation.client import BLOCKED, DEAD, REFUSED, SIGNED, TAKEN, VANISHED, Client
from simulation.crew import crew, playing
from simulation.ground import Ground
from simulation.liar import Forger
from simulation.market import market
from simulation.monitor import Monitor
from simulation.network import Network
from simulation.quiet import seconds
from simulation.remembered import remembered
from simulation.schedule import STORM, Event, Schedule
from simulation.station import Station, job_of
from simulation.town import configuration
from simulation.traffic import Traffic
from simulation.unsafe import Unsafe

PATIENCE = 30.0
"""Virtual seconds after which hosts look for what their enclaves locked and nobody finished."""

LIMIT = 7_200.0
"""Virtual seconds within which everybody must have an answer: with as many sick as there may be,
all others have to be reached in one round, through losses and after waits that grow."""

GIVEN_UP = 60.0
"""Virtual seconds after which users give up where a quorum may never be well."""


@dataclass
class Outcome:
    """How a schedule ended: virtual seconds, users, and what was counted."""

    seconds: float
    clients: tuple[Client, ...]
    counts: Counter[str]


@dataclass
class Play:
    """One schedule on its stage."""

    schedule: Schedule
    ground: Ground = field(init=False)
    traffic: Traffic = field(init=False)
    monitor: Monitor = field(init=False)
    stations: list[Station] = field(init=False)
    clients: list[Client] = field(default_factory=list)
    forger: Forger | None = field(init=False, default=None)
    life: Life | None = field(init=False, default=None)
    late: list[BaseException] = field(default_factory=list)

    def __post_init__(self) -> None:
        seed, sick = self.schedule.seed, self.schedule.sick
        spoilt = {n for n, kind in sick.items() if kind in (kinds.LYING, kinds.CORRUPT)}
        self.ground = Ground(self.schedule)
        self.monitor = Monitor(self.ground, liars=frozenset(spoilt))
        self.traffic = Traffic(self._mine, self.monitor.counts)
        self.monitor.counts.update(sick.values())
        if self.schedule.roster:
            self.life = Life(self.schedule, self.monitor)
            self.monitor.counts["rosters"] += 1
        chosen = market().world.configuration if self.life is None else configuration()
        self.scope = Scope(
            market().world.network.id,
            market().world.deploy.outpoint(0),
            chosen.digest,
            crew().public,
            crew().quorum,
            market().world.epoch0.internal_key,
        )
        liars = [operator for operator, kind in sick.items() if kind == kinds.LYING]
        if liars or self.schedule.forged:
            self.forger = Forger(f"{seed}/liars", self.scope, self.ground, liars)
        self.stations = [
            Station(
                n,
                self.ground,
                self.monitor,
                self.traffic,
                Random(f"{seed}/station {n}"),
                sick.get(n, ""),
                self.life,
                self.forger,
            )
            for n in range(crew().size)
        ]

    async def run(self) -> float:
        """The whole schedule; virtual seconds come back."""
        asyncio.get_running_loop().set_exception_handler(self._late)
        async with anyio.create_task_group() as hosts:
            for carrier in self._carriers():
                hosts.start_soon(carrier.run)
            await self._acts()
            hosts.cancel_scope.cancel()
        for fault in self.late:
            raise fault
        self._check_keys()
        self.monitor.counts.update(self.ground.mempools.counts)
        return seconds()

    def _check_keys(self) -> None:
        """Every enclave that is up still has its share of the group key."""
        terms = KeyTerms(crew().public, crew().quorum)
        for station in self.stations:
            for instance in station.running:
                if not instance.enclave._keys.shares(terms):
                    raise Unsafe(f"F17: {instance.name} has lost its share of the key")

    def _late(self, _loop: object, context: dict[str, Any]) -> None:
        """Something went wrong in a timer, which has nobody to tell."""
        self.late.append(context.get("exception") or Unsafe(f"I12: {context['message']}"))

    async def _acts(self) -> None:
        first = [self._client(n, ask) for n, ask in enumerate(self.schedule.asks)]
        acts = [self._weather, self._forged]
        async with anyio.create_task_group() as hosts:
            hosts.start_soon(self._hosts)
            if self.schedule.served:
                await self._all([*(c.run for c in first), *acts, self._in_step], "storm")
            else:
                with anyio.move_on_after(GIVEN_UP):
                    await self._all([*(c.run for c in first), *acts], "storm")
            hosts.cancel_scope.cancel()
        if self.schedule.served:
            await self._calm()
        self._mine(Event(0, kinds.BLOCK))
        if self.life is not None and self.schedule.served:
            self.monitor.counts["clocks off"] += sum(map(self.life.is_off, self.stations))

    async def _calm(self) -> None:
        """Attacks have stopped. Hosts finish what is left, a block comes, and new users ask."""
        self.traffic.calm()
        await self._all([partial(self._left, txid) for txid in self._unfinished()], "calm")
        self.ground.mempools.calm()
        self._mine(Event(0, kinds.BLOCK, empty=bool(self.schedule.seed % 2)))
        for number, name in enumerate(list(self._fresh())):
            coins, known = book()[name].guarded, self.ground.mempools.miners.spenders
            if len(coins) > 1 and not known.keys().isdisjoint(coins):
                # No wallet builds on a coin that its own node shows as spent. If too few hosts know
                # that spend, the request would lock its other coins until the next block.
                self.monitor.counts["spent in a mempool"] += 1
                continue
            client = self._client(100 + number, kinds.Ask(name))
            await self._all([client.run], "calm")
            self._not_locked(client)
        for client in self.clients:
            self._judge(client)

    def _carriers(self) -> Iterator[Carrier]:
        """Who carries the links, for each instance that has some."""
        for station in self.stations if self.life is not None else ():
            assert self.life is not None
            yield Carrier(self.life, self.stations, station.operator, other=False)
            if station.other is not None:
                yield Carrier(self.life, self.stations, station.operator, other=True)

    async def _in_step(self) -> None:
        """All know the same liars a while after the last fault."""
        clock = asyncio.get_running_loop().time
        healed = max(self.schedule.healed, 2 * PERIOD)  # by then everybody has said something
        if self.life is not None:
            await anyio.sleep(max(0.0, healed - clock()))
        while self.life is not None:
            for station in self.stations:  # no user's frame may come that would start it
                station.start_if_due()
            rounds = (clock() - healed) / PERIOD
            if self.life.calm(self.stations, rounds):
                self.monitor.counts[f"in step after {rounds:.0f} rounds"] += 1
                break
            await anyio.sleep(PERIOD)

    async def _hosts(self) -> None:
        """Hosts finish what their enclaves locked and nobody published."""
        looked_after: set[Txid] = set()
        async with anyio.create_task_group() as group:
            while True:
                await anyio.sleep(PATIENCE)
                for txid in set(self._unfinished()) - looked_after:
                    looked_after.add(txid)
                    group.start_soon(self._left, txid)

    async def _forged(self) -> None:
        """Somebody sends frames of any kind and content to everybody, at any moment."""
        chance = Random(f"{self.schedule.seed}/forged")
        honest = [station for station in self.stations if station.sick != kinds.LYING]
        for _ in range(self.schedule.forged):
            assert self.forger is not None
            await anyio.sleep(chance.expovariate(self.schedule.forged / STORM))
            for step in self.forger.attack():
                for station in chance.sample(honest, len(honest)):
                    station.tell(step(crew().public[station.operator]))
                await anyio.sleep(chance.expovariate(1 / self.schedule.delay))

    def _client(self, number: int, ask: kinds.Ask) -> Client:
        client = self._user(f"user {number}", ask)
        self.clients.append(client)
        return client

    def _user(self, name: str, ask: kinds.Ask) -> Client:
        return Client(
            book()[ask.entry],
            self.scope,
            Network(self.stations, self.schedule, name),
            self.ground,
            self.monitor,
            Random(f"{self.schedule.seed}/{name}"),
            ask,
        )

    async def _all(self, runs: list[Callable[[], Awaitable[None]]], when: str) -> None:
        """Run these together, within the limit."""
        try:
            with anyio.fail_after(LIMIT):
                async with anyio.create_task_group() as group:
                    for run in runs:
                        group.start_soon(run)
        except TimeoutError as exc:
            waiting = [c.entry.name for c in self.clients if c.outcome == "running"]
            raise Unsafe(f"I11: {', '.join(waiting)} still wait in the {when}") from exc

    def _unfinished(self) -> list[Txid]:
        """What somebody was ready to sign and nobody has finished; of a family the one that pays most."""
        best: dict[Family, Txid] = {}
        for txid in self.monitor.decisions:
            entry, other = self.monitor.entries[txid], best.get(self.monitor.entries[txid].family)
            if other is None or entry.built.fee > self.monitor.entries[other].built.fee:
                best[entry.family] = txid
        entries = self.monitor.entries
        taken = {i.outpoint for txid in self.monitor.finished for i in entries[txid].tx.inputs}
        return [
            txid
            for txid in best.values()
            # Of two that a reorganisation left signed, one complete is the other's end.
            if taken.isdisjoint(i.outpoint for i in entries[txid].tx.inputs)
        ]

    async def _left(self, txid: Txid) -> None:
        """Finish what was decided and left, as the hosts of those that locked it do (S17)."""
        votes, body = read_sign(self.monitor.decisions[txid].body)
        finisher = self._user(f"finisher {txid}", kinds.Ask(self.monitor.entries[txid].name))
        await finisher.finish(job_of(body), votes)

    # What goes wrong, and the chain.

    async def _weather(self) -> None:
        acts: dict[str, Callable[[Event], None]] = {
            kinds.RESTART: self._restart,
            kinds.REPLICA: self._replica,
            kinds.PARTITION: self._partition,
            kinds.BLOCK: self._mine,
            kinds.CONFLICT: self._conflict,
            kinds.REORG: self._reorg,
            kinds.INTERRUPT: self.traffic.interrupt,
            kinds.LOSS: lambda e: self.ground.mempools.lose(e.operators, miners=e.empty),
            kinds.RELEASE: lambda _: self.ground.mempools.release(),
            kinds.LAG: lambda e: lag(self.stations, e),
            kinds.REPLAY: lambda e: self.traffic.replay(e, self.stations),
            kinds.ECLIPSE: self._eclipse,
            kinds.HOLD: self._hold,
            kinds.STRANGER: self._stranger,
        }
        for event in self.schedule.events:
            await anyio.sleep(max(0.0, event.at - seconds()))
            self.monitor.counts[event.kind] += 1
            acts[event.kind](event)
        await anyio.sleep(max(0.0, self.schedule.healed - seconds()))

    def _restart(self, event: Event) -> None:
        self.stations[event.operator].kill(event.which, event.seconds)

    def _replica(self, event: Event) -> None:
        self.stations[event.operator].start()

    def _partition(self, event: Event) -> None:
        until = seconds() + event.seconds
        for operator in event.operators:
            station = self.stations[operator]
            station.cut_until = max(station.cut_until, until)
            station.cut_with = frozenset(event.operators)

    def _eclipse(self, event: Event) -> None:
        station = self.stations[event.operator]
        station.chosen = frozenset(event.operators)
        station.eclipsed_until = seconds() + event.seconds

    def _hold(self, event: Event) -> None:
        until = seconds() + event.seconds
        self.stations[event.operator].held_until = until

    def _stranger(self, event: Event) -> None:
        assert self.life is not None
        self.life.stranger(self.stations[event.operator], event.which)

    def _mine(self, event: Event) -> None:
        self.ground.mine(empty=event.empty)
        self._block()

    def _conflict(self, event: Event) -> None:
        entry = book()[event.entry]
        conflict = entry.conflict(event.which)
        if all(txin.outpoint in self.ground.unspent for txin in conflict.inputs):
            self.monitor.counts["dead spends"] += 1
        self.ground.mine(conflict)
        self._block()

    def _reorg(self, event: Event) -> None:
        self.ground.reorganise(event.depth, empty=event.empty)
        self._block()

    def _block(self) -> None:
        """A new tip: everybody's host looks at it, unless it is cut off."""
        self.monitor.block()
        now = seconds()
        for station in self.stations:
            if station.cut_until > now or station.sick in (kinds.DEAD, kinds.LYING):
                continue
            for instance in station.running:
                station.look(instance)

    # After the storm.

    def _fresh(self) -> Iterator[str]:
        """For each contested outpoint an entry that nobody asked for, not even at a higher fee."""
        asked = {name.rstrip("+") for client in self.clients for name in client.asked}
        hurt = {event.entry.rstrip("+") for event in self.schedule.events}  # a raise has its coins
        used: set[str] = set()
        for letter in self.schedule.letters:
            free = [
                name
                for name, letters in LETTERS.items()
                if letter in letters and name not in asked | hurt | used and "+" not in name
            ]
            if free:
                used.add(free[0])
                yield min(free, key=lambda name: (len(LETTERS[name]), name))

    def _not_locked(self, client: Client) -> None:
        """A fresh request is signed, unless a block or a mempool has a spend of its coins."""
        ground, entry = self.ground, client.entry
        if client.outcome == SIGNED:
            self.monitor.counts["free after one block"] += 1
        elif any(outpoint not in ground.unspent for outpoint in entry.guarded):
            self.monitor.counts["spent in a block"] += 1
        elif any(map(ground.mempools.spends, entry.guarded)):
            self.monitor.counts["spent in a mempool"] += 1
        else:
            raise Unsafe(
                f"I11: {entry.name}: {client.outcome} after a block, and nothing spends it"
            )

    def _judge(self, client: Client) -> None:
        """Every answer is true."""
        name = client.entry.name
        if not client.entry.honest:
            # A liar may tell it, too, what has its outpoint.
            if client.outcome not in {REFUSED, VANISHED, TAKEN, DEAD, BLOCKED}:
                raise Unsafe(f"I5: hostile {name} ended {client.outcome}")
            return
        finished = {self.monitor.entries[txid].name for txid in self.monitor.finished}
        if client.outcome == SIGNED and client.asked[-1] not in finished:
            raise Unsafe(f"I11: {name}: signed, and not finished")
        asked = book()[client.asked[-1]]
        known = [*self.ground.ever.values(), *self.ground.mempools.sent.values()]
        if client.outcome == TAKEN:
            known += [self.monitor.entries[txid].tx for txid in self.monitor.decisions]
        spent = {txin.outpoint for tx in known for txin in tx.inputs}
        alone = asked.parent is None and spent.isdisjoint(i.outpoint for i in asked.tx.inputs)
        if client.outcome in {DEAD, TAKEN, BLOCKED} and alone:
            raise Unsafe(f"I11: {name}: {client.outcome}, and nothing else ever spent its inputs")


def lag(stations: Sequence[Station], event: Event) -> None:
    """Keep new headers from the enclaves of some operators."""
    for station in (stations[operator] for operator in event.operators):
        station.lags_until = max(station.lags_until, event.at + event.seconds)


@contextmanager
def plainly() -> Iterator[None]:
    """What a task group wraps comes out as the first thing that went wrong."""
    try:
        yield
    except BaseExceptionGroup as exc:
        raise _first(exc) from exc


def _first(exc: BaseException) -> BaseException:
    found: list[BaseException] = []
    queue = [exc]
    while queue:
        each = queue.pop(0)
        if isinstance(each, BaseExceptionGroup):
            queue += each.exceptions
        else:
            found.append(each)
    return next((each for each in found if isinstance(each, AssertionError)), found[0])


def play(schedule: Schedule) -> Outcome:
    """Play a schedule. Raises `Unsafe` when an invariant breaks."""
    with playing(schedule.operators), remembered(), plainly():
        stage = Play(schedule)
        with lived(stage.life):
            seconds = simulated(stage.run)
    return Outcome(seconds, tuple(stage.clients), stage.monitor.counts)
