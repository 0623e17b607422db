"""Encrypts an enclave's records: its untrusted host stores them, but cannot read or change them.

    name stored    HMAC-SHA256(key for names, name)
    value stored   nonce (12) || AES-256-GCM-SIV(key, nonce, [name, value],
                                                 [format, network, operator, name stored])
    b"state"       sealed likewise: how often the records changed, and a checksum of all records
    b"key"         in clear: [format, operator, the data key as the key service sealed it, and the
                             ARN of the key there]

Each record has a *mark*: HMAC-SHA256(key for marks, name stored || value stored). The checksum is
the XOR of all marks, and is written in the same database transaction as the records. So an enclave
that opens the store notices if the host swapped or deleted a record, or put back an older version.

An enclave cannot detect that the host has restored the whole store of an earlier moment. The voting
protocol tolerates a few operators whose stores were rolled back (docs/internals/protocol.md,
section 10).

Nonces are random. If a nonce repeats, AES-GCM-SIV (RFC 8452) reveals only whether two records are
equal. So restoring an old store, however often, does not weaken the encryption.
"""

from __future__ import annotations

import hmac
import secrets
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCMSIV
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand

from grail.codec import decode, encode
from grail.errors import DecodeError, GrailError, TooNew
from grail.types import XOnlyKey
from grail.wire import U32, U64, Max, Serializable, Size, read

FORMAT: Final = 1
"""Version of the stored format. If you change it, add code here that reads the older versions."""

KEY: Final = b"key"
STATE: Final = b"state"
"""Names of the two records that this module adds. All other stored names have 32 bytes."""

NONCE: Final = 12
MAX_SEALED: Final = 1 << 28
"""Maximum number of bytes of one record."""

_STATE: Final = tuple[U64, Annotated[bytes, Size(32)]]


@dataclass(frozen=True, slots=True)
class SealedKey(Serializable):
    """The record with the wrapped data key, which the key service unwraps for the next process."""

    format: U32
    operator: XOnlyKey
    wrapped: Annotated[bytes, Max(6_144)]
    arn: Annotated[str, Max(256)]

    @classmethod
    def parse(cls, raw: bytes) -> SealedKey:
        """Read the record. Raises `TooNew` or `DecodeError`."""
        value = decode(raw, max_bytes=8_192)
        if isinstance(value, list) and value:
            TooNew.check("the sealed store", value[0], FORMAT)
        sealed_key = cls.from_fields(value)
        if sealed_key.format != FORMAT:
            raise DecodeError(f"the sealed store: format {sealed_key.format}, expected {FORMAT}")
        return sealed_key


@dataclass
class Sealing:
    """Encrypts the records of one operator in one network, with one data key of 32 bytes."""

    network: bytes
    operator: XOnlyKey
    data_key: bytes = field(repr=False)
    _changes: int = 0
    _sum: int = field(default=0, repr=False)
    _marks: dict[bytes, int] = field(default_factory=dict, repr=False)

    def __post_init__(self) -> None:
        self._name_key = self._derive_key(b"names")
        self._mark_key = self._derive_key(b"marks")
        self._cipher = AESGCMSIV(self._derive_key(b"values"))

    def _derive_key(self, purpose: bytes) -> bytes:
        return HKDFExpand(SHA256(), 32, b"grail/store/1/" + purpose).derive(self.data_key)

    def encrypt_changes(self, changes: Mapping[bytes, bytes | None]) -> dict[bytes, bytes | None]:
        """Encrypt changes. Returns the rows to store atomically. None deletes a row."""
        rows: dict[bytes, bytes | None] = {}
        for name, value in changes.items():
            stored = hmac.digest(self._name_key, name, "sha256")
            rows[stored] = raw = None if value is None else self._encrypt(stored, [name, value])
            self._update_checksum(stored, raw)
        self._changes += 1
        rows[STATE] = self._encrypt(STATE, [self._changes, self._sum.to_bytes(32, "big")])
        return rows

    def decrypt_rows(self, rows: Iterable[tuple[bytes, bytes]]) -> dict[bytes, bytes]:
        """Decrypt all stored rows, and return the records by name. Raises `DecodeError`."""
        records: dict[bytes, bytes] = {}
        state = None
        for stored, raw in rows:
            if stored == KEY:
                continue
            if stored == STATE:
                state = read(_STATE, self._decrypt(stored, raw), "state")
                continue
            name, value = read(tuple[bytes, bytes], self._decrypt(stored, raw), "record")
            records[name] = value
            self._update_checksum(stored, raw)
        if state is None or int.from_bytes(state[1], "big") != self._sum:
            raise DecodeError(
                "the sealed store: a record is missing, or was taken from an earlier state"
            )
        self._changes = state[0]
        return records

    def _update_checksum(self, stored: bytes, raw: bytes | None) -> None:
        """Update the checksum for a record that is new, changed or deleted (None)."""
        self._sum ^= self._marks.pop(stored, 0)
        if raw is not None:
            mark = int.from_bytes(hmac.digest(self._mark_key, stored + raw, "sha256"), "big")
            self._marks[stored] = mark
            self._sum ^= mark

    def _associated_data(self, stored: bytes) -> bytes:
        return encode([FORMAT, self.network, bytes(self.operator), stored])

    def _encrypt(self, stored: bytes, value: list[Any]) -> bytes:
        nonce = secrets.token_bytes(NONCE)
        return nonce + self._cipher.encrypt(nonce, encode(value), self._associated_data(stored))

    def _decrypt(self, stored: bytes, raw: bytes) -> Any:
        try:
            plaintext = self._cipher.decrypt(
                raw[:NONCE], raw[NONCE:], self._associated_data(stored)
            )
            return decode(plaintext, max_bytes=MAX_SEALED)
        except (InvalidTag, ValueError, GrailError) as exc:
            raise DecodeError(
                "the sealed store: a record was changed, or is another operator's or network's"
            ) from exc
