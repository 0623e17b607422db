"""Turns the bytes of a user's file into text."""

from __future__ import annotations

from typing import Literal

from grail.errors import InvalidInput


def decode_text(raw: bytes, name: str, errors: Literal["strict", "replace"] = "strict") -> str:
    """Decode text as editors and shells save it: UTF-8, UTF-16 or UTF-32, with or without a BOM.

    Raises `InvalidInput` for invalid bytes. The message starts with `name`, such as "the file", and
    quotes none of the content, which may be secret. `errors="replace"` turns invalid bytes into
    U+FFFD instead, and is only safe for a file of which nothing but ASCII numbers is used.
    """
    import json  # `grail --help` imports this module, and must start quickly

    try:
        return raw.decode(json.detect_encoding(raw), errors)
    except UnicodeDecodeError as exc:
        encoding = exc.encoding
        line = exc.object[: exc.start].decode(encoding, "replace").count("\n") + 1
    # Raised outside the handler, because a UnicodeDecodeError holds the whole content.
    raise InvalidInput(
        f"{name} is not text in {encoding.upper()}: line {line:,} has invalid bytes",
        hint="check that it is the right file, and save it as UTF-8",
    )
