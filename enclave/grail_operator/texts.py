"""Reads cards, charters, invites and proposals from the files in which people saved them."""

from __future__ import annotations

import codecs
from pathlib import Path
from typing import TypeVar

from grail.commands.input_files import prefix_errors_with_path, read_file
from grail.errors import GrailError
from grail.protocol.founding.text import MAX_TEXT, Document, kind_of

D = TypeVar("D", bound=Document)


def text_of(given: Path | str) -> str:
    """Return the text in a file, or `given` if that is such a text. Raises `InvalidInput`."""
    if kind_of(str(given)) is not None:
        return str(given)
    raw = read_file(Path(given), 2 * MAX_TEXT)
    is_wide = raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))  # as PowerShell saves
    return raw.decode("utf-16" if is_wide else "utf-8", errors="replace")


def read(kind: type[D], given: Path | str, text: str | None = None) -> D:
    """Read a document. `text` is its text, if it was read before. Errors name the file."""
    text = text_of(given) if text is None else text
    if kind_of(str(given)) is not None:
        return kind.from_text(text)
    with prefix_errors_with_path(Path(given), GrailError):
        return kind.from_text(text)
