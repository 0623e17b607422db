"""The devnet's certificate authority. Its chains of certificates have the same form as AWS's.

A chain certifies a root, a region, a zone, an EC2 instance, and a key that signs attestations. Each
devnet generates its own root (threat A17), and the certificates' names say that they belong to a
devnet. Keys, extensions and path lengths are the same as AWS's, so the same code verifies both. AWS
renews the certificates below the root within days. Here only the leaf expires.
"""

from __future__ import annotations

import json
import secrets
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import cached_property
from ipaddress import ip_address
from pathlib import Path
from typing import Any, Self

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA384
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from grail.errors import InvalidInput
from grail.protocol.attestation.emulated import ROOT_NAME
from grail.storage.private_files import write_private

NEVER_EXPIRES = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)
"""The end of a certificate that never expires (RFC 5280, section 4.1.2.5)."""

LEAF_HOURS = 3
DOMAIN = "grail-devnet"

CA_USAGE = frozenset({"digital_signature", "key_cert_sign", "crl_sign"})
INSTANCE_USAGE = frozenset({"key_cert_sign"})
LEAF_USAGE = frozenset({"digital_signature", "content_commitment"})

_USAGES = (
    *("digital_signature", "content_commitment", "key_encipherment", "data_encipherment"),
    *("key_agreement", "key_cert_sign", "crl_sign", "encipher_only", "decipher_only"),
)


@dataclass(frozen=True)
class Holder:
    """A secret key and its certificate chain, root first."""

    key: ec.EllipticCurvePrivateKey
    chain: tuple[x509.Certificate, ...]

    def __repr__(self) -> str:
        return f"Holder({len(self.chain)} certificates, key=<secret>)"

    @property
    def certificate(self) -> x509.Certificate:
        """The certificate of the key."""
        return self.chain[-1]

    @cached_property
    def ders(self) -> tuple[bytes, ...]:
        """The chain in DER, root first."""
        return tuple(certificate.public_bytes(Encoding.DER) for certificate in self.chain)

    def to_dict(self) -> dict[str, Any]:
        """Return the secret key and the chain as PEM texts, for a private file."""
        key = self.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        chain = [certificate.public_bytes(Encoding.PEM).decode() for certificate in self.chain]
        return {"key": key.decode(), "chain": chain}

    def pem(self) -> bytes:
        """Return the secret key and the chain without the root, as a TLS server reads them."""
        body = self.to_dict()
        return "".join([body["key"], *reversed(body["chain"][1:])]).encode()

    @classmethod
    def from_dict(cls, body: dict[str, Any]) -> Self:
        """Read the result of `to_dict()`. Raises `InvalidInput`."""
        try:
            key = load_pem_private_key(body["key"].encode(), None)
            chain = tuple(x509.load_pem_x509_certificate(pem.encode()) for pem in body["chain"])
        except (KeyError, TypeError, ValueError, AttributeError):
            raise InvalidInput("authority: the file does not contain a key and its chain") from None
        if not isinstance(key, ec.EllipticCurvePrivateKey) or not chain:
            raise InvalidInput("authority: expected a P-384 key and its chain")
        return cls(key, chain)


def draw_key() -> ec.EllipticCurvePrivateKey:
    """Generate a P-384 key."""
    return ec.generate_private_key(ec.SECP384R1())


def subject(common_name: str) -> x509.Name:
    """Return the X.509 name for a devnet's certificate, with the same fields as AWS uses."""
    return x509.Name(
        [
            x509.NameAttribute(NameOID.COUNTRY_NAME, "XX"),
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, "Grail devnet"),
            x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, "emulated, no isolation"),
            x509.NameAttribute(NameOID.COMMON_NAME, common_name),
        ]
    )


def usage(names: frozenset[str]) -> x509.KeyUsage:
    """Return the key usage extension with these usages."""
    return x509.KeyUsage(**{name: name in names for name in _USAGES})


def builder(
    name: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePublicKey,
    validity: tuple[datetime, datetime],
) -> x509.CertificateBuilder:
    """Return the builder of a certificate without extensions."""
    not_before, not_after = validity
    return (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(secrets.randbits(127) | 1)
        .not_valid_before(not_before.replace(microsecond=0))
        .not_valid_after(not_after.replace(microsecond=0))
    )


