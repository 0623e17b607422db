"""The judge: sees every frame and reply, every signature, every block, and owns no rule of ours.

    I1   a quorum of members had a part in each guarded spend in a block, each after all its checks
    I2   zkBTC and the vault's sats are equal at every tip, but for listed burns (supply.py)
    I3   no two rivals between two blocks, nor while the first is in the hosts' mempools (rivals.py)
    I4   no nonce of a signature serves two messages
    I5   the slow model takes what was signed, with the same facts (second_opinion.py)
    I6   no proof that was accepted fits another transaction (second_opinion.py)
    I7   one roster, kept in step, and no vote without a fresh view of it (elders.py)
    F13  nobody is called a liar who is none
    I11  everybody gets an answer in time; once attacks stop, every guarded coin can be spent after
         one block, or a mempool has a spend of it (stage.py asks)
    I12  every frame is answered: no exception, no fault of ours; a refusal changes nothing; work is
         bounded by what a frame brings
    F17  whatever frames come, nobody who is well loses its share of the key (stage.py asks)

A failure is an `Unsafe` that begins with the invariant's name.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from reference_models import kernel

from grail.bitcoin.tx import Tx, verify_inputs
from grail.errors import DecodeError, Incorrect
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.key_frames import package_of
from grail.protocol.rounds.messages import Commit, Family
from grail.quorum.report import name
from grail.types import Txid, TxOut
from grail_enclave.rules.signing_rules import RULES, VOTING_STEP, Stage
from grail_host.serving.service import REQUESTS
from simulation import second_opinion, supply
from simulation.book import Entry, book
from simulation.crew import crew
from simulation.ground import Ground
from simulation.remembered import remembering
from simulation.rivals import Rivals, check_mempool
from simulation.schedule import CARELESS, LYING
from simulation.unsafe import Unsafe

if TYPE_CHECKING:
    from simulation.station import Instance, Station

ALL_CHECKS = frozenset(r.name for r in RULES if r.step < VOTING_STEP and Stage.SIGN in r.stages)
"""What an enclave has checked by itself before it signs."""


@remembering
def _verify_spend(raw: bytes, prevouts: tuple[TxOut, ...]) -> None:
    """The crate's verdict lets the campaigns also run without libbitcoinkernel."""
    verify_inputs(Tx.parse(raw), prevouts)
    if kernel.IS_INSTALLED:
        kernel.verify_spend(raw, prevouts)


def check_work(who: str, frame: Frame, checks: int) -> None:
    """Raise `Unsafe` when a frame costs more than one check for each hundred bytes of it."""
    most = 4 + len(frame.raw) // 100
    if checks > most:
        raise Unsafe(f"I12: {who}: {frame.kind} took {checks} checks, expected {most} at most")


