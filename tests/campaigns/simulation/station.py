"""An operator's machine: its enclaves, the store of their records, and what its host does for them.

Each enclave is a real `Enclave`, bytes in, bytes out. What a frame changed is written to the store
before the answer leaves, and the next enclave goes on from there. The host checks a request with
the real `Prechecks`, shows new headers, and delays promises, as the real host does.
"""

from __future__ import annotations

from collections.abc import Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from random import Random
from typing import TYPE_CHECKING, Any

from scenarios.quorum import give_share

from grail.errors import GrailError, Refused
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply, read_promise
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.rounds.certificates import Proposal
from grail.types import BlockHash, OutPoint
from grail_enclave.enclave import Enclave
from grail_enclave.state.records import Records
from grail_host.chain.prechecks import Prechecks
from grail_host.serving.round_backoff import RoundBackoff
from grail_host.serving.service import PRECHECKED, REQUESTS
from simulation import schedule as kinds
from simulation.crew import crew, per_crew
from simulation.ground import Ground
from simulation.market import market
from simulation.mempools import HostNode, Mempool
from simulation.monitor import Monitor
from simulation.quiet import seconds
from simulation.remembered import checks
from simulation.traffic import Traffic

if TYPE_CHECKING:
    from simulation.carrier import Life
    from simulation.elders import Sight
    from simulation.liar import Forger


REPLACED = 6.0
"""Seconds after which a host ends an enclave that another one has replaced, by the lease."""


@lru_cache(maxsize=512)
def job_of(body: bytes) -> SigningJob:
    """What a collector knows of a request. Raises as `SigningJob.read`."""
    return SigningJob.read(market().world.network, body)


def read(body: bytes) -> Proposal:
    """The proposal of a request. Raises `DecodeError`, `InvalidInput` or `SpellIncorrect`."""
    return job_of(body).proposal


def _at_once(work: Coroutine[Any, Any, None]) -> None:
    """Run a coroutine that waits for nothing."""
    with suppress(StopIteration):
        while work.send(None) is None:
            pass
        raise AssertionError("a check waits for the event loop")


def request_of(frame: Frame) -> bytes | None:
    """The signing request in a frame, if it carries one. Raises `DecodeError`."""
    reader = REQUESTS.get(frame.kind)
    return None if reader is None else reader(frame.body)


@per_crew
def _template() -> Enclave:
    return market().world.enclave()


@per_crew
def _record() -> object:
    return market().world.deploy_record().fields()


class Store:
    """An operator's records, as its host keeps them.

    It takes writes from the enclave that opened it last, and from no other.
    """

    def __init__(self, writes: Iterable[Mapping[bytes, bytes | None]] = ()) -> None:
        self.writes = list(writes)
        self._opened = 0

    def copy(self, writes: int | None = None) -> Store:
        """A copy as it is now, or as it was after so many writes."""
        return Store(self.writes[:writes])

    def open(self) -> tuple[int, Records]:
        """What is stored, for another enclave, and by which number it writes."""
        self._opened += 1
        values: dict[bytes, bytes] = {}
        for write in self.writes:
            for name, value in write.items():
                if value is None:
                    values.pop(name, None)
                else:
                    values[name] = value
        return self._opened, Records(values)

    def write(self, by: int, changes: Mapping[bytes, bytes | None]) -> bool:
        """Keep these changes, unless another enclave has opened the store since."""
        if by == self._opened and changes:
            self.writes.append(changes)
        return by == self._opened


@dataclass
class Instance:
    """One process of an operator's enclave; `passed` are the rules that it ran, by request.

    Where the schedule has a `life` of the roster, `sight` is what it can know of the others.
    """

    operator: int
    number: int
    store: Store
    life: Life | None = None
    up: bool = True
    passed: dict[bytes, set[str]] = field(default_factory=dict)
    tip: BlockHash | None = None
    opening: int = field(init=False)
    records: Records = field(init=False, repr=False)
    sight: Sight = field(init=False)
    enclave: Enclave = field(init=False)
    state: bytes = field(init=False, default=b"")

    def __post_init__(self) -> None:
        self.opening, self.records = self.store.open()
        self.enclave = begun(self)
        if self.life is not None:
            self.life.begin(self)
        self.state = self.enclave.state_hash()

    @property
    def name(self) -> str:
        """For people."""
        return f"operator {self.operator}, enclave {self.number}"

    @property
    def height(self) -> int:
        """The height of the enclave's chain."""
        return self.enclave._headers.tip.height

    def trace(self, digest: bytes, rule: str, verdict: str, _nanoseconds: int) -> None:
        """The enclave's own log of checks."""
        if verdict == "passed":
            self.passed.setdefault(digest, set()).add(rule)


