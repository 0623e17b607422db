"""The enclave's client for AWS KMS, which provides the key that encrypts the enclave's records.

The enclave itself uses TLS, and its host only carries the bytes. So the host can neither read nor
forge an answer. TLS is the only protection, because AWS does not sign the answers.
"""

from __future__ import annotations

import base64
import http.client
import json
import re
import socket
import ssl
from collections.abc import Callable, Collection, Mapping
from typing import Any, Final, Self

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey, generate_private_key
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from grail.errors import DecodeError, InvalidInput, Unavailable
from grail.protocol.attestation.emulated import NO_CHECK_TIME
from grail.protocol.attestation.root import Root
from grail.protocol.links.identity import Attestor
from grail_enclave.kms import amazon_roots, envelope, key_policy
from grail_enclave.kms.aws_signature import authorization
from grail_enclave.system.host_calls import KeyAccess

SECONDS: Final = 60.0
"""Timeout for one answer and for the TLS handshake, in seconds."""
MAX_ANSWER: Final = 262_144
"""Maximum number of bytes of an answer. A policy has at most 32 KB."""
DATA_KEY: Final = 32
ARN: Final = re.compile(r"arn:aws:kms:([a-z0-9-]{1,32}):[0-9]{12}:key/[0-9a-zA-Z-]{1,64}")


def new_recipient() -> RSAPrivateKey:
    """Return a new RSA key, for which the service encrypts its answers to this process.

    Call this before you connect. It takes seconds on a slow machine, and the service would close an
    idle connection meanwhile.
    """
    return generate_private_key(65_537, 2_048)


