"""Draws a link as a QR code, for a terminal and for a notebook."""

from __future__ import annotations

import io

from grail.display import Html, tag


def format_qr_code(link: str, encoding: str | None) -> str:
    """Return lines of block characters, or "" if an output with this encoding lacks them."""
    import segno  # only a shared page needs it

    lines = io.StringIO()
    segno.make_qr(link).terminal(lines, compact=True)
    try:
        lines.getvalue().encode(encoding or "utf-8")
    except UnicodeError:
        return ""
    return lines.getvalue().rstrip("\n")


def render_qr_code(link: str) -> Html:
    """Return an image that is black on white in any theme, and large enough for a projector."""
    import segno

    return tag("img", src=segno.make_qr(link).png_data_uri(scale=8), alt=f"QR code of {link}")
