"""Decodes the files that people save: JSON, hex and Base64."""

from __future__ import annotations

import binascii
from collections import Counter
from collections.abc import Callable

from grail.errors import InvalidInput
from grail.user_input.pasted_text import joined
from grail.user_input.short_repr import SHOWN, format_input
from grail.user_input.text_files import decode_text


def decode_json_file(raw: bytes, parse_float: Callable[[str], object] = float) -> object:
    """Decode a JSON file in any encoding of `decode_text`. Raises `InvalidInput`."""
    import json  # `grail --help` imports this module, and must start quickly

    def reject_duplicate_keys(pairs: list[tuple[str, object]]) -> dict[str, object]:
        if len(mapping := dict(pairs)) < len(pairs):
            [(key, _)] = Counter(key for key, _ in pairs).most_common(1)
            raise InvalidInput(
                f"a JSON object has a duplicate key: {format_input(key)}",
                hint="delete one of the two",
            )
        return mapping

    text = decode_text(raw, "the file")
    try:
        return json.loads(text, object_pairs_hook=reject_duplicate_keys, parse_float=parse_float)
    except json.JSONDecodeError as exc:
        reason = f"{exc.msg}, line {exc.lineno}" if text.strip() else "it is empty"
        raise InvalidInput(f"not JSON: {reason}", hint="is it the right file?") from exc
    except InvalidInput:
        raise
    except (ValueError, RecursionError) as exc:
        raise InvalidInput(
            "the JSON has a number that is too long, or is nested too deeply"
        ) from exc


def saved_hex(raw: bytes) -> bytes:
    """Decode a file with hexadecimal text. Raises `InvalidInput`."""
    text = joined(decode_text(raw, "the file"))
    try:
        return binascii.unhexlify(text.removeprefix("0x").removeprefix("0X"))
    except ValueError as exc:
        raise InvalidInput(f"got {text[:SHOWN]!r}, expected hexadecimal digits") from exc


def saved_base64(text: str) -> bytes:
    """Decode base64, which may be wrapped, URL-safe or unpadded. Raises `InvalidInput`."""
    text = joined(text).replace("-", "+").replace("_", "/").rstrip("=")
    try:
        return binascii.a2b_base64(text + "=" * (-len(text) % 4), strict_mode=True)
    except ValueError as exc:
        raise InvalidInput(f"not base64: {exc}") from exc
