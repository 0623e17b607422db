"""Paths for reports and stored files, which are the same on each system."""

import os
from pathlib import Path


def format_relative_path(path: Path | str, folder: Path | str) -> str:
    """Return a path as seen from a folder, with slashes. On another drive, it stays as it is."""
    try:
        return Path(os.path.relpath(path, folder)).as_posix()
    except ValueError:
        return Path(path).as_posix()