class KeyService:
    """A connection to AWS KMS, for one key. Methods raise `Unavailable` or `DecodeError`."""

    def __init__(
        self,
        access: KeyAccess,
        root: Root,
        tunnel: Callable[[str, float], socket.socket],
        recipient: RSAPrivateKey,
    ) -> None:
        """Connect to the service. Raises `InvalidInput` or `Unavailable`.

        - `root`: the trusted root of attestation documents, either AWS's or a devnet's.
        - `tunnel`: takes the ARN of a key and a timeout in seconds, and connects to the service.
        - `recipient`: the key from `new_recipient()`.
        """
        match = ARN.fullmatch(access.arn)
        if match is None:
            raise InvalidInput(
                f"key {access.arn[:100]!r} is not the ARN of a KMS key",
                hint="copy arn:aws:kms:REGION:ACCOUNT:key/ID from `aws kms describe-key`",
            )
        self._access, self._region = access, match[1]
        hostname, context = _trust(access, root, self._region)
        self._recipient_key = recipient
        self._connection = http.client.HTTPConnection(hostname)
        self._connection.auto_open = 0  # only `tunnel` may connect
        try:
            self._connection.sock = context.wrap_socket(
                tunnel(access.arn, SECONDS), server_hostname=hostname
            )
        except OSError as exc:
            raise Unavailable(f"key service {hostname}: {exc}") from exc

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self._connection.close()

    def check(self, images: Collection[str]) -> None:
        """Raise `InvalidInput` if anybody but these builds (PCR0 hashes) could ever use the key."""
        description = self._call_api("DescribeKey", {})
        policy = self._call_api("GetKeyPolicy", {"PolicyName": "default"})
        grants = self._call_api("ListGrants", {})
        if grants.get("Truncated"):  # even an empty page can be followed by one with grants
            raise InvalidInput(
                "the key service's key: got a truncated list of grants, expected no grants",
                hint=key_policy.HINT,
            )
        try:
            key_policy.check(
                dict(description["KeyMetadata"]), str(policy["Policy"]), grants["Grants"], images
            )
        except (KeyError, TypeError, ValueError) as exc:
            if isinstance(exc, InvalidInput):
                raise
            raise DecodeError(f"key service: an answer lacks {exc}") from exc

    def generate_data_key(
        self, module: Attestor, context: Mapping[str, str]
    ) -> tuple[bytes, bytes]:
        """Return a new *data key*, which encrypts the records, and a wrapped copy of it.

        The service has encrypted the copy. `unwrap_data_key()` needs it, and the same `context`.
        """
        fields = {"KeySpec": "AES_256", "EncryptionContext": dict(context)}
        return self._request_data_key(module, "GenerateDataKey", fields)

    def unwrap_data_key(
        self, module: Attestor, wrapped: bytes, context: Mapping[str, str]
    ) -> bytes:
        """Unwrap a data key."""
        blob = base64.b64encode(wrapped).decode()
        fields = {"CiphertextBlob": blob, "EncryptionContext": dict(context)}
        return self._request_data_key(module, "Decrypt", fields)[0]

    def _request_data_key(
        self, module: Attestor, action: str, fields: dict[str, Any]
    ) -> tuple[bytes, bytes]:
        """Ask for a data key. It is encrypted for this process, so nobody else can read it."""
        public = self._recipient_key.public_key().public_bytes(
            Encoding.DER, PublicFormat.SubjectPublicKeyInfo
        )
        recipient = {
            "KeyEncryptionAlgorithm": "RSAES_OAEP_SHA_256",
            "AttestationDocument": base64.b64encode(module.document(None, public, None)).decode(),
        }
        reply = self._call_api(action, {**fields, "Recipient": recipient})
        try:
            data_key = envelope.decrypt(
                base64.b64decode(reply["CiphertextForRecipient"]), self._recipient_key
            )
            wrapped = base64.b64decode(reply.get("CiphertextBlob") or "")
        except (KeyError, TypeError, ValueError) as exc:
            if isinstance(exc, DecodeError):
                raise
            raise DecodeError(f"key service: {action} gave no key for this enclave") from exc
        if len(data_key) != DATA_KEY:
            raise DecodeError(f"key service: a key of {len(data_key)} bytes, expected {DATA_KEY}")
        return data_key, wrapped

    def _call_api(self, action: str, fields: Mapping[str, Any]) -> dict[str, Any]:
        access, connection = self._access, self._connection
        body = json.dumps({"KeyId": access.arn, **fields}).encode()
        headers = {
            "content-type": "application/x-amz-json-1.1",
            "host": connection.host,
            "x-amz-date": access.date,
            "x-amz-target": f"TrentService.{action}",
        }
        if access.token:
            headers["x-amz-security-token"] = access.token
        signature = authorization(access.identity, access.secret, self._region, headers, body)
        try:
            connection.request("POST", "/", body, {**headers, "authorization": signature})
            response = connection.getresponse()
            raw = response.read(MAX_ANSWER + 1)
        except (OSError, http.client.HTTPException) as exc:
            raise Unavailable(f"key service: {action}: {type(exc).__name__} {exc}") from exc
        try:
            reply = json.loads(raw) if len(raw) <= MAX_ANSWER else None
        except (ValueError, RecursionError):
            reply = None
        if not isinstance(reply, dict):
            raise DecodeError(
                f"key service: {action}: the answer of {len(raw)} bytes is not a JSON object"
            )
        if response.status != http.client.OK:
            kind, message = (
                str(reply.get("__type"))[:100],
                reply.get("message") or reply.get("Message"),
            )
            raise Unavailable(
                f"key service: {action}: {kind}: {str(message)[:300]}",
                hint="check the account's credentials and the key's policy",
            )
        return reply


# `grail_devnet.image.no_expiry` patches this function by its name.
def _trust(access: KeyAccess, root: Root, region: str) -> tuple[str, ssl.SSLContext]:
    """Return the host name of the service, and the TLS settings that verify it.

    Raises `InvalidInput`.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if root.is_aws:
        context.load_verify_locations(cadata=amazon_roots.PEM)
        return f"kms.{region}.amazonaws.com", context
    if Root.from_pem(access.root.encode()) != root:
        raise InvalidInput(
            "the key service's root certificate is not the one that the configuration names"
        )
    context.load_verify_locations(cadata=access.root)
    context.verify_flags |= NO_CHECK_TIME
    return "localhost", context
