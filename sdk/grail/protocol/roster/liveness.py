"""Stores the members' newest heartbeats, and when each member was last known to be alive.

Members are the operators in the present list (the roster). A heartbeat is a signed message. It
echoes (repeats a part of) the newest heartbeat of every other member. If a member echoes a
heartbeat of this enclave, the member was alive after that heartbeat was made. This enclave knows
from its own monotonic clock when it made that heartbeat. So a host that delays, repeats or reorders
messages cannot make a member look alive for longer than it was (threats R8 and R16). An enclave
signs only while a quorum of members is alive.

If two heartbeats prove that a member lies, the proof is stored and sent to all other members.
"""

from __future__ import annotations

import secrets
from collections import OrderedDict
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final

from grail.crypto.schnorr import KeyPair
from grail.protocol.roster.heartbeat import ECHO, START, Equivocation, Heartbeat, SigningDomain
from grail.protocol.rounds.messages import BestHeader
from grail.types import XOnlyKey

FRESH_SECONDS: Final = 60.0
"""By default, a member counts as alive if it has echoed a heartbeat that is at most this old."""
REMEMBERED: Final = 256
"""Number of this enclave's newest heartbeats whose echoes are recognised. With one heartbeat every
two seconds, they cover eight minutes."""
AGE: Final = 12
"""Number of bytes that identify a heartbeat: its `instance`, its `count`, and the first four bytes
of its signature."""
MAX_INSTANCE: Final = 2**32 - 1


