"""Fails early on systems other than Linux, where a devnet and an operator cannot run."""

from __future__ import annotations

import platform

from grail.errors import Unavailable


def require_linux(feature: str = "a devnet") -> None:
    """Raise `Unavailable` on any system but Linux. The hint names the alternatives."""
    if (system := platform.system()) == "Linux":
        return
    linux_environments = "WSL or Docker" if system == "Windows" else "Docker"
    raise Unavailable(
        f"{feature} needs Linux, and this is {'macOS' if system == 'Darwin' else system}",
        hint=f"use grail.simulate(), grail.local() or grail.join() here; {feature} runs in "
        f"{linux_environments}: see docs/how-to/containers.md",
    )
