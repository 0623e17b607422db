"""A form that can give a wrong result, where no check can tell whether it does.

Released versions compiled such forms, and many are right. So they get a warning, not a refusal.
"""

from __future__ import annotations

from typing import NamedTuple

from grail.errors import InvalidInput
from grail.zk import location


class Doubt(NamedTuple):
    """The file and line of a form, what may be wrong with it, and what to write instead."""

    line: tuple[str, int]
    what: str
    instead: str

    def refusal(self) -> InvalidInput:
        """Return the error for this form, once it is known to be wrong."""
        return InvalidInput(f"{location.place(*self.line)}: {self.what}", hint=self.instead)
