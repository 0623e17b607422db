"""The form in which people pass on cards, charters, invites and proposals: one line of text.

    text = "grail-" || kind || ":" || base64url(bytes || first 4 bytes of their SHA-256)
    bytes = canonical CBOR ["grail/" || kind || "/1", fields]

Line breaks and spaces in a text are ignored, since mail programs and chats add them.
"""

from __future__ import annotations

import base64
import hashlib
import re
from functools import cached_property
from typing import ClassVar, Final, Self

from grail.codec import decode, encode
from grail.errors import DecodeError, TooLarge, TooNew
from grail.wire import Serializable

MAX_BYTES: Final = 1_000_000
"""Maximum size of a document. A charter of 16 operators has about 30,000 bytes."""

MAX_TEXT: Final = 2 * MAX_BYTES
CHECKSUM: Final = 4

_TEXT = re.compile(r"grail-([a-z]{1,16}):(.*)")
_AROUND = "\ufeff\"'`<>"


class Document(Serializable):
    """A dataclass that has a form as bytes and a form as text. `KIND` is its name in both."""

    KIND: ClassVar[str]

    def serialize(self) -> bytes:
        """Return the canonical bytes."""
        return encode([f"grail/{self.KIND}/1", self.fields()])

    @classmethod
    def parse(cls, raw: bytes) -> Self:
        """Read the bytes. Raises `DecodeError`, or the constructor's errors."""
        value, expected = decode(raw, max_bytes=MAX_BYTES), f"grail/{cls.KIND}/1"
        if not isinstance(value, list) or len(value) != 2 or not isinstance(value[0], str):
            raise DecodeError(f"this is not a {cls.KIND}")
        if value[0].startswith(f"grail/{cls.KIND}/"):
            TooNew.check(cls.KIND, value[0][:40], expected)
        if value[0] != expected:
            raise DecodeError(f"got {value[0][:40]!r}, expected {expected}")
        return cls.from_fields(value[1])

    @cached_property
    def digest(self) -> bytes:
        """The SHA-256 of the bytes."""
        return hashlib.sha256(self.serialize()).digest()

    @property
    def fingerprint(self) -> str:
        """The first 128 bits of the digest, for people to compare."""
        return self.digest[:16].hex(" ", 2)

    def text(self) -> str:
        """Return the line of text."""
        body = base64.urlsafe_b64encode(self.serialize() + self.digest[:CHECKSUM])
        return f"grail-{self.KIND}:{body.decode().rstrip('=')}"

    @classmethod
    def from_text(cls, text: str) -> Self:
        """Read a text. Raises `DecodeError`, or the constructor's errors."""
        kind, body = _split_kind_and_body(text, cls.KIND)
        if kind != cls.KIND:
            raise DecodeError(f"got the text of a {kind}, expected that of a {cls.KIND}")
        try:
            raw = base64.b64decode(body + "=" * (-len(body) % 4), b"-_", validate=True)
        except ValueError:
            raw = b""
        if hashlib.sha256(raw[:-CHECKSUM]).digest()[:CHECKSUM] != raw[-CHECKSUM:]:
            raise DecodeError(
                f"the {kind} is truncated or modified: its checksum is wrong",
                hint=f"copy all of the {kind}, and nothing else",
            )
        return cls.parse(raw[:-CHECKSUM])


def kind_of(text: str) -> str | None:
    """Return the kind of a text, such as "invite", or None if it is no such text."""
    match = _TEXT.match(_strip_formatting(text[:200]))
    return None if match is None else match[1]


def _split_kind_and_body(text: str, expected: str) -> tuple[str, str]:
    if len(text) > MAX_TEXT:
        raise TooLarge(f"{expected}: got {len(text):,} characters, expected at most {MAX_TEXT:,}")
    match = _TEXT.fullmatch(_strip_formatting(text))
    if match is None:
        # The text is not quoted: somebody may have given the file of a secret key.
        got = "another text" if text.strip() else "nothing"
        raise DecodeError(f"got {got}, expected a text that begins with grail-{expected}:")
    return match[1], match[2]


def _strip_formatting(text: str) -> str:
    return "".join(text.split()).strip(_AROUND)
