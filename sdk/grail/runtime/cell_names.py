"""Finds the notebook cell that a code object's file name stands for."""

from __future__ import annotations

import linecache
from typing import Any


def find_cell_name(file: str, shell: Any) -> str | None:
    """Return a name such as `Cell In[3]`, or None if the file is not a cell of this shell."""
    if format_code_name := getattr(getattr(shell, "compile", None), "format_code_name", None):
        return " ".join(format_code_name(file) or ()) or None
    # IPython 7, which Google Colab has, keeps no table of its cells' files.
    text = "".join(linecache.getlines(file)).strip()
    cells = getattr(getattr(shell, "history_manager", None), "input_hist_parsed", ())
    matching_cells = [number for number, cell in enumerate(cells) if text and cell.strip() == text]
    return f"Cell In[{matching_cells[-1]}]" if matching_cells else None
