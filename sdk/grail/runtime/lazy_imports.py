"""Lets a central module postpone its imports on Python 3.15 (PEP 810). Older Pythons ignore it.

A module sets `__lazy_modules__ = NON_STANDARD_MODULES` above its other imports. Each of these then
runs when its name is first used. So such a module must not import another only for its side effect.

Use it only where `make bench ONLY=process` gains. Never use it in a module of the enclave,
whose image has only the files that its imports have loaded.
"""

from __future__ import annotations

import sys
from typing import Final


class _NonStandardModules:
    """A list of names in each module would repeat its imports, and go stale."""

    def __contains__(self, name: str) -> bool:
        # Most standard modules are loaded anyway, and `dataclasses` must see the real `ClassVar`.
        return name.partition(".")[0] not in sys.stdlib_module_names


NON_STANDARD_MODULES: Final = _NonStandardModules()
