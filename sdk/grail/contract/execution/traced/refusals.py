"""The errors with which a traced method rejects a call."""

from __future__ import annotations

import traceback

from grail.contract.datatypes.composites.enums import explain_missing_member
from grail.contract.execution.debug.messages import format_rejection_message, is_raised_by_author
from grail.contract.language.texts import clean_message
from grail.zk import location


class RefusedHere(Exception):
    """Raised where a method rejects every call on this execution path."""

    def __init__(self, message: str, file: str, line: int) -> None:
        super().__init__(message)
        self.message = message
        self.file = file
        self.line = line


def convert_to_traced_rejection(error: Exception) -> RefusedHere | None:
    """Return the rejection that an error stands for, or None if the error is a bug."""
    if isinstance(error, AssertionError) or is_raised_by_author(error):
        frame, line = list(traceback.walk_tb(error.__traceback__))[-1]
        return RefusedHere(
            clean_message(format_rejection_message(error)), frame.f_code.co_filename, line
        )
    if isinstance(error, ValueError) and str(error).endswith((" not in list", " not in tuple")):
        return RefusedHere("the value is not in the list", *location.raised_at(error))
    if message := explain_missing_member(error):
        return RefusedHere(message, *location.raised_at(error))
    return error if isinstance(error, RefusedHere) else None
