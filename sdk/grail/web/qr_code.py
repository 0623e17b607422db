"""Draws a link as a QR code, for a terminal and for a notebook."""

from __future__ import annotations

import io
import os
from typing import TextIO

from grail.display import Html, tag

# segno's blocks are the light modules. Themes redefine the first 16 colours, but not these two.
_WHITE_ON_BLACK = "\x1b[38;5;231;48;5;16m"
_RESET = "\x1b[0m"


def format_qr_code(link: str, output: TextIO | None) -> str:
    """Return lines of block characters, or "" if the output's encoding lacks them.

    For a terminal, each line sets its colours, so that the code is dark on light in any theme.
    """
    import segno  # only a shared page needs it

    drawing = io.StringIO()
    segno.make_qr(link).terminal(drawing, compact=True)
    try:
        drawing.getvalue().encode(getattr(output, "encoding", None) or "utf-8")
    except UnicodeError:
        return ""
    lines = drawing.getvalue().splitlines()
    if output is not None and output.isatty() and not os.environ.get("NO_COLOR"):
        lines = [f"{_WHITE_ON_BLACK}{line}{_RESET}" for line in lines]
    return "\n".join(lines)


def render_qr_code(link: str) -> Html:
    """Return an image that is black on white in any theme, and large enough for a projector."""
    import segno

    return tag("img", src=segno.make_qr(link).png_data_uri(scale=8), alt=f"QR code of {link}")
