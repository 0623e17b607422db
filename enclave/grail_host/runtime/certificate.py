"""A public host's TLS key and self-signed certificate. Callers pin the certificate."""

from __future__ import annotations

import datetime as dt
import ssl
from dataclasses import dataclass, field
from pathlib import Path

from grail.errors import InvalidInput
from grail.user_input.text_files import decode_text

NOT_BEFORE = dt.datetime(2000, 1, 1, tzinfo=dt.UTC)
NOT_AFTER = dt.datetime(9999, 12, 31, 23, 59, 59, tzinfo=dt.UTC)
"""The certificate never expires (RFC 5280, section 4.1.2.5), so no clock can make it invalid."""


@dataclass(frozen=True, slots=True)
class TlsIdentity:
    """A host's secret TLS key (PEM), and its certificate (DER)."""

    key: bytes = field(repr=False)
    certificate: bytes = field(repr=False)

    @property
    def certificate_pem(self) -> bytes:
        """The certificate in the format of its file."""
        return ssl.DER_cert_to_PEM_cert(self.certificate).encode()


def generate_tls_identity(name: str = "") -> TlsIdentity:
    """Make a P-256 key and a self-signed certificate. Raises `InvalidInput`.

    `name` is the host name or IP address in the host's URL. Wallets and peers ignore it, but other
    tools need it, such as `curl --cacert`.
    """
    # imported here, because a running host does not need them
    import ipaddress

    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "grail host")])
    builder = x509.CertificateBuilder(
        subject, subject, key.public_key(), x509.random_serial_number(), NOT_BEFORE, NOT_AFTER
    ).add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
    if name:
        alt_name: x509.GeneralName
        try:
            alt_name = x509.IPAddress(ipaddress.ip_address(name))
        except ValueError:
            alt_name = x509.DNSName(_encode_idna(name))
        builder = builder.add_extension(x509.SubjectAlternativeName([alt_name]), critical=False)
    secret = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    certificate = builder.sign(key, hashes.SHA256())
    return TlsIdentity(secret, certificate.public_bytes(serialization.Encoding.DER))


def _encode_idna(name: str) -> str:
    try:
        return name.encode("idna").decode()
    except UnicodeError as exc:
        raise InvalidInput(f"got {name[:200]!r}, expected a host name or an IP address") from exc


def read_certificate(path: Path) -> bytes:
    """The DER of the certificate in a PEM file. Raises `InvalidInput`."""
    try:
        return ssl.PEM_cert_to_DER_cert(decode_text(path.read_bytes(), "the file").strip())
    except OSError as exc:
        raise InvalidInput(f"certificate {path}: {exc.strerror}") from exc
    except ValueError as exc:
        raise InvalidInput(f"certificate {path}: expected one certificate in PEM") from exc


def create_server_ssl_context(key: Path, certificate: Path) -> ssl.SSLContext:
    """The TLS settings of a host with these PEM files. Raises `InvalidInput`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2  # some health checks do not speak 1.3
    context.options |= ssl.OP_NO_RENEGOTIATION
    files = f"TLS key {key} and certificate {certificate}"
    try:
        context.load_cert_chain(certificate, key, password="")
    except ssl.SSLError as exc:
        raise InvalidInput(
            f"{files}: expected a key without a password and its own certificate, both in PEM"
        ) from exc
    except OSError as exc:
        raise InvalidInput(f"{files}: {exc.strerror}") from exc
    return context
