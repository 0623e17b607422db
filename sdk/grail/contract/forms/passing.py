"""Converts the members and records that leave a method, or come from another app."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection
from enum import Enum
from functools import lru_cache
from typing import Any

from grail.contract.abi.results import mapped
from grail.contract.field_classes import FIELD_CLASSES
from grail.contract.forms import runs
from grail.contract.forms.enums import Choice
from grail.contract.forms.packed import PlainPacked, is_record, unpacked
from grail.contract.language.running import in_python
from grail.contract.values import misused
from grail.errors import InvalidInput
from grail.markup import is_member


def outgoing(value: Any, enums: Collection[type] | None, *, is_event: bool = False) -> Any:
    """Return a part of a result or an event with its type, if it is a member, a record or None.

    A member of an `IntEnum` or a `StrEnum` stays a number or a text, unless its enum is among the
    app's `enums`, or these are None. In a result, a `NamedTuple` stays a tuple.
    """
    if isinstance(value, int | str) and type(type(value)) is type:  # the commonest case
        return value
    kind = runs.original(type(value))
    if is_member(value):
        if isinstance(value, int | str) and enums is not None and kind not in enums:
            return value
    elif value is None:
        kind = bool | None
    elif not (is_event or dataclasses.is_dataclass(kind)) or not is_record(kind):
        return value
    try:
        form = FIELD_CLASSES[kind] if isinstance(value, Enum) else _form(kind)
    except InvalidInput as error:
        misused(str(error), error.hint or "")
    stored = runs.assigned(form, value)
    return PlainPacked(form, *runs.elements([form], [stored])) if in_python.get() else stored


@lru_cache(256)
def _form(kind: Any) -> Any:
    return FIELD_CLASSES[kind]


def incoming(result: object) -> Any:
    """The reverse of `outgoing`, for the result of another app's method."""

    def one(value: Any) -> Any:
        if isinstance(value, Choice) and value.field.is_constant:
            return value.member_at(value.field.value)
        return unpacked(value)

    return mapped(result, one)


def own_members(value: Any) -> Any:
    """Return what a plain run has read of another app, with its own copy of each enum."""
    if isinstance(value, Enum):
        return runs.member_in(runs.in_this_run(runs.original(type(value))), value)
    return mapped(value, own_members) if isinstance(value, tuple) else value
