"""Parses the nine fields of an attestation document.

The document's payload is a CBOR map. Since 2026, AWS may write this map with an indefinite length.
All values in it must have definite lengths. The size limits are those of the security module
(aws-nitro-enclaves-nsm-api, docs/attestation_process.md, 3.2.2).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from types import MappingProxyType
from typing import Any, Final

from grail.errors import AttestationInvalid
from grail.protocol.attestation.cbor import value_of

DIGEST: Final = "SHA384"
PCR_BYTES: Final = 48
MAX_PCRS: Final = 32
MAX_CERTIFICATE: Final = 1_024
MAX_BUNDLE: Final = 8
"""Maximum number of certificates above the leaf. AWS sends four."""
MAX_OPTIONAL: Final = 1_024
"""Maximum number of bytes of each of `public_key`, `user_data` and `nonce`."""
MAX_MODULE_ID: Final = 128
MAX_TIMESTAMP: Final = 253_402_300_800_000
"""Number of milliseconds from 1970 to the year 10,000, where Python's calendar ends."""

NEEDED: Final = ("module_id", "digest", "timestamp", "pcrs", "certificate", "cabundle")
OPTIONAL: Final = ("public_key", "user_data", "nonce")

_INDEFINITE_MAP, _BREAK = b"\xbf", b"\xff"


@dataclass(frozen=True, slots=True)
class Document:
    """The fields of a payload. Their form has been checked, but nothing has been verified.

    - `timestamp`: milliseconds since 1970.
    - `pcrs`: the hashes of the enclave's software (PCRs), 48 bytes each, by index.
    - `certificate`, `cabundle`: certificates in DER form. `cabundle` begins with the root.
    - `public_key`, `user_data`, `nonce`: None if the field is null or missing.
    """

    module_id: str
    timestamp: int
    pcrs: Mapping[int, bytes]
    certificate: bytes
    cabundle: tuple[bytes, ...]
    public_key: bytes | None
    user_data: bytes | None
    nonce: bytes | None

    @property
    def machine(self) -> str:
        """The machine that runs the enclave. AWS names an enclave `INSTANCE-encNUMBER`."""
        return self.module_id.partition("-enc")[0]

    @property
    def time(self) -> datetime:
        """The time at which the security module made the document, by its own clock."""
        return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=self.timestamp)

    @classmethod
    def parse(cls, payload: bytes) -> Document:
        """Parse a payload.

        Raises `AttestationInvalid` with a rule `Cbor...`, `Field...` or `Pcr...`.
        """
        fields = value_of(_to_definite_map(payload), "payload")
        if not isinstance(fields, dict):
            raise AttestationInvalid(
                "FieldType",
                "the payload has the wrong type",
                got=type(fields).__name__,
                expected="a map",
            )
        for name in fields:
            if name not in (*NEEDED, *OPTIONAL):
                raise AttestationInvalid(
                    "FieldUnknown", f"the payload has the unknown field {str(name)[:40]!r}"
                )
        for name in NEEDED:
            if fields.get(name) is None:
                raise AttestationInvalid("FieldMissing", f"{name} is missing", got="nothing")
        if fields["digest"] != DIGEST:
            raise AttestationInvalid(
                "FieldDigest",
                "digest names the wrong hash function",
                got=str(fields["digest"])[:40],
                expected=DIGEST,
            )
        module_id, timestamp = fields["module_id"], fields["timestamp"]
        if not isinstance(module_id, str) or not 0 < len(module_id) <= MAX_MODULE_ID:
            raise AttestationInvalid("FieldType", "module_id is invalid", expected="a short text")
        if type(timestamp) is not int or not 0 < timestamp < MAX_TIMESTAMP:
            raise AttestationInvalid(
                "FieldType", "timestamp is invalid", expected="milliseconds since 1970"
            )
        bundle = fields["cabundle"]
        if not isinstance(bundle, list) or not 0 < len(bundle) <= MAX_BUNDLE:
            raise AttestationInvalid(
                "FieldType", "cabundle is invalid", expected=f"1 to {MAX_BUNDLE} certificates"
            )
        return cls(
            module_id,
            timestamp,
            _read_pcrs(fields["pcrs"]),
            _read_bytes("certificate", fields["certificate"], 1, MAX_CERTIFICATE),
            tuple(_read_bytes("cabundle", each, 1, MAX_CERTIFICATE) for each in bundle),
            *(_read_optional_bytes(name, fields.get(name)) for name in OPTIONAL),
        )


def _to_definite_map(payload: bytes) -> bytes:
    """Return the payload with a definite length for its outermost map."""
    if payload[:1] != _INDEFINITE_MAP:
        return payload
    if payload[-1:] != _BREAK:
        raise AttestationInvalid("CborTruncated", "payload: its map lacks the closing break byte")
    # A map of indefinite length does not state its number of entries. AWS always writes all nine
    # entries, with null for the empty ones. So read the map as one of nine entries. A map with
    # fewer entries is then refused as truncated, and a map with more entries for its trailing
    # bytes.
    field_count = len(NEEDED) + len(OPTIONAL)
    return bytes([0xA0 + field_count]) + payload[1:-1]


def _read_pcrs(value: Any) -> Mapping[int, bytes]:
    if not isinstance(value, dict) or not 0 < len(value) <= MAX_PCRS:
        raise AttestationInvalid(
            "FieldType", "pcrs is invalid", expected=f"a map of 1 to {MAX_PCRS} PCRs"
        )
    for index, pcr in value.items():
        if type(index) is not int or not 0 <= index < MAX_PCRS:
            raise AttestationInvalid(
                "FieldType", "pcrs has an invalid index", expected=f"an index below {MAX_PCRS}"
            )
        if not isinstance(pcr, bytes) or len(pcr) != PCR_BYTES:
            got = f"{len(pcr)} bytes" if isinstance(pcr, bytes) else type(pcr).__name__
            raise AttestationInvalid(
                "PcrSize", f"PCR{index} is invalid", got=got, expected=f"{PCR_BYTES} bytes"
            )
    return MappingProxyType(value)


def _read_optional_bytes(name: str, value: Any) -> bytes | None:
    return None if value is None else _read_bytes(name, value, 0, MAX_OPTIONAL)


def _read_bytes(name: str, value: Any, min_size: int, max_size: int) -> bytes:
    if not isinstance(value, bytes):
        raise AttestationInvalid(
            "FieldType", f"{name} has the wrong type", got=type(value).__name__, expected="bytes"
        )
    if not min_size <= len(value) <= max_size:
        raise AttestationInvalid(
            "FieldSize",
            f"{name} has the wrong size",
            got=f"{len(value)} bytes",
            expected=f"{min_size} to {max_size}",
        )
    return value