@dataclass
class LivenessTracker:
    """The heartbeats of the newest roster's members.

    - `own`: this enclave's key.
    - `clock`: a monotonic clock in seconds.
    - `members`: the members' keys in the order of the roster. A member's index is its rank.
    - `roster`: the digest of the document that lists the members.
    - `leaving`: whether this enclave's heartbeats say that its operator wants to leave.
    """

    ground: SigningDomain
    own: XOnlyKey
    clock: Callable[[], float]
    members: Sequence[XOnlyKey] = ()
    roster: bytes = bytes(32)
    _start: bytes = field(default_factory=lambda: secrets.token_bytes(START))
    _newest: dict[XOnlyKey, Heartbeat] = field(default_factory=dict)
    _sent: OrderedDict[bytes, float] = field(default_factory=OrderedDict)
    _alive: dict[XOnlyKey, float] = field(default_factory=dict)
    _seated: dict[XOnlyKey, float] = field(default_factory=dict)
    _proofs: dict[XOnlyKey, Equivocation] = field(default_factory=dict)
    _count: int = 0
    leaving: bool = False
    _instance: int = 0

    def beat(self, keys: KeyPair, instance: int, best: BestHeader) -> Heartbeat:
        """Make, sign and store this enclave's next heartbeat. `instance` counts its starts."""
        self._count += 1
        self._instance = instance = max(instance, self._instance)
        echoes = b"".join(map(self._get_echo, self.members))
        heartbeat = Heartbeat(
            keys.public, instance, self._count, self._start, self.roster, best, echoes, self.leaving
        ).signed(keys, self.ground)
        self._newest[self.own] = heartbeat
        self._sent[self._to_echo(heartbeat)] = self.clock()
        while len(self._sent) > REMEMBERED:
            self._sent.popitem(last=False)
        return heartbeat

    def take(self, heartbeat: Heartbeat) -> bool:
        """Store another member's heartbeat. Returns whether it is newer, or proves a lie.

        Heartbeats of keys outside the roster are ignored: they may belong to an earlier roster, or
        to one that this enclave does not know yet. Raises `SignatureInvalid` unless the member
        signed the heartbeat.
        """
        key, known = heartbeat.key, self._newest.get(heartbeat.key)
        if key not in self.members or key in self._proofs:
            return False
        if key == self.own:
            self._raise_instance_above(heartbeat)
            return False
        if known is not None and (known.age > heartbeat.age or known == heartbeat):
            return False
        heartbeat.verify(self.ground)
        if known is not None and known.age == heartbeat.age:
            if known.start == heartbeat.start:
                self._record_equivocation(Equivocation(known, heartbeat))
            return key in self._proofs
        self._newest[key] = heartbeat
        # Echoes are ordered by rank, so this enclave can read them only if both enclaves know the
        # same roster.
        if heartbeat.roster == self.roster:
            sent_at = self._sent.get(heartbeat.echo(self._rank))
            if sent_at is not None:
                self._alive[key] = max(sent_at, self._alive.get(key, sent_at))
        return True

    def _raise_instance_above(self, earlier: Heartbeat) -> None:
        """Number the next heartbeats above one that another process has made with this key.

        A store that was restored from a backup has too low a number of starts. The members would
        ignore this enclave's heartbeats as old, and send it the newest that they know.
        """
        if earlier.start != self._start and earlier.age >= (self._instance, self._count):
            earlier.verify(self.ground)
            self._instance = min(earlier.instance + 1, MAX_INSTANCE)

    def follow(self, roster: bytes, members: Sequence[XOnlyKey]) -> None:
        """Set the newest roster, and delete the data of keys that are not in it."""
        self.roster, self.members = roster, tuple(members)
        for table in (self._newest, self._alive, self._seated, self._proofs):
            for key in [key for key in table if key not in self.members]:
                del table[key]
        now = self.clock()
        for key in self.members:
            self._seated.setdefault(key, now)

    # Equivocation

    @property
    def guilty(self) -> frozenset[XOnlyKey]:
        """The members whose equivocation is proven."""
        return frozenset(self._proofs)

    @property
    def proofs(self) -> tuple[Equivocation, ...]:
        """The proofs of equivocation, ordered by the members' keys."""
        return tuple(proof for _, proof in sorted(self._proofs.items()))

    def convict(self, proof: Equivocation) -> bool:
        """Store a proof from another enclave. Raises `SignatureInvalid` for an invalid proof."""
        if proof.culprit not in self.members or proof.culprit in self._proofs:
            return False
        proof.check(self.ground)
        self._record_equivocation(proof)
        return True

    def _record_equivocation(self, proof: Equivocation) -> None:
        self._proofs[proof.culprit] = proof
        self._newest.pop(proof.culprit, None)

    def age(self, key: XOnlyKey) -> float | None:
        """Return the seconds since a member was last known to be alive, or None."""
        if key == self.own:
            return 0.0
        alive = self._alive.get(key)
        return None if alive is None else self.clock() - alive

    def silence(self, key: XOnlyKey) -> float:
        """Return the seconds since a member was last known to be alive.

        If the member was never known to be alive, the time counts from when it joined. Only this
        enclave's clock is used, so false dates and late messages change nothing (threat R16).
        """
        age = self.age(key)
        return self.clock() - self._seated.get(key, self.clock()) if age is None else age

    def newest(self, key: XOnlyKey) -> Heartbeat | None:
        """Return a member's newest heartbeat, or None."""
        return self._newest.get(key)

    def alive(self, seconds: float = FRESH_SECONDS) -> frozenset[XOnlyKey]:
        """Return the members that were alive within the last `seconds`, including this enclave.

        Members that are proven to lie are left out.
        """
        ages = {key: self.age(key) for key in self.members if key not in self._proofs}
        return frozenset(key for key, age in ages.items() if age is not None and age <= seconds)

    # For passing heartbeats on to other enclaves

    def ages(self) -> bytes:
        """Return the bytes that identify each member's newest heartbeat, by rank."""
        return b"".join(map(self._encode_age, self.members))

    def newer(self, ages: bytes, most: int) -> tuple[Heartbeat, ...]:
        """Return the heartbeats that another enclave lacks, in at most `most` bytes.

        `ages` is the other enclave's result of `ages()`. If the other enclave has a heartbeat with
        the same instance and count but another signature, the heartbeat stored here is returned
        too. Together, the two may prove that the member lies.

        This enclave's own heartbeat comes first, because it is possible that no other member has it
        yet. The others are sorted by length, so that members with long heartbeats do not use up the
        space (threat R10). Heartbeats of equal length are ordered by rank, starting after this
        enclave's rank, so that no member is always the last.
        """
        heartbeats: list[Heartbeat] = []
        count = len(self.members)
        for step in range(count):
            rank = (self._rank + step) % count
            known = self._newest.get(self.members[rank])
            theirs = ages[AGE * rank : AGE * (rank + 1)].ljust(AGE, b"\x00")
            own = self._encode_age(self.members[rank])
            if known is not None and own[:8] >= theirs[:8] and own != theirs:
                heartbeats.append(known)
        heartbeats.sort(key=lambda each: (each.key != self.own, len(each.echoes)))
        return _take_within_size(heartbeats, lambda each: len(each.echoes) + 300, most)

    def lacking(self, guilty: Collection[XOnlyKey], most: int) -> tuple[Equivocation, ...]:
        """Return the proofs that another enclave lacks, in at most `most` bytes.

        `guilty` are the members against which that enclave already has a proof.
        """
        proofs = [proof for proof in self.proofs if proof.culprit not in guilty]
        return _take_within_size(
            proofs, lambda e: len(e.first.echoes) + len(e.second.echoes) + 600, most
        )

    @property
    def _rank(self) -> int:
        """This enclave's rank. If it is not a member, this is a rank that no member has."""
        return self.members.index(self.own) if self.own in self.members else len(self.members)

    def _encode_age(self, key: XOnlyKey) -> bytes:
        known = self._newest.get(key)
        if known is None:
            return bytes(AGE)
        return b"".join(part.to_bytes(4, "big") for part in known.age) + known.signature[:4]

    @staticmethod
    def _to_echo(heartbeat: Heartbeat) -> bytes:
        # Two processes with the same key could make heartbeats with equal fields, and an echo of
        # one must not count for the other. Their signatures differ, because signing is randomised.
        return heartbeat.signature[:ECHO]

    def _get_echo(self, key: XOnlyKey) -> bytes:
        known = self._newest.get(key)
        return bytes(ECHO) if known is None or key == self.own else self._to_echo(known)


def _take_within_size[Item](
    items: Iterable[Item], size: Callable[[Item], int], budget: int
) -> tuple[Item, ...]:
    selected: list[Item] = []
    for item in items:
        if size(item) <= budget:
            budget -= size(item)
            selected.append(item)
    return tuple(selected)
