"""Repeats a user's value in an error message, cut to a readable length."""

from __future__ import annotations

import math
import reprlib
import sys

from grail.display import Renderable

SHOWN = 80
"""Maximum number of characters of the input that an error message repeats."""

MAX_PRINTED_BITS = int(sys.int_info.default_max_str_digits * math.log2(10))
"""Python raises `ValueError` instead of printing a longer integer."""


class _ShortRepr(reprlib.Repr):
    """A short version of `repr` for error messages.

    The `repr` of a `Renderable` object is a table, and a wallet would query the network to fill its
    table. So only the title of such an object is used.
    """

    def __init__(self) -> None:
        super().__init__()
        self.maxstring = self.maxlong = self.maxother = SHOWN

    def repr_int(self, value: int, level: int) -> str:
        if value.bit_length() > MAX_PRINTED_BITS:
            return f"about {'-' if value < 0 else ''}10^{round(math.log10(abs(value)))}"
        return super().repr_int(value, level)

    def repr_instance(self, value: object, level: int) -> str:
        if isinstance(value, Renderable):
            return value._title().partition("\n")[0]  # noqa: SLF001 -- the first line of its `repr`
        return super().repr_instance(value, level)


def format_input(value: object, most: int = SHOWN) -> str:
    """Return a truncated `repr` of the user's raw input, for an error message."""
    return _ShortRepr().repr(value)[:most]
