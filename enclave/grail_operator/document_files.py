"""Reads cards, charters, invites and proposals from the files in which people saved them."""

from __future__ import annotations

from pathlib import Path

from grail.commands.input_files import prefix_errors_with_path, read_file
from grail.errors import GrailError
from grail.protocol.founding.text import MAX_TEXT, Document, kind_of
from grail.user_input.text_files import decode_text


def read_document_text(source: Path | str) -> str:
    """Return a file's text, or `source` if that is a document itself. Raises `InvalidInput`."""
    if kind_of(str(source)) is not None:
        return str(source)
    return decode_text(read_file(Path(source), 2 * MAX_TEXT), str(source))


def read_document[D: Document](kind: type[D], source: Path | str, text: str | None = None) -> D:
    """Read a document. `text` is its text, if it was read before. Errors name the file."""
    text = read_document_text(source) if text is None else text
    if kind_of(str(source)) is not None:
        return kind.from_text(text)
    with prefix_errors_with_path(Path(source), GrailError):
        return kind.from_text(text)
