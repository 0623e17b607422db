"""HPKE and passkeys, by the code that the keystore has them from."""

from __future__ import annotations

import json
from base64 import urlsafe_b64decode
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

from cryptography.hazmat.bindings._rust import openssl
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite
from fakes.passkeys import from_cose

from grail.errors import PasskeyInvalid
from grail.protocol.keystore.passkey import VERIFIED, Answer, Passkey, check_answer
from published.ledger import Case

OTHER_SUITE = "HPKE: another suite or mode than X25519, HKDF-SHA256 and ChaCha20-Poly1305, base"
LATER = "HPKE: one message is sealed by one key: there is no second one, and nothing is exported"


def hpke(folder: Path) -> Iterator[Case]:
    """Encryptions and exports of RFC 9180."""
    (file,) = (folder / "hpke").glob("*.json")
    for number, suite in enumerate(json.loads(file.read_text())):
        ours = [suite[name] for name in ("mode", "kem_id", "kdf_id", "aead_id")] == [0, 32, 1, 3]
        for kind in ("encryptions", "exports"):
            for place in range(len(suite[kind])):
                name = f"suite {number} {kind} {place}"
                if not ours:
                    yield Case(name, None, OTHER_SUITE)
                elif kind == "exports" or place:
                    yield Case(name, None, LATER)
                else:
                    yield Case(name, partial(_opens, suite, suite[kind][place]))


def _opens(suite: dict[str, Any], sealed: dict[str, str]) -> None:
    """Published messages have associated data, which the library takes by another door."""
    key = X25519PrivateKey.from_private_bytes(bytes.fromhex(suite["skRm"]))
    raw, info, aad = map(bytes.fromhex, (suite["enc"] + sealed["ct"], suite["info"], sealed["aad"]))
    ours = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.CHACHA20_POLY1305)
    opened = openssl.hpke._decrypt_with_aad(ours, raw, key, info, aad)
    assert opened.hex() == sealed["pt"]


def webauthn(folder: Path) -> Iterator[Case]:
    """Assertions of browsers and of the specification."""
    for case in json.loads((folder / "webauthn" / "w3c_level3_vectors.json").read_text())["cases"]:
        said, derived = case["authentication"], case["derived"]
        answer = Answer(
            *map(
                bytes.fromhex,
                (
                    derived["credential_id"],
                    said["authenticatorData"],
                    said["clientDataJSON"],
                    said["signature"],
                ),
            )
        )
        passkey = _passkey(
            answer.credential,
            bytes.fromhex(derived["credential_public_key_cose"]),
            case["origin"],
        )
        challenge = bytes.fromhex(said["challenge"])
        yield Case(case["id"], partial(_judged, passkey, answer, challenge, holds=True))
    browsers = json.loads((folder / "webauthn" / "py_webauthn_assertions.json").read_text())
    for case in browsers:
        said = case["credential"]["response"]
        names = "authenticatorData", "clientDataJSON", "signature"
        answer = Answer(_raw(case["credential"]["rawId"]), *(_raw(said[name]) for name in names))
        passkey = _passkey(
            answer.credential, _raw(case["credential_public_key"]), case["expected_origin"]
        )
        holds = case["signature_verifies"]
        challenge = _raw(case["challenge"])
        yield Case(case["test"], partial(_judged, passkey, answer, challenge, holds=holds))


def _judged(passkey: Passkey, answer: Answer, challenge: bytes, *, holds: bool) -> None:
    """Taken where the signature holds, its user was verified, and its page was no frame."""
    verified = answer.authenticator[32] & VERIFIED
    framed = b'"crossOrigin":true' in answer.client
    found = {"OriginWrong": framed, "UserUnverified": not verified, "PasskeyWrong": not holds}
    expected = next((rule for rule, wrong in found.items() if wrong), "")
    try:
        check_answer(passkey, answer, challenge)
        rule = ""
    except PasskeyInvalid as exc:
        rule = exc.rule
    assert rule == expected, f"{rule or 'taken'}, expected {expected or 'taken'}"


def _passkey(credential: bytes, cose: bytes, origin: str) -> Passkey:
    return Passkey(credential, from_cose(cose), origin)


def _raw(text: str) -> bytes:
    return urlsafe_b64decode(text + "=" * (-len(text) % 4))
