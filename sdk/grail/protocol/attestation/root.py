"""The root of a certificate chain, which a verifier identifies by its SHA-256.

This module is separate from `grail.protocol.attestation.chain`, whose import of `cryptography`
takes 50 ms. So programs that name a root but verify no attestation start faster.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from grail.errors import InvalidInput

if TYPE_CHECKING:
    from cryptography import x509

AWS_ROOT: Final = bytes.fromhex("641a0321a3e244efe456463195d606317ed7cdcc3c1756e09893f3c68f79bb5b")
"""SHA-256 of the certificate "AWS Nitro Enclaves Root-G1", as AWS publishes it."""


@dataclass(frozen=True, slots=True)
class Root:
    """The only root certificate that a verifier trusts, identified by the SHA-256 of its DER form.

    The name of a certificate proves nothing (threat A1), because a forged root can have the same
    name.
    """

    sha256: bytes

    def __post_init__(self) -> None:
        if len(self.sha256) != 32:
            raise InvalidInput(f"root: got {len(self.sha256)} bytes, expected a SHA-256")

    @property
    def is_aws(self) -> bool:
        """Whether this is the root of AWS.

        Any other root belongs to a devnet, whose enclaves are not isolated.
        """
        return self.sha256 == AWS_ROOT

    @classmethod
    def from_pem(cls, text: bytes) -> Root:
        """Return the root from a PEM file with one certificate. Raises `InvalidInput`."""
        from cryptography import x509

        try:
            (certificate,) = x509.load_pem_x509_certificates(text)
        except ValueError as exc:
            raise InvalidInput(
                "root: expected exactly one certificate in PEM",
                hint="give the file that begins with -----BEGIN CERTIFICATE-----",
            ) from exc
        return cls.of(certificate)

    @classmethod
    def of(cls, certificate: x509.Certificate) -> Root:
        """Return the `Root` for this certificate."""
        from cryptography.hazmat.primitives.serialization import Encoding

        return cls(hashlib.sha256(certificate.public_bytes(Encoding.DER)).digest())


AWS = Root(AWS_ROOT)
