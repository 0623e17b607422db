"""What the checks find in code that compiles: doubts, which warn, and flaws, which stop a deploy.

A flaw is no compile error, because an app that was deployed with it must still open with its class.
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

    def format_warning(self) -> str:
        """Return the warning's message, with its line and its hint."""
        return f"{location.format_location(*self.line)}: {self.what}. Hint: {self.hint}"

    def make_error(self) -> InvalidInput:
        """Return the compile error for this code, once it is known to be wrong."""
        return InvalidInput(f"{location.format_location(*self.line)}: {self.what}", hint=self.hint)


class Flaw(Doubt):
    """A certain mistake, such as a lost rule. A new deploy is rejected; other uses only warn."""

    __slots__ = ()


class Leak(Flaw):
    """A flaw that shows a private value. Its warning is a `PrivacyWarning`."""

    __slots__ = ()
