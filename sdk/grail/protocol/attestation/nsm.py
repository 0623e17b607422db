"""Encodes requests to a Nitro enclave's security module, and decodes its answers.

The bytes are the same as those of AWS's own library (aws-nitro-enclaves-nsm-api, src/api/mod.rs). A
request without fields is a CBOR text with the request's name. Any other request is a map from this
name to a map of the fields, in the library's order. An answer has the same form, or is {"Error":
code}. AWS's device and the emulated module of a devnet use the same messages.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from grail.codec import decode_any_form, encode
from grail.errors import DecodeError, InvalidInput, Unavailable

MAX_REQUEST: Final = 0x1000
MAX_ANSWER: Final = 0x3000
MAX_FIELD: Final = 1_024
"""Maximum number of bytes of each of `user_data`, `nonce` and `public_key`."""

MAX_DEPTH: Final = 4

ERRORS: Final = (
    "Success",
    "InvalidArgument",
    "InvalidIndex",
    "InvalidResponse",
    "ReadOnlyIndex",
    "InvalidOperation",
    "BufferTooSmall",
    "InputTooLarge",
    "InternalError",
)
"""The security module's error codes."""

DESCRIBE: Final = "DescribeNSM"
RANDOM: Final = "GetRandom"


def request(name: str, fields: Mapping[str, Any] | None = None) -> bytes:
    """Return the bytes of a request. Raises `InvalidInput` if they are too long for the module."""
    raw = encode(name if fields is None else {name: dict(fields)}, any_order=True)
    if len(raw) > MAX_REQUEST:
        raise InvalidInput(f"{name}: a request of {len(raw)} bytes, expected at most {MAX_REQUEST}")
    return raw


def attestation(nonce: bytes | None, public_key: bytes | None, user_data: bytes | None) -> bytes:
    """Return the request for an attestation document.

    Raises `InvalidInput` if a field has more than 1,024 bytes.
    """
    fields = {"user_data": user_data, "nonce": nonce, "public_key": public_key}
    for name, value in fields.items():
        if value is not None and len(value) > MAX_FIELD:
            raise InvalidInput(f"{name}: got {len(value)} bytes, expected at most {MAX_FIELD}")
    return request("Attestation", fields)


def answer(raw: bytes, name: str) -> Mapping[str, Any]:
    """Return the fields of the answer to the request `name`.

    The result is empty if there are no fields. Raises `Unavailable` if the module reports an error,
    and `DecodeError` if the answer is malformed or belongs to another request.
    """
    value = decode_any_form(raw, max_bytes=MAX_ANSWER, max_depth=MAX_DEPTH)
    if value == name:
        return {}
    if isinstance(value, dict) and len(value) == 1:
        ((kind, fields),) = value.items()
        if kind == "Error" and isinstance(fields, str):
            raise Unavailable(
                f"security module: {name}: {fields if fields in ERRORS else 'an unknown error'}",
                hint="if the error is InvalidArgument or InputTooLarge, correct the request",
            )
        if kind == name and isinstance(fields, dict):
            return fields
    raise DecodeError(f"security module: this is not an answer to {name}")


@dataclass(frozen=True, slots=True)
class Description:
    """A security module's description of itself.

    `locked` has the indexes of the locked PCRs. Attestation documents contain only locked PCRs.
    """

    module_id: str
    version: tuple[int, int, int]
    max_pcrs: int
    locked: tuple[int, ...]
    digest: str


_VERSION: Final = ("version_major", "version_minor", "version_patch")


def description(fields: Mapping[str, Any]) -> Description:
    """Read the answer to `DescribeNSM`. Raises `DecodeError`."""
    major, minor, patch = (number(fields, name) for name in _VERSION)
    locked = fields.get("locked_pcrs")
    if not isinstance(locked, list) or any(type(index) is not int for index in locked):
        raise DecodeError("security module: locked_pcrs is not a list of numbers")
    return Description(
        text(fields, "module_id"),
        (major, minor, patch),
        number(fields, "max_pcrs"),
        tuple(locked),
        text(fields, "digest"),
    )


def number(fields: Mapping[str, Any], name: str) -> int:
    """Return a field that must be a number. Raises `DecodeError`."""
    value = fields.get(name)
    if type(value) is not int:
        raise DecodeError(f"security module: {name} is not a number")
    return value


def text(fields: Mapping[str, Any], name: str) -> str:
    """Return a field that must be text. Raises `DecodeError`."""
    value = fields.get(name)
    if not isinstance(value, str):
        raise DecodeError(f"security module: {name} is not a text")
    return value


def octets(fields: Mapping[str, Any], name: str) -> bytes:
    """Return a field that must be bytes, and not empty. Raises `DecodeError`."""
    value = fields.get(name)
    if not isinstance(value, bytes) or not value:
        raise DecodeError(f"security module: {name} is empty or not a byte string")
    return value
