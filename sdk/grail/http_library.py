"""Imports httpx without its command-line tool, which takes 50 ms of CPU to load."""

from __future__ import annotations

import sys

__all__ = ["httpx"]

if "httpx" in sys.modules:
    import httpx
else:
    # None makes the import of `httpx._main` fail, and httpx works without that module.
    sys.modules["httpx._main"] = None  # type: ignore[assignment]
    try:
        import httpx
    finally:
        del sys.modules["httpx._main"]