@dataclass
class Monitor:
    """What was seen so far; each method looks at one more thing and raises `Unsafe`."""

    ground: Ground
    liars: frozenset[int] = frozenset()
    """Operators whose word counts for nothing, be it that their host spoils it."""
    entries: dict[Txid, Entry] = field(default_factory=dict)
    nonces: dict[bytes, bytes] = field(default_factory=dict, repr=False)
    passed: dict[Txid, dict[int, set[str]]] = field(default_factory=dict)
    decisions: dict[Txid, Frame] = field(default_factory=dict, repr=False)
    finished: dict[Txid, Tx] = field(default_factory=dict)
    burned: set[Txid] = field(default_factory=set)
    counts: Counter[str] = field(default_factory=Counter)
    rivals: Rivals = field(init=False)

    def __post_init__(self) -> None:
        lying = sum(kind == LYING for kind in self.ground.schedule.sick.values())
        self.rivals = Rivals(crew(), lying, self.counts)
        if not self.entries:
            self.entries = {entry.tx.txid: entry for entry in book().values()}

    # What enclaves say.

    def replied(
        self, station: Station, instance: Instance, frame: Frame, raw: bytes, *, unchanged: bool
    ) -> None:
        """A frame went into an instance, and these bytes came back."""
        self.counts[frame.kind] += 1
        try:
            reply = Reply.parse(raw)
        except DecodeError as exc:
            raise Unsafe(f"I12: {instance.name}: a reply that cannot be read: {exc}") from exc
        if reply.refusal is not None:
            self._refused(instance, frame, reply, unchanged=unchanged)
            return
        if frame.kind in REQUESTS:
            self._served(station, instance, frame, reply)

    def worked(self, instance: Instance, frame: Frame, checks: int) -> None:
        """A frame cost so many checks of signatures and proofs: no more than it can carry."""
        check_work(instance.name, frame, checks)

    def _refused(self, instance: Instance, frame: Frame, reply: Reply, *, unchanged: bool) -> None:
        assert reply.refusal is not None
        rule = reply.refusal.rule
        self.counts[f"refused {rule}"] += 1
        if rule == "InternalError":
            said = reply.refusal.message
            raise Unsafe(f"I12: {instance.name}: a fault in {frame.kind}: {said}")
        if not unchanged:
            raise Unsafe(f"I12: {instance.name}: refused {frame.kind} by {rule}, and changed")

    def _served(self, station: Station, instance: Instance, frame: Frame, reply: Reply) -> None:
        from simulation.station import job_of, request_of

        body = request_of(frame)
        assert body is not None
        job = job_of(body)
        entry = self.entries.get(job.tx.txid)
        if entry is None or not entry.honest:
            name = "a stranger" if entry is None else entry.name
            raise Unsafe(f"I5: {instance.name}: answered {frame.kind} for {name}")
        self.rivals.answered(station.operator, instance.height, frame, reply, job.proposal)
        if frame.kind == frames.COMMIT:  # from here on its host sees to it that it is finished
            self.decisions.setdefault(job.tx.txid, frame)
            if station.sick != CARELESS:
                check_mempool(instance.name, job.proposal, station.mempool.spenders, self._family)
            return
        if frame.kind != frames.SHARE:
            said = reply.body[0] if frame.kind == frames.PROMISE else reply.body
            self.nonce(station.operator, said[-64:], said[:-64])
            if frame.kind == frames.VOTE and instance.life is not None:
                instance.life.voted(instance)
            return
        second_opinion.check_models_agree(entry)
        second_opinion.check_bound(entry.name)
        self.share(station.operator, frame, job.tx.txid)
        seen = instance.passed.get(hashlib.sha256(body).digest(), set())
        known = self.passed.setdefault(job.tx.txid, {})
        known[station.operator] = known.get(station.operator, set()) | seen

    def _family(self, tx: Tx) -> Family:
        return self.entries[tx.txid].family

    def share(self, operator: int, frame: Frame, txid: Txid) -> None:
        """An operator gave its share with nonces that it had committed to: I4."""
        package = package_of([Commit.parse(raw) for raw in frame.body[0]])
        own = hashlib.sha256(b"".join(package[operator + 1])).digest()
        others = b"".join(part for seat in sorted(package) for part in package[seat])
        self.nonce(operator, own, bytes(txid) + others)

    def nonce(self, operator: int, signature: bytes, message: bytes) -> None:
        """A signature was seen: I4."""
        name = signature[:32] + bytes([operator])
        covered = hashlib.sha256(message).digest()
        if self.nonces.setdefault(name, covered) != covered:
            raise Unsafe(f"I4: operator {operator}: one nonce for two messages")

    def blamed(self, lying: Collection[str]) -> None:
        """A coordinator takes these operators for liars."""
        framed = set(lying) - {name(operator) for operator in self.liars}
        if framed:
            raise Unsafe(f"F13: {', '.join(sorted(framed))} called a liar")

    def served(self, family: Family) -> bool:
        """Whether one of the family is complete: a raise takes the lower one's place."""
        return any(self.entries[txid].family == family for txid in self.finished)

    def outbid(self, entry: Entry) -> bool:
        """Whether one of the same family that pays more is complete."""
        others = [self.entries[txid] for txid in self.finished]
        same = [e for e in others if e.family == entry.family and e.name != entry.name]
        return any(other.built.fee > entry.built.fee for other in same)

    # What gets onto the chain.

    def complete(self, tx: Tx) -> None:
        """Somebody has put a finished transaction together."""
        self.spend(tx)
        self.finished[tx.txid] = tx

    def spend(self, tx: Tx) -> None:
        """A transaction may go into a block: I1."""
        entry = self.entries.get(tx.txid)
        guarded = {o: e for e in self.entries.values() for o in e.guarded}
        taken = [index for index, txin in enumerate(tx.inputs) if txin.outpoint in guarded]
        if entry is None:
            if taken:
                raise Unsafe(f"I1: {tx.txid} spends guarded outputs and is no entry")
            return
        try:
            _verify_spend(tx.serialize(), tuple(entry.built.spent_outputs))
        except (Incorrect, kernel.SpendInvalid) as exc:
            raise Unsafe(f"I1: {entry.name}: {exc}") from exc
        if taken:
            self._members(entry)

    def _members(self, entry: Entry) -> None:
        """One signature does not tell whose it is: the shares that were given do."""
        log = self.passed.get(entry.tx.txid, {})
        signed = len(log.keys() | self.liars)
        if signed < crew().quorum:
            raise Unsafe(f"I1: {entry.name}: {signed} members signed, expected {crew().quorum}")
        for rank, seen in sorted(log.items()):
            missing = ALL_CHECKS - seen
            if missing:
                raise Unsafe(f"I1: {entry.name}: operator {rank} never checked {sorted(missing)}")

    def block(self) -> None:
        """The best chain has a new tip: I1 for its transactions, I2 for its sums."""
        scan = supply.base().copy()
        for block in self.ground.above:
            for tx in block.txs[1:]:
                self.spend(tx)
            scan.block(block, self._correct)
        scan.check()
        self.burned.update(scan.burns)
        strangers = [txid for txid in scan.burns if txid in self.entries]
        if strangers:
            raise Unsafe(f"I2: {strangers} burned units that they had no right to")

    def _correct(self, tx: Tx) -> bool:
        entry = self.entries.get(tx.txid)
        return entry is not None and not isinstance(second_opinion.slow_verdict(entry.name), str)
