"""Encrypts a data key for an enclave as AWS KMS does: CMS EnvelopedData (RFC 5652) in BER."""

from __future__ import annotations

import secrets
from typing import Final

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.padding import PKCS7

from grail_enclave.kms.envelope import AES_256_CBC, ENVELOPED_DATA, RSAES_OAEP, oaep

CHUNK_BYTES: Final = 1_000
"""AWS splits the encrypted content into parts of this many bytes."""


def encode_ber(tag: int, *parts: bytes) -> bytes:
    """Encode a BER value with its length."""
    body = b"".join(parts)
    size = len(body)
    size_bytes = size.to_bytes(2, "big").lstrip(b"\0")
    length_field = bytes([size]) if size < 0x80 else bytes([0x80 + len(size_bytes)]) + size_bytes
    return bytes([tag]) + length_field + body


def encode_indefinite_ber(tag: int, *parts: bytes) -> bytes:
    """Encode a BER value of indefinite length. Two zero bytes mark its end."""
    return bytes([tag, 0x80]) + b"".join(parts) + b"\0\0"


SHA_256: Final = encode_ber(0x30, encode_ber(6, bytes.fromhex("608648016503040201")), encode_ber(5))
MGF1_SHA_256: Final = encode_ber(0x30, encode_ber(6, bytes.fromhex("2a864886f70d010108")), SHA_256)
DATA_OID: Final = encode_ber(6, bytes.fromhex("2a864886f70d010701"))
VERSION: Final = encode_ber(2, b"\2")


def encrypt_envelope(data: bytes, recipient_key: RSAPublicKey) -> bytes:
    """Encrypt data to an RSA key."""
    key = secrets.token_bytes(32)
    iv = secrets.token_bytes(16)
    padder = PKCS7(128).padder()
    encryptor = Cipher(algorithms.AES256(key), modes.CBC(iv)).encryptor()
    content = encryptor.update(padder.update(data) + padder.finalize()) + encryptor.finalize()
    parts = [
        encode_ber(4, content[offset : offset + CHUNK_BYTES])
        for offset in range(0, len(content), CHUNK_BYTES)
    ]
    wrap_algorithm = encode_ber(
        0x30,
        encode_ber(6, RSAES_OAEP),
        encode_ber(0x30, encode_ber(0xA0, SHA_256), encode_ber(0xA1, MGF1_SHA_256)),
    )
    identifier = encode_ber(0x80, secrets.token_bytes(32))
    recipient = encode_ber(
        0x30, VERSION, identifier, wrap_algorithm, encode_ber(4, recipient_key.encrypt(key, oaep()))
    )
    cipher = encode_ber(0x30, encode_ber(6, AES_256_CBC), encode_ber(4, iv))
    content_info = encode_indefinite_ber(
        0x30, DATA_OID, cipher, encode_indefinite_ber(0xA0, *parts)
    )
    body = encode_indefinite_ber(0x30, VERSION, encode_ber(0x31, recipient), content_info)
    return encode_indefinite_ber(
        0x30, encode_ber(6, ENVELOPED_DATA), encode_indefinite_ber(0xA0, body)
    )
