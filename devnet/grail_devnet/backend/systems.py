"""Says at once that a devnet cannot run on this system, before anything asks for Linux's tools."""

from __future__ import annotations

import platform

from grail.errors import Unavailable


def require_linux() -> None:
    """Raise `Unavailable` on macOS, Windows and other systems, with what does run there."""
    if (system := platform.system()) == "Linux":
        return
    here = "grail.simulate()" if system == "Windows" else "grail.simulate() and grail.local()"
    where = "WSL or Docker" if system == "Windows" else "Docker"
    raise Unavailable(
        f"a devnet needs Linux, and this is {'macOS' if system == 'Darwin' else system}",
        hint=f"use {here} here; a devnet runs in {where}: see docs/containers.md",
    )
