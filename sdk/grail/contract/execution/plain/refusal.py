"""The rejection of a call that runs as plain Python."""

from __future__ import annotations

import sys
import traceback
from collections.abc import Mapping
from inspect import CO_OPTIMIZED
from types import FrameType, TracebackType

from grail.calls.tracebacks import build_traceback
from grail.contract.datatypes.composites.enums import explain_missing_member
from grail.contract.execution.debug.messages import (
    add_zero_payout_hint,
    format_rejection_message,
    is_raised_by_author,
)
from grail.contract.execution.debug.recorded import record_call_inputs
from grail.contract.language.failed_operation import (
    format_comparison,
)
from grail.contract.language.running import NEGATIVE_ROOT, NO_ITEM, current_plain_call
from grail.errors import AmountTooLarge, InvalidInput, RefusalKind, Unsatisfied
from grail.runtime.code_origin import is_simulator_module
from grail.zk import location
from grail.zk.gadgets.wide import DIVISION_BY_ZERO
from grail.zk.refusal_kinds import classify_rule_message, insert_field_name

FailedComparison = tuple[int, str, int]
"""A comparison that failed: its left side, words such as "at least", and its right side."""


AMOUNT_OVERFLOW = "the amount in a coin does not fit 64 bits"


class IntOutOfRange(Unsatisfied, InvalidInput):
    """A plain `int` is negative or too large for its use.

    If it is computed, as by `math.isqrt(n) - 9`, the circuit rejects the call. If it is a constant,
    the class does not compile. A simulation cannot tell which, so this error has both types.
    """


class Refusal(Exception):
    """The app rejects a call. This is cheap to raise; `make_error` builds the user's exception.

    - `values`: the operands of the operation that failed, by their roles.
    - `field`: the field whose new value does not fit, if that is the cause.
    - `raised`: the author's exception, if a `raise` refuses.
    - `is_plain_int`: whether the user gets an `IntOutOfRange`.
    - `call`: the `PlainCall` that it ends.
    - `callers`: if another app has refused, the lines that led to it, the innermost first.
    """

    field = ""
    raised: Exception | None = None
    is_plain_int = False
    _is_asserted = False
    callers: tuple[tuple[str, int], ...] = ()
    _place: tuple[str, int] | None = None

    def __init__(
        self,
        message: str,
        values: Mapping[str, int] | None = None,
        compared: FailedComparison | None = None,
    ) -> None:
        self.message = message
        self.values = values or {}
        self.compared = compared
        self.call = current_plain_call.get()

    @property
    def words(self) -> str:
        """The message, without the numbers that failed."""
        return insert_field_name(self.message, self.field) if self.field else self.message

    @property
    def has_authors_message(self) -> bool:
        """Whether a `raise`, an `assert` or a `tx.require` of the app has made the message."""
        callee_names = [
            step.tb_next.tb_frame.f_code.co_name for step in self.steps[-1:] if step.tb_next
        ]
        is_from_author = self.raised is not None or self._is_asserted or callee_names == ["require"]
        return is_from_author and self.message != "does not hold"

    @property
    def kind(self) -> RefusalKind:
        """Why the app rejects the call."""
        return classify_rule_message(self.message)

    def __str__(self) -> str:
        text = self.words
        if self.compared:
            actual, relation, limit = self.compared
            text += ": " + format_comparison("", f"{actual:,}", relation, f"{limit:,}")
        return text

    def at(self, place: tuple[str, int]) -> Refusal:
        """Blame this file and line, for a rule that is checked after the method has ended."""
        self._place = place
        return self

    @property
    def steps(self) -> list[TracebackType]:
        """The steps of the traceback that are in the app's own code, the innermost last."""
        app_steps = []
        step = self.__traceback__
        while step is not None and not location.is_language_frame(step.tb_frame):
            step = step.tb_next  # the callers of the app
        while step is not None:
            if not location.is_language_frame(step.tb_frame):
                app_steps.append(step)
            step = step.tb_next
        return app_steps

    @property
    def place(self) -> tuple[str, int]:
        """The file and line of the app's code that rejects the call."""
        return self._find_blamed_line(self.steps)

    def _find_blamed_line(self, steps: list[TracebackType]) -> tuple[str, int]:
        if self._place is None and steps:
            return steps[-1].tb_frame.f_code.co_filename, steps[-1].tb_lineno
        return self._place or ("", 0)

    def make_error(self) -> Unsatisfied:
        """Return the error for the user. Its traceback has the app's own frames."""
        text = str(self)
        values = {role: int(number) for role, number in self.values.items()}
        call = None if self.call is None else record_call_inputs(self.call)
        steps = self.steps
        if has_secrets := call is not None and call.has_secrets:
            assert call is not None
            redacted_text = call.replay.redact_message(self)
            text, values = (text, values) if redacted_text is None else (redacted_text, {})
        error = location.make_unsatisfied_error(
            text, *self._find_blamed_line(steps), values, kind=self.kind
        )
        add_zero_payout_hint(error, self.message)
        if self.callers:
            lines = (
                f"called at {location.format_location(*caller_line)}"
                for caller_line in self.callers
            )
            error.args = ("; ".join([error.args[0], *lines]),)
        if error.kind is RefusalKind.AMOUNT:
            error = AmountTooLarge(str(error), file=error.file, line=error.line, values=values)
        elif self.is_plain_int:
            error = IntOutOfRange(str(error), file=error.file, line=error.line, values=values)
            error.kind = self.kind
        error.__cause__ = None if has_secrets else self.raised  # its frames show their arguments
        if call is not None:
            error.call = call
            call.raised = steps
            error.__traceback__ = build_traceback(
                steps if steps and not has_secrets else call.steps()
            )
        return error


