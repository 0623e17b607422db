"""Selects this system's calls for files and processes. Both modules have the same functions."""

import sys

if sys.platform == "win32":
    from grail.storage import on_windows as system
else:
    from grail.storage import on_posix as system

__all__ = ["system"]
