"""The wording of advice for the web UI and the JSON API, stated beside its Python wording.

Hints are joined and edited as plain strings, so a wording is found again by its text.
"""

from __future__ import annotations

import re

_PLACEHOLDER = re.compile(r"\{(\w+)\}")

_WEB_WORDINGS: dict[str, str] = {}


def add_web_wording(text: str, *, web: str) -> str:
    """Return `text`, which web clients see as `web` in any hint or warning.

    Call it when a module is loaded. Both may have placeholders for `str.format`, such as `{name}`.
    In `text`, each stands once, and at neither end.
    """
    _WEB_WORDINGS[text] = web
    return text


def apply_web_wording(text: str) -> str:
    """Replace each registered text by its web wording. A longer text wins over its parts."""
    for wording in sorted(_WEB_WORDINGS, key=len, reverse=True):
        parts = enumerate(_PLACEHOLDER.split(wording))
        pattern = "".join(
            f"(?P<{part}>.+?)" if index % 2 else re.escape(part) for index, part in parts
        )
        text = re.sub(pattern, _PLACEHOLDER.sub(r"\\g<\1>", _WEB_WORDINGS[wording]), text)
    return text
