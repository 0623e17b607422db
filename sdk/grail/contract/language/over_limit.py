"""The error of a class that is correct, but too large for a chain."""

from __future__ import annotations

from grail.errors import InvalidInput


class OverLimit(InvalidInput):
    """A class exceeds a limit of the protocol or the compiler. A simulation runs it anyway.

    Unlike `TooLarge`, it does not make the compiler try again with merged branches.
    """
