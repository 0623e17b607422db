"""What one operator's enclave has said in public, while a network is founded or its roster changes.

Each operator reads the statements of the others, and feeds only its own enclave
(`grail_host.founding`). A statement holds no secret: each part of the key generation is encrypted
for its receiver. Enclaves verify every message in it, so a false statement can only stop a step.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Annotated, Final, Self

from grail.codec import decode, encode
from grail.protocol.requests.frames import Keys
from grail.protocol.roster.state import Seat
from grail.protocol.rounds.messages import MAX_OPERATORS
from grail.wire import U32, Max, Serializable

MAX_STATEMENT: Final = 32_768
"""Maximum number of bytes. This is enough for the most operators."""

Points = Annotated[bytes, Max(4_096)]
"""A first message or a group key. Both have at most one point for each operator."""

Part = Annotated[bytes, Max(256)]
MaybeSignature = Annotated[bytes, Max(64)]
MaybeDigest = Annotated[bytes, Max(32)]


@dataclass(frozen=True, slots=True)
class Statement(Serializable):
    """One operator's public messages. A field is empty until the enclave has said it.

    The founding, in the order of its steps:

    - `keys`, `attempt`: the founders' sorted keys, and the number of the key generation. The next
      five fields count only for these two.
    - `first`, `first_signature`: the enclave's first message.
    - `parts`: its encrypted part for each founder, in the order of the keys.
    - `group`: the group key that it computed, with all public shares.
    - `signature`: its signature of the first roster.
    - `founded`: it has accepted the first roster, with the signatures of all founders.

    A change of the roster:

    - `agreed`: the digest of the next roster's text, once the operator has agreed to it.
    - `next_signature`: a newcomer's signature of that roster.
    - `settled`: the last epoch for which a member has got its share of the key, and the keystore's
      entries of the roster before.

    `unlinked` has the keys of founders or newcomers to which the enclave still lacks a link.
    `restarted` says that the enclave has restarted with a stored key that has no seat yet. Only
    enclaves that met this key before the restart still link with it.
    """

    seat: Seat
    keys: Keys = field(default=(), repr=False)
    attempt: U32 = 0
    first: Points = field(default=b"", repr=False)
    first_signature: MaybeSignature = field(default=b"", repr=False)
    parts: Annotated[tuple[Part, ...], Max(MAX_OPERATORS)] = field(default=(), repr=False)
    group: Points = field(default=b"", repr=False)
    signature: MaybeSignature = field(default=b"", repr=False)
    founded: bool = False
    agreed: MaybeDigest = b""
    next_signature: MaybeSignature = field(default=b"", repr=False)
    settled: U32 = 0
    unlinked: Keys = field(default=(), repr=False)
    restarted: bool = False

    def serialize(self) -> bytes:
        """Encode the statement as canonical CBOR."""
        return encode(self.fields())

    @classmethod
    def parse(cls, raw: bytes) -> Self:
        """Decode a statement. Raises `DecodeError` or `InvalidInput`."""
        return cls.from_fields(decode(raw, max_bytes=MAX_STATEMENT, max_items=320, max_depth=3))
