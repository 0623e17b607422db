"""What a secret may look like where somebody wrote it down."""

from __future__ import annotations

import base64
from collections.abc import Iterator


def forms(secret: bytes) -> Iterator[bytes]:
    """Its bytes, and the texts that programs make of them."""
    yield from (secret, secret[::-1])
    for text in (secret.hex(), secret.hex().upper(), secret[::-1].hex(), str(list(secret))[1:-1]):
        yield text.encode()
    for shift in range(3):  # wherever it begins in what was encoded
        yield base64.b64encode(bytes(shift) + secret)[4:-4]
    for number in (int.from_bytes(secret, "big"), int.from_bytes(secret, "little")):
        yield str(number).encode()
        yield f"{number:x}".encode()
    yield repr(secret)[2:-1].encode()
