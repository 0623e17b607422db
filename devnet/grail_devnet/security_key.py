"""A security key in software, for tests, and for notebooks without a browser.

It uses the formats of W3C Web Authentication (level 3), and operators check its answers like those
of a real security key. It always says that its user is present and verified. Its secrets are in the
memory of this process, so use it for play money only.
"""

from __future__ import annotations

import hashlib
import hmac
import json
import secrets
import struct
from base64 import urlsafe_b64encode
from dataclasses import dataclass, field

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from grail.errors import Unavailable
from grail.protocol.keystore.authenticator import ORIGIN, PRF_INPUT, Answered, Created
from grail.protocol.keystore.passkey import PRESENT, VERIFIED, Answer, Passkey
from grail.types import XOnlyKey


@dataclass
class _Credential:
    """A passkey. `prf` is the secret of WebAuthn's PRF extension."""

    owner: XOnlyKey
    name: str
    key: ec.EllipticCurvePrivateKey = field(repr=False)
    prf: bytes = field(repr=False)
    identity: bytes = field(default_factory=lambda: secrets.token_bytes(32))
    counter: int = 0


class SecurityKey:
    """Holds passkeys, as a hardware key does.

    With `prf`, it supports WebAuthn's PRF extension, which gives each passkey a secret with which
    values can be encrypted. `origin` is the address of the web page for which passkeys are made.
    """

    def __init__(self, *, prf: bool = True, origin: str = ORIGIN) -> None:
        self._prf = prf
        self._origin = origin
        self._held: list[_Credential] = []

    def __repr__(self) -> str:
        return f"SecurityKey({len(self._held)} passkeys)"

    def create(self, owner: XOnlyKey, name: str) -> Created:
        """Make a passkey for this owner's entry in the keystore."""
        credential = _Credential(
            owner, name, ec.generate_private_key(ec.SECP256R1()), secrets.token_bytes(32)
        )
        self._held.append(credential)
        public_key = credential.key.public_key()
        spki = public_key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        return Created(
            Passkey(credential.identity, spki, self._origin), self._compute_prf_output(credential)
        )

    def answer(self, challenge: bytes, name: str) -> Answered:
        """Answer a challenge with the newest passkey of this name.

        If the security key holds only one passkey, that passkey is used for every name. Raises
        `Unavailable` if no passkey fits.
        """
        matches = [passkey for passkey in self._held if passkey.name == name]
        if not matches and len(self._held) != 1:
            raise Unavailable(
                f"this security key has {len(self._held)} passkeys, and none for {name!r}",
                hint=", ".join(passkey.name for passkey in self._held),
            )
        credential = (matches or self._held)[-1]
        credential.counter += 1
        client_data = {
            "type": "webauthn.get",
            "challenge": urlsafe_b64encode(challenge).rstrip(b"=").decode(),
            "origin": self._origin,
            "crossOrigin": False,
        }
        client_json = json.dumps(client_data, separators=(",", ":")).encode()
        rp_id_hash = hashlib.sha256(self._origin.partition("://")[2].partition(":")[0].encode())
        auth_data = struct.pack(
            ">32sBI", rp_id_hash.digest(), PRESENT | VERIFIED, credential.counter
        )
        message = auth_data + hashlib.sha256(client_json).digest()
        signature = credential.key.sign(message, ec.ECDSA(SHA256()))
        answer = Answer(credential.identity, auth_data, client_json, signature)
        return Answered(answer, credential.owner, self._compute_prf_output(credential))

    def _compute_prf_output(self, credential: _Credential) -> bytes | None:
        """Return the PRF extension's output for `PRF_INPUT` (WebAuthn, section 10.1.4).

        Returns None if the security key lacks the extension.
        """
        if not self._prf:
            return None
        salt = hashlib.sha256(b"WebAuthn PRF\0" + PRF_INPUT).digest()
        return hmac.digest(credential.prf, salt, "sha256")
