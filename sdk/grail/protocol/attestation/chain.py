"""Verifies the certificates of an attestation document, from the pinned root down to the leaf.

The checks follow RFC 5280, section 6.1, for one kind of chain: P-384 keys, ECDSA with SHA-384, no
policies and no name constraints. All certificates must be valid at the time that the document
states, but the authorities of emulated hardware do not expire (`emulated`). The path validation of
`cryptography` cannot be used here. It is made for web certificates, and requires names and key
usages that Nitro's leaf certificates do not have.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import lru_cache
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA384
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_der_public_key,
)
from cryptography.x509.oid import ExtensionOID, SignatureAlgorithmOID

from grail.errors import AttestationInvalid
from grail.protocol.attestation.emulated import ROOT_NAME
from grail.protocol.attestation.root import Root

MAX_AUTHORITIES: Final = 256
"""Maximum number of certificate authorities whose verified signatures are cached: four for each of
64 operators."""


_READ: Final = {
    ExtensionOID.BASIC_CONSTRAINTS,
    ExtensionOID.KEY_USAGE,
    ExtensionOID.SUBJECT_KEY_IDENTIFIER,
    ExtensionOID.AUTHORITY_KEY_IDENTIFIER,
}


_UNREADABLE: Final = (
    ValueError,
    TypeError,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
    Warning,
)
"""Exceptions that the library raises for bytes that are not a valid certificate.