def draw_root(now: datetime) -> Holder:
    """Generate a root certificate with its key. Its validity began an hour before `now`."""
    key = draw_key()
    name = subject(ROOT_NAME)
    certificate = (
        builder(name, name, key.public_key(), _make_validity_period(now))
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(usage(CA_USAGE), critical=True)
        .sign(key, SHA384())
    )
    return Holder(key, (certificate,))


def issue(above: Holder, common_name: str, path_length: int, now: datetime) -> Holder:
    """Generate a certificate authority below another one.

    `path_length` is the number of authorities that may follow below it. AWS uses 2 for a region, 1
    for a zone, and 0 for an instance.
    """
    key = draw_key()
    cert_builder = builder(
        subject(common_name),
        above.certificate.subject,
        key.public_key(),
        _make_validity_period(now),
    )
    for extension, critical in (
        (x509.BasicConstraints(ca=True, path_length=path_length), True),
        (x509.AuthorityKeyIdentifier.from_issuer_public_key(above.key.public_key()), False),
        (x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False),
        (usage(CA_USAGE if path_length else INSTANCE_USAGE), True),
    ):
        cert_builder = cert_builder.add_extension(extension, critical=critical)
    return Holder(key, (*above.chain, cert_builder.sign(above.key, SHA384())))


def issue_leaf(instance: Holder, module_id: str, now: datetime) -> Holder:
    """Generate a key that signs attestation documents. Its certificate is valid for three hours."""
    key = draw_key()
    certificate = (
        builder(
            subject(f"{module_id}.{DOMAIN}"),
            instance.certificate.subject,
            key.public_key(),
            (now - timedelta(seconds=3), now + timedelta(hours=LEAF_HOURS)),
        )
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(usage(LEAF_USAGE), critical=False)
        .sign(instance.key, SHA384())
    )
    return Holder(key, (*instance.chain, certificate))


def issue_server(above: Holder, now: datetime) -> Holder:
    """Generate the key of a TLS server on this machine, with its certificate."""
    key = draw_key()
    names = [x509.DNSName("localhost"), x509.IPAddress(ip_address("127.0.0.1"))]
    certificate = (
        builder(
            subject(f"kms.{DOMAIN}"),
            above.certificate.subject,
            key.public_key(),
            _make_validity_period(now),
        )
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(above.key.public_key()),
            critical=False,
        )
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(usage(frozenset({"digital_signature"})), critical=True)
        .sign(above.key, SHA384())
    )
    return Holder(key, (*above.chain, certificate))


@dataclass(frozen=True, slots=True)
class Authority:
    """The devnet's certificate authority, with one region and one zone.

    It keeps only the key of the zone, which issues the certificates of instances.
    """

    zone: Holder

    @classmethod
    def generate(cls, now: datetime) -> Self:
        """Generate a certificate authority. The keys of the root and the region are not kept."""
        root = draw_root(now)
        region = issue(root, f"{secrets.token_hex(8)}.{DOMAIN}.nitro-enclaves", 2, now)
        zone = f"{secrets.token_hex(8)}.zonal.{DOMAIN}.nitro-enclaves"
        return cls(issue(region, zone, 1, now))

    @property
    def root_pem(self) -> bytes:
        """The certificate of the root. Verifiers trust this certificate."""
        return self.zone.chain[0].public_bytes(Encoding.PEM)

    def instance(self, now: datetime) -> tuple[str, Holder]:
        """Return the id of a new instance, and the instance's certificate authority."""
        name = f"i-{secrets.token_hex(8)}0"
        return name, issue(self.zone, f"{name}.{DOMAIN}.nitro-enclaves", 0, now)

    def save(self, folder: Path) -> None:
        """Write `root.pem`, and `authority.json` with the zone's secret key (mode 0600)."""
        write_private(folder / "root.pem", self.root_pem)
        write_private(folder / "authority.json", json.dumps(self.zone.to_dict()).encode())

    @classmethod
    def load(cls, folder: Path) -> Self:
        """Read the files that `save()` wrote. Raises `InvalidInput`."""
        try:
            body = json.loads((folder / "authority.json").read_text("utf-8"))
        except (OSError, ValueError) as exc:
            raise InvalidInput(f"authority: {type(exc).__name__} in {folder.name}") from exc
        return cls(Holder.from_dict(body))


def _make_validity_period(now: datetime) -> tuple[datetime, datetime]:
    return now - timedelta(hours=1), NEVER_EXPIRES