def convert_to_rejection(error: Exception) -> Refusal | None:
    """Return the rejection that a method's error stands for, or None if the error is a bug."""
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    if isinstance(error, AssertionError):
        rejection = Refusal(format_rejection_message(error))
        rejection._is_asserted = True  # noqa: SLF001 -- its own module
    elif is_raised_by_author(error):
        rejection = Refusal(format_rejection_message(error))
        rejection.raised = error
    elif isinstance(error, ValueError) and str(error).endswith((" not in list", " not in tuple")):
        rejection = Refusal("the value is not in the list")
    elif message := explain_missing_member(error):
        rejection = Refusal(message)
    elif message := _explain_builtin_error(error, frames[-1]):
        rejection = Refusal(message)
        rejection.raised = error
    else:
        return None
    rejection.__traceback__ = error.__traceback__
    error.__traceback__ = build_traceback(rejection.steps)
    return rejection


def _explain_builtin_error(error: Exception, frame: FrameType) -> str:
    """Return the message with which a circuit rejects a call where Python raises this, or ""."""
    is_list_field = "RAISES_LIST_ERRORS" in frame.f_globals
    if location.is_language_frame(frame) and not is_list_field:
        return ""  # a bug of the SDK
    match error:
        case IndexError() | KeyError():
            return NO_ITEM
        case OverflowError() if str(error).endswith("C ssize_t"):  # a position of `pop` or `insert`
            return NO_ITEM
        case ValueError() if str(error).startswith(("min() ", "max() ")):  # of an empty slice
            return NO_ITEM
        case ValueError() if str(error) == NEGATIVE_ROOT:
            return NEGATIVE_ROOT
        case ZeroDivisionError():
            return DIVISION_BY_ZERO
    return ""


def is_inspecting() -> bool:
    """Whether a value is only being inspected, as in a debugger, and not used by a method.

    Numbers and ids then act as Python's own do: they refuse nothing, and a quotient stays unused.
    """
    call = current_plain_call.get()
    if call is None or call.is_looking:
        return True
    frame = sys._getframe(1)  # noqa: SLF001 -- `inspect.stack()` is 1,000 times slower
    while frame.f_back and is_simulator_module(frame.f_globals.get("__name__")):
        frame = frame.f_back
    return not frame.f_code.co_flags & CO_OPTIMIZED  # what a debugger evaluates is no function