`Warning` is included because some programs turn warnings into errors. The library warns of a serial
number that is not positive, which `ChainLink` checks itself. It also warns of a country name of the
wrong length, which is harmless."""


class ChainLink:
    """One parsed certificate. `place` is its name in error messages, such as "leaf"."""

    def __init__(self, der: bytes, place: str) -> None:
        try:
            self.certificate = x509.load_der_x509_certificate(der)
            self.extensions = self.certificate.extensions
            self.key = _read_public_key(self.certificate, place)
            self.subject = self.certificate.subject
            self.issuer = self.certificate.issuer
            serial = self.certificate.serial_number
        except _UNREADABLE as exc:
            raise AttestationInvalid(
                "CertificateForm",
                f"{place} cannot be parsed: {type(exc).__name__}",
                expected="an X.509 certificate",
            ) from exc
        if serial <= 0:  # RFC 5280, section 4.1.2.2; the library only warns
            raise AttestationInvalid(
                "CertificateForm",
                f"{place}: its serial number is not positive",
                got=str(serial),
                expected="over 0",
            )
        self.place = place

    @property
    def name(self) -> str:
        """The common name of the certificate, or its whole subject if it has no common name."""
        names = self.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
        return str(names[0].value) if names else self.subject.rfc4514_string()

    def check(self, *, signs: bool, below: int, time: datetime) -> None:
        """Check the certificate's period of validity, its extensions and its key usage.

        With `signs`, the certificate must be that of an authority. `below` is the number of
        authorities below it in the chain. Raises `AttestationInvalid`.
        """
        first, last = self.certificate.not_valid_before_utc, self.certificate.not_valid_after_utc
        if not first <= time <= last:
            raise AttestationInvalid(
                "CertificateTime",
                f"{self.place} ({self.name}) was not valid when the document was made",
                got=f"{time:%Y-%m-%d %H:%M:%S}",
                expected=f"{first:%Y-%m-%d %H:%M:%S} to {last:%Y-%m-%d %H:%M:%S} UTC",
            )
        for extension in self.extensions:
            if extension.critical and extension.oid not in _READ:
                raise AttestationInvalid(
                    "CertificateExtension",
                    f"{self.place}: it has an unknown critical extension",
                    got=extension.oid.dotted_string,
                )
        self._check_constraints(signs, below)
        self._check_usage(signs)

    def _check_constraints(self, signs: bool, below: int) -> None:
        constraints = self._find_extension(x509.BasicConstraints)
        is_authority = constraints is not None and constraints.ca
        if is_authority != signs or constraints is None:
            raise AttestationInvalid(
                "CertificateAuthority",
                f"{self.place} ({self.name}): its basic constraints do not fit its place in the "
                "chain",
                got="no basic constraints" if constraints is None else f"CA {is_authority}",
                expected=f"CA {signs}",
            )
        if signs and constraints.path_length is not None and constraints.path_length < below:
            raise AttestationInvalid(
                "PathLength",
                f"{self.place} ({self.name}): too many authorities are below it",
                got=str(below),
                expected=f"at most {constraints.path_length}",
            )

    def _check_usage(self, signs: bool) -> None:
        usage = self._find_extension(x509.KeyUsage)
        if usage is None:
            is_allowed = False
        elif signs:
            is_allowed = usage.key_cert_sign
        else:
            is_allowed = usage.digital_signature and not usage.key_cert_sign
        if not is_allowed:
            raise AttestationInvalid(
                "KeyUsage",
                f"{self.place} ({self.name}): its key usage is wrong",
                got="no key usage" if usage is None else "another usage",
                expected="signing certificates" if signs else "signing documents only",
            )

    def _find_extension[Extension: x509.ExtensionType](
        self, kind: type[Extension]
    ) -> Extension | None:
        try:
            return self.extensions.get_extension_for_class(kind).value
        except x509.ExtensionNotFound:
            return None

    def check_issued_by(self, issuer: ChainLink, *, authority: bool) -> None:
        """Raise `AttestationInvalid` unless the issuer's key signed this certificate.

        With `authority`, this certificate signs other certificates. Its successful check is then
        cached, because many documents have the same authorities.
        """
        if self.issuer != issuer.subject:
            raise AttestationInvalid(
                "ChainOrder",
                f"{self.place} was not issued by {issuer.place}",
                got=self.issuer.rfc4514_string()[:120],
                expected=issuer.subject.rfc4514_string()[:120],
                hint="order the bundle from the root down, so that each certificate follows its "
                "issuer",
            )
        if self.subject == self.issuer:
            # RFC 5280 does not count self-issued certificates in path lengths. Genuine chains have
            # no self-issued certificate below the root.
            raise AttestationInvalid(
                "ChainOrder", f"{self.place} names itself as its issuer, below the root"
            )
        algorithm = self.certificate.signature_algorithm_oid
        if algorithm != SignatureAlgorithmOID.ECDSA_WITH_SHA384:
            raise AttestationInvalid(
                "CertificateAlgorithm",
                f"{self.place}: its signature algorithm is not ECDSA with SHA-384",
                got=algorithm.dotted_string,
                expected=SignatureAlgorithmOID.ECDSA_WITH_SHA384.dotted_string,
            )
        authority_id = self._find_extension(x509.AuthorityKeyIdentifier)
        issuer_id = issuer._find_extension(x509.SubjectKeyIdentifier)
        if (
            authority_id is not None
            and authority_id.key_identifier is not None
            and issuer_id is not None
            and authority_id.key_identifier != issuer_id.digest
        ):
            raise AttestationInvalid(
                "ChainOrder",
                f"{self.place} names an issuer key that is not the key of {issuer.place}",
                got=authority_id.key_identifier.hex(),
                expected=issuer_id.digest.hex(),
            )
        verify = verify_once if authority else verify_signature
        key = issuer.key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        try:
            verify(key, self.certificate.signature, self.certificate.tbs_certificate_bytes)
        except InvalidSignature as exc:
            raise AttestationInvalid(
                "ChainSignature", f"{self.place} was not signed by {issuer.place}"
            ) from exc


def verify_signature(key: bytes, signature: bytes, signed: bytes) -> None:
    """Raise `InvalidSignature` unless this P-384 key signed these bytes. The key is in DER form."""
    public_key = load_der_public_key(key)
    assert isinstance(public_key, ec.EllipticCurvePublicKey)
    public_key.verify(signature, signed, ec.ECDSA(SHA384()))


@lru_cache(maxsize=MAX_AUTHORITIES)
def verify_once(key: bytes, signature: bytes, signed: bytes) -> None:
    """Do the same as `verify_signature()`, and cache successful checks.

    Anybody can put a leaf certificate of his own below genuine authorities. Because of the cache,
    such a chain costs this enclave one signature check, not one for each authority (threat A18).
    Only signatures that lead back to the pinned root enter the cache.
    """
    verify_signature(key, signature, signed)


def _read_public_key(certificate: x509.Certificate, place: str) -> ec.EllipticCurvePublicKey:
    """Return the certificate's key. It must be an uncompressed point of the named curve P-384.

    Raises `AttestationInvalid` for any other key (threat A7).
    """
    key = certificate.public_key()
    if not isinstance(key, ec.EllipticCurvePublicKey) or not isinstance(key.curve, ec.SECP384R1):
        raise AttestationInvalid(
            "CertificateKey",
            f"{place}: its key has the wrong type",
            got=type(key).__name__,
            expected="P-384",
        )
    # Keys with explicit curve parameters are encoded differently, so they are refused here.
    encoded = key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    if encoded not in certificate.tbs_certificate_bytes:
        raise AttestationInvalid(
            "CertificateKey",
            f"{place}: its key has the wrong encoding",
            expected="the named curve P-384",
        )
    return key


@dataclass(frozen=True, slots=True)
class Chain:
    """The certificates from the pinned root down to the leaf. The leaf's key signs documents."""

    ders: tuple[bytes, ...]
    leaf: ChainLink

    @classmethod
    def read(cls, cabundle: Sequence[bytes], certificate: bytes, root: Root) -> Chain:
        """Check the root certificate and parse the leaf. Raises `AttestationInvalid`."""
        root_hash = hashlib.sha256(cabundle[0]).digest()
        if root_hash != root.sha256:
            raise AttestationInvalid(
                "RootUnknown",
                "the bundle does not begin with the pinned root",
                got=root_hash.hex(),
                expected=root.sha256.hex(),
                hint="give the root of the network that made the document; a matching name is not "
                "enough",
            )
        return cls((*cabundle, certificate), ChainLink(certificate, "leaf"))

    def check(self, time: datetime) -> tuple[str, ...]:
        """Verify the chain at `time`, and return the certificates' names from the root down.

        The root is trusted because it is pinned. Each other certificate is verified with the key of
        the certificate above it. Raises `AttestationInvalid`.
        """
        last = len(self.ders) - 1
        issuer: ChainLink | None = None
        names = []
        for depth, der in enumerate(self.ders):
            place = "root" if issuer is None else f"certificate {depth}"
            link = self.leaf if depth == last else ChainLink(der, place)
            if issuer is not None:
                link.check_issued_by(issuer, authority=depth < last)
            names.append(link.name)
            signs, end = depth < last, link.certificate.not_valid_after_utc
            moment = min(time, end) if signs and names[0] == ROOT_NAME else time
            link.check(signs=signs, below=max(0, last - depth - 1), time=moment)
            issuer = link
        return tuple(names)
