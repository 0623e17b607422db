"""Passkeys' answers as tests want them, and what the library fido2 says of them."""

from __future__ import annotations

import hashlib
import json
import struct
from base64 import urlsafe_b64encode
from dataclasses import dataclass
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_der_public_key,
)
from fido2 import cbor
from fido2.cose import ES256, RS256, CoseKey, EdDSA
from fido2.server import Fido2Server, reject_cross_origin
from fido2.webauthn import (
    Aaguid,
    AttestedCredentialData,
    AuthenticationResponse,
    AuthenticatorAssertionResponse,
    PublicKeyCredentialRpEntity,
)

from grail.protocol.keystore.passkey import PRESENT, VERIFIED, Answer, Passkey

ORIGIN = "http://localhost:47245"


def base64url(raw: bytes) -> str:
    """Without padding."""
    return urlsafe_b64encode(raw).rstrip(b"=").decode()


@dataclass
class Signer:
    """A passkey whose browser and authenticator say whatever a test wants."""

    key: Any
    credential: bytes = b"credential"
    origin: str = ORIGIN

    @classmethod
    def of(cls, kind: str = "ES256") -> Signer:
        """By one of the algorithms."""
        made = {
            "ES256": lambda: ec.generate_private_key(ec.SECP256R1()),
            "EdDSA": ed25519.Ed25519PrivateKey.generate,
            "RS256": lambda: rsa.generate_private_key(65_537, 2_048),
        }
        return cls(made[kind]())

    @property
    def passkey(self) -> Passkey:
        """What operators know of it."""
        public = self.key.public_key()
        spki = public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        return Passkey(self.credential, spki, self.origin)

    def sign(self, message: bytes) -> bytes:
        """As its algorithm does."""
        if isinstance(self.key, ec.EllipticCurvePrivateKey):
            return self.key.sign(message, ec.ECDSA(SHA256()))
        if isinstance(self.key, rsa.RSAPrivateKey):
            return self.key.sign(message, padding.PKCS1v15(), SHA256())
        return self.key.sign(message)

    def answer(
        self,
        challenge: bytes,
        *,
        client: bytes | None = None,
        rp_id: str = "localhost",
        flags: int = PRESENT | VERIFIED,
        counter: int = 0,
        more: bytes = b"",
        **said: Any,
    ) -> Answer:
        """A real signature over what the arguments say; None takes a name out of the client data."""
        fields = {
            "type": "webauthn.get",
            "challenge": base64url(challenge),
            "origin": self.origin,
            "crossOrigin": False,
            **said,
        }
        if client is None:
            client = json.dumps({k: v for k, v in fields.items() if v is not None}).encode()
        host = hashlib.sha256(rp_id.encode()).digest()
        data = struct.pack(">32sBI", host, flags, counter) + more
        signature = self.sign(data + hashlib.sha256(client).digest())
        return Answer(self.credential, data, client, signature)


def from_cose(raw: bytes) -> bytes:
    """A public key in DER, from the form in which authenticators give it."""
    cose = cbor.decode(raw)
    kind = cose[3]
    public: Any
    if kind == ES256.ALGORITHM:
        x, y = (int.from_bytes(cose[name], "big") for name in (-2, -3))
        public = ec.EllipticCurvePublicNumbers(x, y, ec.SECP256R1()).public_key()
    elif kind == RS256.ALGORITHM:
        n, e = (int.from_bytes(cose[name], "big") for name in (-1, -2))
        public = rsa.RSAPublicNumbers(e, n).public_key()
    else:
        public = ed25519.Ed25519PublicKey.from_public_bytes(cose[-2])
    return public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)


def fido2_takes(passkey: Passkey, answer: Answer, challenge: bytes) -> bool:
    """The verdict of another verifier, which asks for a verified user and one origin, too."""
    public = load_der_public_key(passkey.key)
    kinds: dict[Any, type[CoseKey]] = {
        ec.EllipticCurvePublicKey: ES256,
        rsa.RSAPublicKey: RS256,
        ed25519.Ed25519PublicKey: EdDSA,
    }
    cose = next(made for kind, made in kinds.items() if isinstance(public, kind))
    known = AttestedCredentialData.create(
        Aaguid(bytes(16)), passkey.credential, cose.from_cryptography_key(public)
    )
    server = Fido2Server(
        PublicKeyCredentialRpEntity(name="grail", id=passkey.rp_id),
        verify_origin=lambda origin: origin == passkey.origin,
        verify_top_origin=reject_cross_origin,
    )
    try:
        said = AuthenticatorAssertionResponse(
            client_data=answer.client,
            authenticator_data=answer.authenticator,
            signature=answer.signature,
        )
        response = AuthenticationResponse(raw_id=answer.credential, response=said)
        state = {"challenge": base64url(challenge), "user_verification": "required"}
        server.authenticate_complete(state, [known], response)
    except Exception:  # noqa: BLE001 -- its errors have no kind of their own
        return False
    return True
