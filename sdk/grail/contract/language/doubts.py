"""Warnings about code that may give a wrong result, where no check can decide.

Many such forms are right, so they get a warning instead of an error.
"""

from __future__ import annotations

from typing import NamedTuple

from grail.errors import InvalidInput
from grail.zk import location


class Doubt(NamedTuple):
    """A compiler warning: the code's file and line, what may be wrong, and a hint."""

    line: tuple[str, int]
    what: str
    hint: str

    def make_error(self) -> InvalidInput:
        """Return the compile error for this code, once it is known to be wrong."""
        return InvalidInput(f"{location.place(*self.line)}: {self.what}", hint=self.hint)
