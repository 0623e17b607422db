"""The refusal of a call that runs as plain Python."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from inspect import CO_OPTIMIZED
from types import TracebackType

from grail.contract.values import in_python
from grail.errors import Unsatisfied
from grail.zk import location

Compared = tuple[int, str, int]
"""A comparison that failed: its left side, words such as "at least", and its right side."""


class Refusal(Exception):
    """The app refuses a call. This is cheap to raise; `error` makes what a user sees.

    - `values`: the operands of the operation that failed, by their roles.
    - `field`: the field whose new value does not fit, if that is the cause.
    """

    field = ""
    _place: tuple[str, int] | None = None

    def __init__(
        self,
        message: str,
        values: Mapping[str, int] | None = None,
        compared: Compared | None = None,
    ) -> None:
        self.message, self.values, self.compared = message, values or {}, compared

    def __str__(self) -> str:
        text = self.message
        if self.field:
            text = text.replace("the number", f"the field {self.field}", 1)
        if self.compared:
            got, expected, limit = self.compared
            text += f": got {got:,}, expected {f'{expected} {limit:,}'.lstrip()}"
        return text

    def at(self, place: tuple[str, int]) -> Refusal:
        """Blame this file and line, for a rule that is checked after the method has ended."""
        self._place = place
        return self

    @property
    def step(self) -> TracebackType | None:
        """The innermost step of the traceback that is in the app's own code."""
        found, step = None, self.__traceback__
        while step is not None and not location.is_of_language(step.tb_frame):
            step = step.tb_next  # the callers of the app
        while step is not None:
            found = found if location.is_of_language(step.tb_frame) else step
            step = step.tb_next
        return found

    @property
    def place(self) -> tuple[str, int]:
        """The file and line of the app's code that refuses."""
        if self._place is None and (step := self.step):
            return step.tb_frame.f_code.co_filename, step.tb_lineno
        return self._place or ("", 0)

    def error(self) -> Unsatisfied:
        """Return the error for the user."""
        values = {role: int(number) for role, number in self.values.items()}
        return location.unsatisfied(str(self), *self.place, values)


def is_looking() -> bool:
    """Whether a person only looks at a value, as in a debugger, and no method computes with it.

    Numbers and ids then act as Python's own do: they refuse nothing, and a quotient stays unused.
    """
    call = in_python.get()
    if call is None or call.is_looking:
        return True
    frame = sys._getframe(1)  # noqa: SLF001 -- `inspect.stack()` is 1,000 times slower
    while frame.f_back and frame.f_code.co_filename.startswith(_HERE):
        frame = frame.f_back
    return not frame.f_code.co_flags & CO_OPTIMIZED  # what a debugger evaluates is no function


_HERE = __file__.removesuffix("refusal.py")
