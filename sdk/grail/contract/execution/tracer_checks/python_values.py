"""The Python values that placeholders stand for, and the outside code that works with them."""

from __future__ import annotations

import traceback
from types import FrameType

from grail.contract.datatypes.bytes32.traced import Bytes32, Split
from grail.contract.datatypes.composites.containers import PackedList
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.list_fields import Cells
from grail.contract.datatypes.values import Condition, Number, Text
from grail.contract.execution.tracer_checks.caught_errors import is_displaying
from grail.contract.reflection import source
from grail.runtime.code_origin import (
    OURS,
    find_origin,
)

Line = tuple[str, int]

PLACEHOLDERS = (Number, Condition, Text, Bytes32, Choice, Cells, PackedList)
"""The classes that stand for a type of Python. Owners, tokens and hashes are opaque everywhere."""

_SCALAR_EXAMPLES: dict[type, object] = {Number: 1, Condition: True, Text: "1", Bytes32: bytes(32)}

_ATTRIBUTE_HOOKS = frozenset(
    {"Hooks.attribute", "read_attribute", "wrap_introspection.<locals>.inspect_or_fork"}
)
"""The functions of `merging` that read an attribute on behalf of rewritten code."""


def list_examples(placeholder: object) -> list[object]:
    """Return Python values of a placeholder's type. Each member of an enum has own attributes."""
    kind = type(placeholder)
    if issubclass(kind, Choice):
        return list(kind.ENUM)
    if issubclass(kind, Cells | PackedList):
        return [[]]
    return [example for base, example in _SCALAR_EXAMPLES.items() if issubclass(kind, base)]


def is_arbitrary_string(value: object) -> bool:
    """Return whether a value is a `str` or `Bytes32` that is not one of the code's constants."""
    if not isinstance(value, Text | Bytes32) or vars(value).get("merged_at"):
        return False
    if isinstance(value, Split):
        # The public `pieces` would add range checks to the trace.
        return not all(piece.unchecked.is_constant for piece in value._pieces)  # noqa: SLF001
    return not value.field.is_constant


def find_outside_caller(frame: FrameType) -> FrameType | None:
    """Return the frame of the app or library for which this one works, which may be itself.

    Returns None if it works for the SDK, or only displays a value.
    """
    for caller, _ in traceback.walk_stack(frame):
        module = caller.f_globals.get("__name__") or ""
        if not source.is_foreign(module, caller.f_code.co_filename):
            return None if is_displaying(frame) else caller
        if find_origin(module) in OURS and caller.f_code.co_qualname not in _ATTRIBUTE_HOOKS:
            break
    return None


def get_line(frame: FrameType) -> Line:
    """Return the file and the line that a frame is running."""
    return frame.f_code.co_filename, frame.f_lineno
