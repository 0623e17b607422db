"""Warns of a Python that the compiler's tests have not run on."""

from __future__ import annotations

import sys
import warnings

NEWEST_TESTED_PYTHON = 3, 15


def warn_if_python_is_untested() -> None:
    """Warn that the checks may miss a lost rule. Python shows equal warnings of a line once."""
    if sys.version_info[:2] > NEWEST_TESTED_PYTHON:
        running, tested = (
            "{}.{}".format(*each) for each in (sys.version_info, NEWEST_TESTED_PYTHON)
        )
        warnings.warn(
            f"this version of Grail Pro is tested up to Python {tested}, but this is Python "
            f"{running}. Its compiler reads Python's bytecode, so an app may lose a rule without "
            f"an error. Hint: deploy with Python {tested}, or upgrade Grail Pro",
            stacklevel=1,
        )
