"""The keys of the devnet's key service, and its answers to calls of AWS KMS.

Each operator has a key in its own AWS account. The key protects the enclave's stored records. As on
AWS, the key's policy lets only accepted builds of the enclave use the key, and an attestation
document proves the build. Unlike on AWS, the key is a file, which the user who runs the devnet can
read.
"""

from __future__ import annotations

import base64
import json
import re
import secrets
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, Final, Self

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.serialization import load_der_public_key

from grail.errors import AttestationInvalid, InvalidInput
from grail.protocol.attestation.attested import attested
from grail.protocol.attestation.root import Root
from grail.storage.private_files import write_private
from grail_devnet.aws.envelope_writer import encrypt_envelope

REGION: Final = "devnet-1"
NONCE_BYTES: Final = 12
MAX_CONTEXT: Final = 8_192
KEY_NAME: Final = re.compile(r"[a-z0-9-]{1,64}")
"""Pattern of a key's name, which is also the name of the key's file."""
NUMBERED_KEY_NAME: Final = re.compile(r"(operator-\d+)-(\d+)")
"""Pattern of the names of an operator's keys after its first, such as `operator-01-2`."""


class KmsError(Exception):
    """A KMS error response. `kind` is AWS's name for the error."""

    def __init__(self, kind: str, message: str) -> None:
        super().__init__(message)
        self.kind = kind


def build_key_policy(account: str, images: list[str]) -> str:
    """Return a policy that lets only enclaves with one of these image hashes (PCR0) use a key.

    The policy gives nobody the right to change it.
    """
    owner = {"AWS": f"arn:aws:iam::{account}:root"}
    enclave_condition = {"StringEqualsIgnoreCase": {"kms:RecipientAttestation:PCR0": images}}
    return json.dumps(
        {
            "Version": "2012-10-17",
            "Statement": [
                {
                    "Sid": "Enclaves of accepted builds use the key",
                    "Effect": "Allow",
                    "Principal": owner,
                    "Action": ["kms:GenerateDataKey", "kms:Decrypt"],
                    "Resource": "*",
                    "Condition": enclave_condition,
                },
                {
                    "Sid": "Enclaves see that nobody else can",
                    "Effect": "Allow",
                    "Principal": owner,
                    "Action": ["kms:DescribeKey", "kms:GetKeyPolicy", "kms:ListGrants"],
                    "Resource": "*",
                },
            ],
        }
    )


