"""Decrypts the answers that AWS's key service encrypts for an enclave.

An answer is a CMS EnvelopedData (RFC 5652). AWS writes BER with indefinite lengths, which libraries
for DER cannot read. The envelope has one recipient, and is encrypted by RSAES-OAEP (with SHA-256
for both hashes) and AES-256-CBC. Its content is one string, or is split into several strings.
"""

from __future__ import annotations

from typing import Final

from cryptography.hazmat.primitives.asymmetric import padding
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.padding import PKCS7

from grail.errors import DecodeError

MAX_ENVELOPE: Final = 65_536
MAX_DEPTH: Final = 16

ENVELOPED_DATA: Final = bytes.fromhex("2a864886f70d010703")
RSAES_OAEP: Final = bytes.fromhex("2a864886f70d010107")
AES_256_CBC: Final = bytes.fromhex("60864801650304012a")

_OCTETS, _OID, _SEQUENCE, _SET = 0x04, 0x06, 0x30, 0x31
_CONTEXT: Final = 0x80
_CONSTRUCTED: Final = 0x20

Node = tuple[int, "bytes | list[Node]"]
"""A BER value: its tag, and either its bytes or the values inside it."""


def parse_ber(raw: bytes) -> Node:
    """Parse bytes that contain exactly one value. Raises `DecodeError`."""
    if len(raw) > MAX_ENVELOPE:
        raise DecodeError(f"envelope: {len(raw)} bytes, expected at most {MAX_ENVELOPE}")
    node, end = _parse_node(raw, 0, len(raw), 0)
    if end != len(raw):
        raise DecodeError("envelope: extra bytes follow the encoded value")
    return node


def _parse_node(raw: bytes, offset: int, limit: int, depth: int) -> tuple[Node, int]:
    """Parse the value that begins at `offset`. Returns the value, and the position of its end."""
    if depth > MAX_DEPTH:
        raise DecodeError(f"envelope: nested deeper than {MAX_DEPTH}")
    if offset + 2 > limit:
        raise DecodeError("envelope: the data ends too early")
    tag, length_byte = raw[offset], raw[offset + 1]
    constructed = bool(tag & _CONSTRUCTED)
    start, end = offset + 2, limit
    if tag & 0x1F == 0x1F or (length_byte == 0x80 and not constructed):
        raise DecodeError(
            "envelope: got a multi-byte tag, or a primitive value of indefinite length"
        )
    if length_byte != 0x80:
        size = length_byte
        if length_byte > 0x80:
            start += length_byte - 0x80
            size = int.from_bytes(raw[offset + 2 : start], "big")
        end = start + size
        if end > limit:
            raise DecodeError("envelope: the data ends too early")
    if not constructed:
        return (tag, raw[start:end]), end
    children: list[Node] = []
    while length_byte == 0x80 or start < end:
        if length_byte == 0x80 and raw[start : start + 2] == b"\0\0":
            return (tag, children), start + 2
        child, start = _parse_node(raw, start, end, depth + 1)
        children.append(child)
    return (tag, children), end


def _get_children(node: Node, *tags: int) -> list[Node]:
    """Return the values inside a value that has one of these tags. Raises `DecodeError`."""
    tag, inner = node
    if tag not in tags or not isinstance(inner, list):
        raise DecodeError(f"envelope: got tag {tag:#x}, expected {tags[0]:#x}")
    return inner


def _read_octets(node: Node, tag: int) -> bytes:
    """Return the bytes of a string, which may be split into parts. Raises `DecodeError`."""
    actual_tag, inner = node
    if actual_tag == tag and isinstance(inner, bytes):
        return inner
    return b"".join(_read_octets(part, _OCTETS) for part in _get_children(node, tag | _CONSTRUCTED))


def read(raw: bytes) -> tuple[bytes, bytes, bytes]:
    """Return the encrypted key, the IV and the encrypted content. Raises `DecodeError`."""
    try:
        kind, outer = _get_children(parse_ber(raw), _SEQUENCE)
        (enveloped,) = _get_children(outer, 0xA0)
        _version, recipients, encrypted = _get_children(enveloped, _SEQUENCE)
        (recipient,) = _get_children(recipients, _SET)
        _version, _identifier, wrapping, key = _get_children(recipient, _SEQUENCE)
        _content_kind, algorithm, content = _get_children(encrypted, _SEQUENCE)
        cipher, iv = _get_children(algorithm, _SEQUENCE)
        oids = [
            _read_octets(each, _OID)
            for each in (kind, _get_children(wrapping, _SEQUENCE)[0], cipher)
        ]
        fields = (
            _read_octets(key, _OCTETS),
            _read_octets(iv, _OCTETS),
            _read_octets(content, _CONTEXT),
        )
    except (ValueError, IndexError) as exc:
        raise DecodeError(
            f"envelope: the structure is not that of an EnvelopedData: {exc}"
        ) from exc
    if oids != [ENVELOPED_DATA, RSAES_OAEP, AES_256_CBC]:
        raise DecodeError(
            f"envelope: got algorithms {', '.join(name.hex() for name in oids)}, "
            "expected EnvelopedData by RSAES-OAEP and AES-256-CBC"
        )
    return fields


def oaep() -> padding.OAEP:
    """Return the padding that the key service uses."""
    return padding.OAEP(padding.MGF1(SHA256()), SHA256(), None)


def decrypt(raw: bytes, key: RSAPrivateKey) -> bytes:
    """Decrypt an envelope with its recipient's key. Raises `DecodeError`."""
    wrapped, iv, content = read(raw)
    try:
        decryptor = Cipher(
            algorithms.AES256(key.decrypt(wrapped, oaep())), modes.CBC(iv)
        ).decryptor()
        padded = decryptor.update(content) + decryptor.finalize()
        unpadder = PKCS7(128).unpadder()
        return unpadder.update(padded) + unpadder.finalize()
    except ValueError as exc:
        raise DecodeError("envelope: it is not for this key, or was changed") from exc
