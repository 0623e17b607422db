"""Warns of a Python that the compiler's tests have not run on."""

from __future__ import annotations

import sys

from grail.calls import user_warnings

NEWEST_TESTED_PYTHON = 3, 15


def warn_if_python_is_untested() -> None:
    """Warn that the compiler's checks may miss a lost rule."""
    if sys.version_info[:2] > NEWEST_TESTED_PYTHON:
        running = ".".join(map(str, sys.version_info[:2]))
        tested = ".".join(map(str, NEWEST_TESTED_PYTHON))
        message = (
            f"this version of Grail Pro is tested up to Python {tested}, but this is Python "
            f"{running}. Its compiler reads Python's bytecode, so an app may lose a rule without "
            f"an error. Hint: deploy with Python {tested}, or upgrade Grail Pro"
        )
        user_warnings.warn(UserWarning(message))
