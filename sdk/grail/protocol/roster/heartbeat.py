"""Heartbeats: signed messages that show that the enclave of an operator (a member) is alive.

A member signs:

    H("grail/roster/heartbeat/1", NET || [configuration, key, instance, count, start, roster,
                                          best, echoes, leaving])

A host can deliver messages to its enclave days late, so the time of arrival proves nothing.
Therefore each heartbeat contains an echo of the newest heartbeat of every other member. An echo is
the first 16 bytes of that heartbeat's signature. Nobody can guess these bytes before the heartbeat
exists, because signatures are randomised. So a member that echoes a heartbeat was alive after that
heartbeat was made (threat R8).

Each process of an enclave generates a random id, `start`, and counts its heartbeats. If two
different heartbeats have the same start and the same count, their sender told members different
things. This is called equivocation, and the two heartbeats prove it (threats R5 and R6).
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Annotated, ClassVar, Final, Self

from grail.codec import encode
from grail.crypto import schnorr
from grail.crypto.schnorr import KeyPair, tagged_hash
from grail.errors import InvalidInput, SignatureInvalid
from grail.protocol.rounds.messages import BestHeader, Digest, Signature
from grail.types import XOnlyKey
from grail.wire import U32, Max, Serializable, Size

ECHO: Final = 16
"""Length of an echo in bytes."""
MAX_ECHOES: Final = 999 * ECHO
START: Final = 16
"""Length in bytes of the random `start`, which identifies a process."""


@dataclass(frozen=True, slots=True)
class SigningDomain:
    """The network and the configuration for which a heartbeat is signed."""

    network: bytes
    configuration: bytes

    def __post_init__(self) -> None:
        if len(self.network) != 32 or len(self.configuration) != 32:
            raise InvalidInput("ground: network id and configuration digest must have 32 bytes")


@dataclass(frozen=True, slots=True)
class Heartbeat(Serializable):
    """A member's heartbeat. The newest heartbeat of a member replaces the earlier ones.

    - `instance`: how many times the member's enclave has started. After a restore from a backup,
      it is one more than in the member's last heartbeat.
    - `count`: how many heartbeats the enclave has sent since its last start.
    - `roster`: the digest of the newest list of members (roster) that the sender knows.
    - `best`: the tip of the heaviest chain that the sender knows.
    - `echoes`: the echoes in the order of the roster. An echo is all zeros if the sender has no
      heartbeat of that member.
    - `leaving`: the sender's operator wants to leave the roster. The enclave continues to sign
      until the next roster takes over.
    """

    TAG: ClassVar[str] = "grail/roster/heartbeat/1"

    key: XOnlyKey
    instance: U32
    count: U32
    start: Annotated[bytes, Size(START)]
    roster: Digest
    best: BestHeader
    echoes: Annotated[bytes, Max(MAX_ECHOES)]
    leaving: bool = False
    signature: Signature = field(default=b"", repr=False, compare=False)

    @property
    def age(self) -> tuple[int, int]:
        """The position among the member's heartbeats. A newer heartbeat has a higher value."""
        return self.instance, self.count

    def echo(self, rank: int) -> bytes:
        """Return the echo for the member with this index in the roster, or zeros."""
        return self.echoes[rank * ECHO : (rank + 1) * ECHO]

    def digest(self, ground: SigningDomain) -> bytes:
        """Return the digest that is signed. It also covers the network and the configuration."""
        covered = encode([ground.configuration, *self.fields()[:-1]])
        return tagged_hash(self.TAG, ground.network + covered)

    def signed(self, keys: KeyPair, ground: SigningDomain) -> Self:
        """Return the heartbeat with a signature. Raises `InvalidInput` for another member's key."""
        if keys.public != self.key:
            raise InvalidInput(f"{self.TAG}: the heartbeat is of {self.key}, not of {keys.public}")
        return replace(self, signature=keys.sign(self.digest(ground)))

    def verify(self, ground: SigningDomain) -> None:
        """Raise `SignatureInvalid` unless the member signed the heartbeat for this `ground`."""
        schnorr.verify(self.key, self.digest(ground), self.signature)


@dataclass(frozen=True, slots=True)
class Equivocation(Serializable):
    """Proof that a member lies: two different heartbeats with the same start and count."""

    first: Heartbeat
    second: Heartbeat

    @property
    def culprit(self) -> XOnlyKey:
        """The key of the member that signed both heartbeats."""
        return self.first.key

    def check(self, ground: SigningDomain) -> None:
        """Raise `SignatureInvalid` unless the heartbeats prove that the member lies."""
        one, two = self.first, self.second
        if (one.key, one.start, one.count) != (two.key, two.start, two.count):
            raise SignatureInvalid(
                "equivocation: the heartbeats differ in their member, start or count"
            )
        if one == two:
            raise SignatureInvalid("equivocation: the two heartbeats are equal")
        one.verify(ground)
        two.verify(ground)
