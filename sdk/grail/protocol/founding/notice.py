"""A notice: what a host publishes of its enclave, signed by the card key and by the enclave.

The card key's signature shows a founder whose enclave this is. The enclave's signature shows
anybody who has the chain's roster which card and charter belong to a seat. So hosts can pass on
each other's notices, and nobody has to trust the host that does so.

    digest = H("grail/notice", canonical CBOR [charter's digest, card, serial, statement,
                                               endorsements])
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import Final, Self

from grail.codec import decode, encode
from grail.crypto import schnorr
from grail.errors import FoundingInvalid, SignatureInvalid
from grail.protocol.founding.card import Card
from grail.protocol.founding.endorsements import Endorsements
from grail.protocol.founding.statement import Statement
from grail.protocol.requests.roster import NoticeContent, notice_digest, vouch_digest
from grail.protocol.rounds.messages import Digest, Signature
from grail.types import XOnlyKey
from grail.wire import U64, Serializable

MAX_NOTICE: Final = 32_768
"""Maximum number of bytes of a notice. A founder among 16 has about 6,000."""


def content_of(
    charter: bytes, card: Card, serial: int, statement: Statement, endorsements: Endorsements = ()
) -> NoticeContent:
    """Return what the signatures of a notice cover."""
    return charter, card.serialize(), serial, statement.serialize(), endorsements


@dataclass(frozen=True)
class Notice(Serializable):
    """A notice. One with a higher `serial` replaces earlier ones. `vouch` is by the enclave."""

    charter: Digest
    card: Card
    serial: U64
    statement: Statement
    vouch: Signature
    signature: Signature
    endorsements: Endorsements = ()

    @property
    def enclave(self) -> XOnlyKey:
        """The key of the operator's enclave."""
        return self.statement.seat.key

    @cached_property
    def digest(self) -> bytes:
        """What the card key signs."""
        return notice_digest(
            content_of(self.charter, self.card, self.serial, self.statement, self.endorsements)
        )

    def check(self, charter: bytes, network: bytes) -> None:
        """Raise `FoundingInvalid` unless both keys signed it, for this charter and network id."""
        name = self.card.name
        if self.charter != charter:
            raise FoundingInvalid(
                "CharterDiffers",
                f"{name} runs a different charter",
                got=self.charter[:16].hex(" ", 2),
                expected=charter[:16].hex(" ", 2),
            )
        if self.statement.seat != self.card.seat(self.enclave):
            raise FoundingInvalid(
                "CardSwapped", f"the seat in {name}'s notice does not match its card"
            )
        try:
            schnorr.verify(self.card.key, self.digest, self.signature)
            schnorr.verify(self.enclave, vouch_digest(network, self.digest), self.vouch)
        except SignatureInvalid:
            raise FoundingInvalid(
                "NoticeForged", f"the notice of {name} is not signed by its card key and enclave"
            ) from None

    def serialize(self) -> bytes:
        """Return the canonical bytes."""
        return encode(self.fields())

    @classmethod
    def parse(cls, raw: bytes) -> Self:
        """Read a notice, without `check`. Raises `InvalidInput` or `FoundingInvalid`."""
        return cls.from_fields(decode(raw, max_bytes=MAX_NOTICE))
