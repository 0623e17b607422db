"""Binds an attestation document to an operator's key, configuration and network, by `user_data`.

    user_data = H("grail/attestation/operator/1",
                  NET || configuration digest || Schnorr key || cs(public_key))

H is a tagged hash, NET is the network's id, and cs(x) is x with its length in front
(docs/internals/protocol.md, sections 0 and 1). `public_key` is the document's field with the
enclave's key for encrypted messages and handshakes. It counts as empty if the field is null.

If the enclave restored its Schnorr key after a restart, the tag is "grail/attestation/restored/1".
The tag states the purpose of the document. So a document for another purpose, such as a call of a
key service, never passes for an operator's document (threats A5, A6 and A13).
"""

from __future__ import annotations

import secrets
from dataclasses import dataclass, replace
from typing import Final

from grail.codec import cs
from grail.crypto.schnorr import tagged_hash
from grail.errors import AttestationInvalid, InvalidInput
from grail.protocol.attestation.attested import Attested
from grail.types import XOnlyKey

OPERATOR: Final = "grail/attestation/operator/1"
RESTORED: Final = "grail/attestation/restored/1"
"""The tag for a restored key. With such a key, an operator can stay a member, but not join."""


@dataclass(frozen=True, slots=True)
class Claim:
    """An operator's Schnorr key, the digest of its configuration, and the id of its network.

    `restored` says that the enclave did not generate the key, but restored it after a restart.
    """

    network: bytes
    configuration: bytes
    key: XOnlyKey
    restored: bool = False

    def __post_init__(self) -> None:
        if len(self.network) != 32 or len(self.configuration) != 32:
            raise InvalidInput("claim: network id and configuration digest must have 32 bytes each")

    def user_data(self, public_key: bytes | None) -> bytes:
        """Return the 32 bytes of `user_data` for a document with this `public_key`."""
        body = self.network + self.configuration + bytes(self.key) + cs(public_key or b"")
        return tagged_hash(RESTORED if self.restored else OPERATOR, body)

    def found_in(self, attested: Attested) -> Claim:
        """Return this claim, with `restored` set as the document says.

        Raises `AttestationInvalid` unless the document commits to this claim, either with a new key
        or with a restored key.
        """
        restored = replace(self, restored=True)
        if attested.user_data == restored.user_data(attested.public_key):
            return restored
        self.check(attested)
        return self

    def check(self, attested: Attested) -> None:
        """Raise `AttestationInvalid` unless the document commits to this claim."""
        if attested.user_data is None:
            raise AttestationInvalid(
                "CommitmentMissing",
                "the document has no user_data, so it binds no key",
                got="null",
                expected="32 bytes",
            )
        expected = self.user_data(attested.public_key)
        if not secrets.compare_digest(attested.user_data, expected):
            raise AttestationInvalid(
                "CommitmentWrong",
                "user_data commits to another key, configuration or network",
                got=attested.user_data[:32].hex(),
                expected=expected.hex(),
                hint="the document belongs to another operator, or the operator's configuration "
                "differs",
            )
