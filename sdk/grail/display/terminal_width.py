"""Measures, pads and wraps text by the columns that it takes in a terminal.

An East Asian character or an emoji takes two columns, and a combining mark none. The text must have
no control characters. ASCII text does not load wcwidth, which would slow the start of each command.
"""

from __future__ import annotations

import textwrap


def measure_width(text: str) -> int:
    """Return the number of columns that a text takes."""
    if text.isascii():
        return len(text)
    import wcwidth

    return wcwidth.wcswidth(text)


def pad_to_width(text: str, width: int, *, align_right: bool) -> str:
    """Add spaces to a text until it takes `width` columns."""
    padding = " " * (width - measure_width(text))
    return padding + text if align_right else text + padding


def wrap_to_width(text: str, width: int) -> list[str]:
    """Break a text into lines of `width` columns. There is at least one line."""
    columns = measure_width(text)
    if columns <= width:  # most cells fit, and wrapping is slow
        return [text.rstrip(" ")]
    if columns == len(text):
        return textwrap.wrap(text, width, break_long_words=False, break_on_hyphens=False) or [""]
    import wcwidth

    return wcwidth.wrap(text, width, break_long_words=False, break_on_hyphens=False) or [""]
