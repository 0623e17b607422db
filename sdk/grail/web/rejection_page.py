"""The page for a request that is rejected before any view runs, such as one with an old link.

It has its own few styles, because the web UI's style sheet is only served with a valid link.
"""

from __future__ import annotations

import base64
import hashlib

from starlette.responses import HTMLResponse

from grail.display import Html, tag

_STYLE = (
    ":root{color-scheme:light dark}"
    "body{font:1rem/1.5 system-ui,sans-serif;max-width:32rem;margin:15vh auto;padding:0 1.25rem}"
    "h1{font-size:1.4rem;line-height:1.25}"
    "h1::first-letter,p::first-letter{text-transform:uppercase}"
)

REJECTION_STYLE_HASH = (
    f"'sha256-{base64.b64encode(hashlib.sha256(_STYLE.encode()).digest()).decode()}'"
)
"""The source that a content security policy needs to allow this page's styles."""


def make_rejection_page(status: int, message: str, hint: str = "") -> HTMLResponse:
    """Return a response that shows a message, and what to do."""
    head = tag(
        "head",
        tag("meta", charset="utf-8"),
        tag("meta", name="viewport", content="width=device-width"),
        tag("title", "Grail Pro"),
        tag("style", Html(_STYLE)),
    )
    body = tag("body", tag("main", tag("h1", message), tag("p", hint) if hint else ""))
    return HTMLResponse(f"<!doctype html>{tag('html', head, body, lang='en')}", status)
