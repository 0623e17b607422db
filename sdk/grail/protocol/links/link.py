"""A link between two enclaves: a handshake, then messages. It does no I/O: hosts carry the bytes.

    initiator                              responder
    e                               ->
                                    <-     e, ee, s, es
    s, se                           ->
    sealed identity                 ->
                                    <-     sealed identity
    sealed 0x00 || message          <->    sealed 0x00 || message
    sealed 0x01                     <->    sealed 0x01, and nothing after it

Sealed means encrypted and authenticated. An identity is an attestation document with a signature
(identity.py). The first three messages are the Noise protocol's XX handshake, in Noise's notation.
They have empty payloads and this prologue:

    H("grail/link/1", NET || configuration digest)

H is a tagged hash, and NET is the network's id. So the handshake fails between different versions,
networks or configurations (threat R11).

Each identity needs a new attestation document, which takes time in the security module. So the
responder makes its own identity only after it has verified the identity of the initiator (threat
A18).

An identity must arrive within a minute after the link began. The nonce in its attestation document
depends on keys that were generated for this link. So the document is not older than the link, and
an untrusted host cannot delay it for longer than a minute (threats A4 and A11).
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from typing import Final

from grail.crypto.schnorr import tagged_hash
from grail.errors import AttestationInvalid, Incorrect, InvalidInput, LinkInvalid, TooLarge
from grail.native import Ends, NoiseSession
from grail.protocol.attestation.clock import Reading
from grail.protocol.attestation.verifier import NONCE_SECONDS, Policy
from grail.protocol.links.identity import MAX_IDENTITY, Own, Peer, identified
from grail.types import XOnlyKey

MAX_MESSAGE: Final = 65_535 - 16 - 1
"""Maximum number of bytes in a message. Noise allows 65,535. Its authentication tag takes 16, and
the kind of message takes 1."""
LINK_SECONDS: Final = 3_600.0
"""The default of `Attesting.reattest_seconds`: how long an attestation is valid."""

DATA: Final = b"\x00"
END: Final = b"\x01"


class Stage(Enum):
    """The stages of a link."""

    HANDSHAKE = "handshake"
    IDENTITY = "identity"
    OPEN = "open"
    ENDED = "ended"


@dataclass(frozen=True, slots=True)
class Terms:
    """The conditions for a link. They are checked for each message, so changes apply at once.

    - `policy`: returns the accepted root certificate and the accepted images.
    - `admit`: raises an error for a key that is not in the roster (threat R18).
    - `clock`: a monotonic clock.
    - `seconds`: how long an attestation is valid. After that, the link ends. A new link has a new
      attestation and new keys.
    - `date`: raises an error if the timestamp of a peer's attestation document is not plausible
      (threat A11). By default, the time is not checked.
    """

    policy: Callable[[], Policy]
    admit: Callable[[Peer], None]
    clock: Callable[[], float] = time.monotonic
    seconds: float = LINK_SECONDS
    date: Callable[[XOnlyKey, Reading], None] = lambda _key, _reading: None


class Link:
    """One end of a link. Every error ends the link for good."""

    def __init__(self, own: Own, terms: Terms, *, initiator: bool) -> None:
        self._own = own
        self._terms = terms
        self._initiator = initiator
        prologue = tagged_hash("grail/link/1", own.network + own.configuration)
        self._noise = NoiseSession(initiator=initiator, prologue=prologue)
        self._read = 0
        self._ends: Ends | None = None
        self._peer: Peer | None = None
        self._since = 0.0
        self._begun = terms.clock()
        self.stage = Stage.HANDSHAKE

    @property
    def is_open(self) -> bool:
        """Whether the link can carry messages."""
        return self.stage is Stage.OPEN

    @property
    def age(self) -> float:
        """Seconds since the other end was attested."""
        return self._terms.clock() - self._since

    @property
    def peer(self) -> Peer:
        """The identity of the other end. Raises `LinkInvalid` before it is verified."""
        if self._peer is None:
            raise LinkInvalid("NotOpen", "the other end has not sent its identity yet")
        return self._peer

    def start(self) -> bytes:
        """Begin the handshake; returns the first message. Only the initiator may call this."""
        if not self._initiator or self.stage is not Stage.HANDSHAKE or self._read:
            raise InvalidInput("link: only its initiator may start it, and only once")
        return self._noise.write(b"")

    def shake(self, message: bytes) -> tuple[bytes, ...]:
        """Process a message of the handshake; returns the messages to send back, in order.

        Raises `LinkInvalid`, `AttestationInvalid`, `Unavailable` if this enclave's security module
        does not answer, and the errors of `Terms.admit`. An error ends the link.
        """
        if self.stage not in {Stage.HANDSHAKE, Stage.IDENTITY}:
            raise LinkInvalid(
                "NotShaking", f"the handshake is over: the link is {self.stage.value}"
            )
        try:
            if self.stage is Stage.IDENTITY:
                return self._verify_peer_identity(message)
            return self._advance_handshake(message)
        except BaseException:
            self.stage = Stage.ENDED
            raise

    def _advance_handshake(self, message: bytes) -> tuple[bytes, ...]:
        if self._decrypt(message):
            raise LinkInvalid("HandshakePayload", "a message of the handshake has a payload")
        self._read += 1
        if not self._initiator:
            if self._read == 1:
                return (self._noise.write(b""),)
            self._ends, self.stage = self._noise.ends(), Stage.IDENTITY
            return ()
        third = self._noise.write(b"")
        self._ends, self.stage = self._noise.ends(), Stage.IDENTITY
        return third, self._encrypt_identity(self._ends)

    def _verify_peer_identity(self, message: bytes) -> tuple[bytes, ...]:
        assert self._ends is not None
        if len(message) > MAX_IDENTITY + 16:
            raise LinkInvalid(
                "IdentityForm",
                f"the identity has {len(message)} bytes",
                expected=f"at most {MAX_IDENTITY + 16}",
            )
        raw, now = self._decrypt(message), self._terms.clock()
        if now - self._begun > NONCE_SECONDS:
            raise AttestationInvalid(
                "NonceStale",
                "the other end took too long to send its identity",
                got=f"{now - self._begun:.0f} s",
                expected=f"at most {NONCE_SECONDS:.0f} s",
                hint="begin a new link",
            )
        peer = identified(
            raw, self._own, self._ends, self._terms.policy(), initiator=not self._initiator
        )
        self._terms.admit(peer)
        self._terms.date(peer.key, Reading(peer.attested.timestamp / 1_000, self._begun, now))
        answer = () if self._initiator else (self._encrypt_identity(self._ends),)
        self._peer, self._since, self.stage = peer, self._terms.clock(), Stage.OPEN
        return answer

    def _encrypt_identity(self, ends: Ends) -> bytes:
        return self._noise.write(self._own.identity(ends, initiator=self._initiator))

    def send(self, message: bytes) -> bytes:
        """Encrypt a message.

        Raises `TooLarge` for more than `MAX_MESSAGE` bytes, which does not end the link. Also
        raises the errors of `check`, which do end the link.
        """
        if len(message) > MAX_MESSAGE:
            raise TooLarge(
                f"link: got a message of {len(message)} bytes, expected at most {MAX_MESSAGE}"
            )
        self.check()
        return self._noise.write(DATA + message)

    def receive(self, sealed: bytes) -> bytes | None:
        """Decrypt a message. Returns None if the other end has ended the link.

        Raises `LinkInvalid`, and the same errors as `check`. An error ends the link.
        """
        self.check()
        try:
            plaintext = self._decrypt(sealed)
        except LinkInvalid:
            self.stage = Stage.ENDED
            raise
        if plaintext[:1] == DATA:
            return plaintext[1:]
        self.stage = Stage.ENDED
        if plaintext == END:
            return None
        raise LinkInvalid("MessageForm", "the bytes are neither a message nor the end of the link")

    def end(self) -> bytes:
        """End the link; returns the bytes that tell the other end. Raises `LinkInvalid`.

        If a link stops without these bytes, the other end knows that the link was cut (threat P14).
        """
        if self.stage is not Stage.OPEN:
            raise LinkInvalid("NotOpen", f"the link is not open: its stage is {self.stage.value}")
        self.stage = Stage.ENDED
        return self._noise.write(END)

    def check(self) -> None:
        """Raise an error if this enclave may no longer communicate with the other end.

        The error ends the link. It is `LinkInvalid`, `AttestationInvalid` if the image is no longer
        accepted, or an error of `Terms.admit`.
        """
        if self.stage is not Stage.OPEN:
            raise LinkInvalid("NotOpen", f"the link is not open: its stage is {self.stage.value}")
        try:
            self._recheck_peer(self.peer)
        except BaseException:
            self.stage = Stage.ENDED
            raise

    def _recheck_peer(self, peer: Peer) -> None:
        age = self.age
        if age > self._terms.seconds:
            raise LinkInvalid(
                "AttestationLapsed",
                f"{peer.key} was attested too long ago",
                got=f"{age:.0f} s",
                expected=f"at most {self._terms.seconds:.0f} s",
                hint="begin a new link",
            )
        self._terms.policy().check(peer.attested.pcrs)
        self._terms.admit(peer)

    def _decrypt(self, message: bytes) -> bytes:
        try:
            return self._noise.read(message)
        except Incorrect as exc:
            raise LinkInvalid(
                "MessageForged",
                "the bytes are not the next message of the other end",
                hint="begin a new link: messages were changed, cut, repeated or reordered on the "
                "way",
            ) from exc