@dataclass(frozen=True)
class KmsKey:
    """A key, with the credentials of the key's account."""

    account: str
    id: str
    policy: str
    material: str = field(repr=False)
    identity: str
    secret: str = field(repr=False)

    @classmethod
    def generate(cls, name: str, images: list[str]) -> Self:
        """Generate a key in a new account, for builds with these PCR0s."""
        account = f"{secrets.randbelow(10**12):012}"
        return cls(
            account,
            name,
            build_key_policy(account, images),
            secrets.token_hex(32),
            f"AKIA{secrets.token_hex(8).upper()}",
            secrets.token_urlsafe(30),
        )

    def generate_successor(self, images: list[str]) -> Self:
        """Generate the operator's next key, in the same account, for builds with these PCR0s."""
        operator, number = _parse_key_name(self.id)
        return replace(
            self,
            id=f"{operator}-{number + 1}",
            policy=build_key_policy(self.account, images),
            material=secrets.token_hex(32),
        )

    @classmethod
    def load_operator_keys(cls, folder: Path, operator: str) -> list[Self]:
        """Return an operator's keys, the newest last.

        An operator has several keys only while its enclave moves to another build.
        """
        names = (path.stem for path in folder.glob(f"{operator}*.key"))
        numbered_names = sorted(
            (_parse_key_name(name)[1], name)
            for name in names
            if _parse_key_name(name)[0] == operator
        )
        return [cls.load(folder, name) for _, name in numbered_names]

    @property
    def arn(self) -> str:
        """The key's Amazon Resource Name (ARN), by which API calls identify the key."""
        return f"arn:aws:kms:{REGION}:{self.account}:key/{self.id}"

    def save(self, folder: Path) -> None:
        """Write the key into the key service's folder (mode 0600)."""
        write_private(folder / f"{self.id}.key", json.dumps(asdict(self)).encode())

    def export_credentials(self) -> bytes:
        """Return the account's credentials in the format of `aws configure export-credentials`."""
        body = {"Version": 1, "AccessKeyId": self.identity, "SecretAccessKey": self.secret}
        return json.dumps(body).encode()

    @classmethod
    def load(cls, folder: Path, name_or_arn: str) -> Self:
        """Return the key with this name or ARN. Raises `KmsError` if there is none."""
        name = name_or_arn.rpartition("/")[2]
        with suppress(OSError, ValueError, TypeError):
            if KEY_NAME.fullmatch(name):
                key = cls(**json.loads((folder / f"{name}.key").read_bytes()))
                if name_or_arn in (key.id, key.arn):
                    return key
        raise KmsError("NotFoundException", f"Key {name_or_arn[:200]!r} does not exist")

    def handle_call(self, action: str, fields: Mapping[str, Any], root: Root) -> dict[str, Any]:
        """Return the answer to a call whose signature has been verified. Raises `KmsError`."""
        handlers: dict[str, Callable[[Mapping[str, Any], RSAPublicKey | None], dict[str, Any]]] = {
            "DescribeKey": self._describe_key,
            "GetKeyPolicy": lambda *_: {"Policy": self.policy, "PolicyName": "default"},
            "ListGrants": lambda *_: {"Grants": [], "Truncated": False},
            "GenerateDataKey": self._generate_data_key,
            "Decrypt": self._decrypt_data_key,
        }
        if action not in handlers:
            raise KmsError("UnknownOperationException", f"no {action[:60]} here")
        pcrs, recipient = _verify_recipient(fields.get("Recipient"), root)
        if not is_action_allowed(self.policy, f"kms:{action}", pcrs):
            raise KmsError("AccessDeniedException", f"not authorized to perform: kms:{action}")
        return handlers[action](fields, recipient)

    def _describe_key(
        self, _fields: Mapping[str, Any], _recipient_key: RSAPublicKey | None
    ) -> dict[str, Any]:
        metadata = {
            "AWSAccountId": self.account,
            "KeyId": self.id,
            "Arn": self.arn,
            "Enabled": True,
            "KeyState": "Enabled",
            "KeyUsage": "ENCRYPT_DECRYPT",
            "KeySpec": "SYMMETRIC_DEFAULT",
            "Origin": "AWS_KMS",
            "MultiRegion": False,
        }
        return {"KeyMetadata": metadata}

    def _generate_data_key(
        self, fields: Mapping[str, Any], recipient_key: RSAPublicKey | None
    ) -> dict[str, Any]:
        if fields.get("KeySpec") != "AES_256":
            raise KmsError("ValidationException", "KeySpec: only AES_256 is supported")
        data_key = secrets.token_bytes(32)
        nonce = secrets.token_bytes(NONCE_BYTES)
        ciphertext = AESGCM(bytes.fromhex(self.material)).encrypt(
            nonce, data_key, _encode_encryption_context(fields)
        )
        return {
            **self._build_key_response(data_key, recipient_key),
            "CiphertextBlob": _encode_base64(nonce + ciphertext),
        }

    def _decrypt_data_key(
        self, fields: Mapping[str, Any], recipient_key: RSAPublicKey | None
    ) -> dict[str, Any]:
        try:
            blob = base64.b64decode(fields["CiphertextBlob"], validate=True)
            cipher = AESGCM(bytes.fromhex(self.material))
            data_key = cipher.decrypt(
                blob[:NONCE_BYTES], blob[NONCE_BYTES:], _encode_encryption_context(fields)
            )
        except (KeyError, TypeError, ValueError, InvalidTag) as exc:
            raise KmsError("InvalidCiphertextException", "") from exc
        return {
            **self._build_key_response(data_key, recipient_key),
            "EncryptionAlgorithm": "SYMMETRIC_DEFAULT",
        }

    def _build_key_response(
        self, data_key: bytes, recipient_key: RSAPublicKey | None
    ) -> dict[str, Any]:
        """Return a data key in plaintext, or encrypted to the enclave's `recipient_key`."""
        if recipient_key is None:
            return {"KeyId": self.arn, "Plaintext": _encode_base64(data_key)}
        return {
            "KeyId": self.arn,
            "CiphertextForRecipient": _encode_base64(encrypt_envelope(data_key, recipient_key)),
        }


def _parse_key_name(name: str) -> tuple[str, int]:
    """Return the operator's name and the key's number. An operator's first key has the number 1."""
    match = NUMBERED_KEY_NAME.fullmatch(name)
    return (match[1], int(match[2])) if match else (name, 1)


def is_action_allowed(policy: str, action: str, pcrs: Mapping[str, str]) -> bool:
    """Return whether a policy lets the key's own account perform an action.

    `pcrs` are the PCRs in the caller's attestation document.
    """
    for statement in json.loads(policy)["Statement"]:
        actions = statement["Action"]
        conditions = statement.get("Condition", {}).get("StringEqualsIgnoreCase", {})
        conditions_met = all(pcrs.get(name) in values for name, values in conditions.items())
        if conditions_met and (actions == "kms:*" or action in actions):
            return bool(statement["Effect"] == "Allow")
    return False


def _verify_recipient(recipient: Any, root: Root) -> tuple[dict[str, str], RSAPublicKey | None]:
    """Return the calling enclave's PCRs, by the names that policies use, and its public key."""
    if recipient is None:
        return {}, None
    try:
        document = attested(base64.b64decode(recipient["AttestationDocument"], validate=True), root)
        key = load_der_public_key(document.public_key or b"")
    except (KeyError, TypeError, ValueError, AttestationInvalid, InvalidInput) as exc:
        raise KmsError("ValidationException", f"Recipient: {exc}") from exc
    algorithm = recipient.get("KeyEncryptionAlgorithm")
    if not isinstance(key, RSAPublicKey) or algorithm != "RSAES_OAEP_SHA_256":
        raise KmsError(
            "ValidationException", "Recipient: expected an RSA key and RSAES_OAEP_SHA_256"
        )
    pcrs = {
        f"kms:RecipientAttestation:PCR{index}": pcr.hex() for index, pcr in document.pcrs.items()
    }
    return pcrs, key


def _encode_encryption_context(fields: Mapping[str, Any]) -> bytes:
    """Return the bytes of the encryption context.

    A data key can be decrypted only with the context for which it was generated.
    """
    context = json.dumps(fields.get("EncryptionContext") or {}, sort_keys=True).encode()
    if len(context) > MAX_CONTEXT:
        raise KmsError("ValidationException", "EncryptionContext: too long")
    return context


def _encode_base64(raw: bytes) -> str:
    return base64.b64encode(raw).decode()