def begun(instance: Instance) -> Enclave:
    """A new process with the operator's key, which knows the market's chain and its roster.

    What all enclaves learn in the same way is copied from one that learned it by frames.
    """
    made, life = _template(), instance.life
    if life is not None:
        enclave = life.fitted(instance)
    else:
        enclave = Enclave(
            market().world.configuration,
            crew().keys[instance.operator],
            trace=instance.trace,
            records=instance.records,
        )
    give_share(enclave, crew().public, crew().quorum)
    enclave._headers._nodes.update(made._headers._nodes)
    enclave._headers._best[:] = made._headers._best
    enclave._members._accepted = made._members._accepted
    enclave._members._steps = made._members._steps
    enclave.reply(Frame(frames.RECORD, _record()).raw).unwrap()
    return enclave


@dataclass
class Station:
    """One operator's host, its store and its enclaves; the newest one comes last.

    An equivocating one runs an `other` enclave beside it, which the rounds never hear of. Until
    `eclipsed_until` its enclave meets none but the `chosen` peers; until `held_until` the host keeps
    back what comes on links; until `cut_until` it reaches those that are `cut_with` it alone; until
    `lags_until` its enclave gets no header.
    """

    operator: int
    ground: Ground
    monitor: Monitor
    traffic: Traffic
    chance: Random
    sick: str = ""
    life: Life | None = None
    forger: Forger | None = None
    store: Store = field(default_factory=Store)
    holds: RoundBackoff = field(init=False)
    mempool: Mempool = field(init=False)
    prechecks: Prechecks = field(init=False)
    other: Instance | None = None
    chosen: frozenset[int] = frozenset()
    eclipsed_until: float = 0.0
    held_until: float = 0.0
    instances: list[Instance] = field(default_factory=list)
    lags_until: float = 0.0
    cut_until: float = 0.0
    cut_with: frozenset[int] = frozenset()
    dying: tuple[int, float] | None = None
    """How the enclave dies at its next change, and how many seconds later another one starts."""
    began: float = 0.0
    """When the newest enclave started."""
    due: list[float] = field(default_factory=list)
    """When other enclaves start."""

    def __post_init__(self) -> None:
        self.holds = RoundBackoff(self.chance)
        self.mempool = self.ground.mempools.hosts[self.operator]
        self.prechecks = Prechecks(HostNode(self.mempool))
        self.start()
        if self.sick == kinds.EQUIVOCATING:
            self.other = Instance(self.operator, 0, Store(), life=self.life)

    # Enclaves come and go.

    def start(self) -> Instance:
        """Another enclave, which goes on from what is stored."""
        if self.sick == kinds.CLONED:
            self.store = self.store.copy()
        elif self.sick == kinds.ROLLED_BACK:
            self.store = self.store.copy(self.chance.randint(0, len(self.store.writes)))
        instance = self.process()
        self.instances.append(instance)
        self.began = seconds()
        return instance

    def process(self) -> Instance:
        """Another process of its enclave, on the store as it is."""
        return Instance(self.operator, len(self.instances), self.store, life=self.life)

    def inputs(self, body: bytes) -> Sequence[OutPoint]:
        """What a request spends. Raises `GrailError`."""
        return read(body).inputs

    def kill(self, which: int, later: float) -> None:
        """Kill the enclave, now or at its next change; another one starts so much later."""
        if which == kinds.AT_ONCE or self.sick == kinds.CLONED:
            self._die(later)
        else:
            self.dying = which, later

    def _die(self, later: float) -> None:
        self.dying = None
        self.due.append(seconds() + later)
        for instance in self.instances:
            instance.up = instance.up and self.sick == kinds.CLONED

    def start_if_due(self) -> None:
        """Start the enclave that follows a killed one, if its time has come."""
        if any(when <= seconds() for when in self.due):
            self.due = [when for when in self.due if when > seconds()]
            self.start()

    @property
    def running(self) -> list[Instance]:
        """The enclaves that are up; those that are due start first."""
        self.start_if_due()
        if self.sick not in kinds.FORGETFUL and seconds() > self.began + REPLACED:
            for older in self.instances[:-1]:
                older.up = False
        return [instance for instance in self.instances if instance.up]

    @property
    def newest(self) -> Instance:
        """The enclave that was started last."""
        return self.instances[-1]

    def facing(self, peer: int) -> Instance | None:
        """The enclave that an operator's is linked with; a liar shows each half another."""
        shown = self.other if self.other is not None and peer // 2 % 2 else self.newest
        return shown if shown.up else None

    def meets(self, peer: Station, now: float) -> bool:
        """Whether messages of links come through from a peer."""
        eclipsed = self.eclipsed_until > now and peer.operator not in self.chosen
        cut = self.cut_until > now, peer.cut_until > now
        together = all(cut) and peer.operator in self.cut_with and self.operator in peer.cut_with
        return not eclipsed and (together or not any(cut))

    # Frames.

    async def hand_on(self, frame: Frame) -> bytes | None:
        """The reply to a frame that came in; a promise waits until the round before has ended."""
        spent: Sequence[OutPoint] = ()
        if frame.kind == frames.PROMISE:
            opened, body = read_promise(frame.body)
            with suppress(GrailError):
                spent = self.inputs(body)
            await self.holds.wait(spent, opened.round)
        raw = self.answer(frame)
        if spent and raw is not None and Reply.parse(raw).refusal is None:
            self.holds.record_promise(spent, opened.round)
        return raw

    def tell(self, frame: Frame) -> None:
        """Take a frame whose sender waits for no reply."""
        with suppress(Refused):
            self.answer(frame)

    def answer(self, frame: Frame) -> bytes | None:
        """The reply of an enclave that is up; None when there is none. Raises the host's `Refused`."""
        if self.sick == kinds.DEAD:
            return None
        if self.sick == kinds.LYING:
            assert self.forger is not None
            return self.forger.answer(self.operator, frame)
        if self.sick != kinds.CARELESS and frame.kind in PRECHECKED:
            self._check(frame)
        self.traffic.passes(frame)
        up = self.running
        return self.ask(self.chance.choice(up), frame) if up else None

    def _check(self, frame: Frame) -> None:
        try:
            body = REQUESTS[frame.kind](frame.body)
        except GrailError:
            return  # the enclave refuses it
        try:
            _at_once(self.prechecks.check(body))
        except Refused as exc:
            self.monitor.counts[f"host refused {exc.rule}"] += 1
            raise

    def ask(self, instance: Instance, frame: Frame) -> bytes | None:
        """Hand a frame to an enclave, after new headers; the monitor looks on."""
        self.look(instance)
        return self._asked(instance, frame)

    def _asked(self, instance: Instance, frame: Frame) -> bytes | None:
        """The reply, once all changes are stored; None when the enclave is gone before."""
        if not instance.up:
            return None
        before = instance.state or instance.enclave.state_hash()
        checked = checks[0]
        raw = instance.enclave.answer(frame.raw)
        self.monitor.worked(instance, frame, checks[0] - checked)
        instance.state = instance.enclave.state_hash()
        if not self._stored(instance):
            return None
        self.monitor.replied(self, instance, frame, raw, unchanged=instance.state == before)
        if self.forger is not None:
            self.forger.hear(frame, raw)
        return raw

    def _stored(self, instance: Instance) -> bool:
        """Write what changed. False when the enclave died on the way, or another has the store."""
        changes = instance.records.take_changes()
        if not changes:
            return True
        which, later = self.dying or (None, 0.0)
        if which == kinds.UNSTORED:
            self.monitor.counts["died before it was stored"] += 1
            self._die(later)
            return False
        if not instance.store.write(instance.opening, changes):
            self.monitor.counts["another has the store"] += 1
            instance.up = False
            return False
        if which == kinds.UNANSWERED:
            self.monitor.counts["died before it answered"] += 1
            self._die(later)
            return False
        return True

    # What a host shows of the chain.

    def look(self, instance: Instance) -> None:
        """Show an enclave the headers that are new to it, unless the host lags."""
        tip = self.ground.chain.blocks[-1].header.hash
        if tip == instance.tip or self.lags_until > seconds():
            return
        instance.tip = tip
        if raws := [block.header.serialize() for block in self.ground.above]:
            self._asked(instance, Frame(frames.HEADERS, raws))
