"""Fails early on systems other than Linux, where a devnet cannot run."""

from __future__ import annotations

import platform

from grail.errors import Unavailable


def require_linux() -> None:
    """Raise `Unavailable` on any system but Linux. The hint names the alternatives."""
    if (system := platform.system()) == "Linux":
        return
    alternatives = (
        "grail.simulate()" if system == "Windows" else "grail.simulate() and grail.local()"
    )
    linux_environments = "WSL or Docker" if system == "Windows" else "Docker"
    raise Unavailable(
        f"a devnet needs Linux, and this is {'macOS' if system == 'Darwin' else system}",
        hint=f"use {alternatives} here; a devnet runs in {linux_environments}: "
        "see docs/how-to/containers.md",
    )
