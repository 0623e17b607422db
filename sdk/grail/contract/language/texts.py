"""Short texts as the numbers that an app stores."""

from __future__ import annotations

from grail.errors import InvalidInput

MAX_TEXT = 31
"""Maximum number of bytes in a text. Texts are stored as ids, which have 253 bits."""


def text_number(text: str) -> int:
    """Convert a short text to a number. Raises `InvalidInput` for a text that does not fit."""
    try:
        raw = text.encode()
    except UnicodeEncodeError:
        raise InvalidInput(
            f"got a text that is not valid Unicode: {text!a:.40}",
            hint="it has half of a surrogate pair; read the text as UTF-8",
        ) from None
    if len(raw) > MAX_TEXT or "\0" in text:
        raise InvalidInput(
            f"got a text of {len(raw)} bytes: {text!r:.40}",
            hint=f"use at most {MAX_TEXT} bytes and no NUL; keep longer texts outside the app",
        )
    return int.from_bytes(raw, "big")


def text_of(number: int) -> str:
    """Convert a number back to its text.

    A dishonest prover can give a number that is no text. That becomes 64 hexadecimal digits, which
    are too long for a text, so it cannot pass for somebody else's.
    """
    text = number.to_bytes(32, "big").lstrip(b"\0").decode(errors="ignore")
    is_text = "\0" not in text and number == int.from_bytes(text.encode()[:MAX_TEXT])
    return text if is_text else f"{number:064x}"
