"""Identifies a notebook's cells: by a code object's file name, or by the front end's request."""

from __future__ import annotations

import linecache
from typing import Any


def read_request_metadata(shell: Any) -> dict[str, Any]:
    """Return what the front end has sent with the running cell."""
    try:
        return shell.get_parent().get("metadata") or {}
    except (AttributeError, LookupError):  # a terminal, or a kernel before its first request
        return {}


def read_cell_id(shell: Any) -> str | None:
    """Return the id of the running cell, as JupyterLab, VS Code or Colab sends it."""
    metadata = read_request_metadata(shell)
    cell_id = metadata.get("cellId") or (metadata.get("colab") or {}).get("cell_id")
    return str(cell_id) if cell_id else None


def find_cell_name(file: str, shell: Any) -> str | None:
    """Return a name such as `Cell In[3]`, or None if the file is not a cell of this shell."""
    if format_code_name := getattr(getattr(shell, "compile", None), "format_code_name", None):
        return " ".join(format_code_name(file) or ()) or None
    # IPython 7, which Google Colab has, keeps no table of its cells' files.
    text = "".join(linecache.getlines(file)).strip()
    cells = getattr(getattr(shell, "history_manager", None), "input_hist_parsed", ())
    matching_cells = [number for number, cell in enumerate(cells) if text and cell.strip() == text]
    return f"Cell In[{matching_cells[-1]}]" if matching_cells else None
