"""Converts the members and records that leave a method, or come from another app."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection
from enum import Enum
from functools import lru_cache
from typing import Any

from grail.contract.abi.results import map_leaves
from grail.contract.field_classes import FIELD_CLASSES
from grail.contract.forms import runs
from grail.contract.forms.enums import Choice
from grail.contract.forms.packed import PlainPacked, is_record, unpack_value
from grail.contract.language.running import current_plain_call
from grail.contract.values import misused
from grail.errors import InvalidInput
from grail.markup import is_enum_member


def pack_outgoing(value: Any, enums: Collection[type] | None, *, is_event: bool = False) -> Any:
    """Pack a part of a result or an event, if it is an enum's member, a record or None.

    A member of an `IntEnum` or a `StrEnum` stays a number or a text, unless its enum is among the
    app's `enums`, or these are None. In a result, a `NamedTuple` stays a tuple.
    """
    if isinstance(value, int | str) and type(type(value)) is type:  # the commonest case
        return value
    type_ = runs.get_original_class(type(value))
    if is_enum_member(value):
        if isinstance(value, int | str) and enums is not None and type_ not in enums:
            return value
    elif value is None:
        type_ = bool | None
    elif not (is_event or dataclasses.is_dataclass(type_)) or not is_record(type_):
        return value
    try:
        field_class = FIELD_CLASSES[type_] if isinstance(value, Enum) else _get_field_class(type_)
    except InvalidInput as error:
        misused(str(error), error.hint or "")
    stored = runs.convert_for_field(field_class, value)
    return (
        PlainPacked(field_class, *runs.to_stored_elements([field_class], [stored]))
        if current_plain_call.get()
        else stored
    )


@lru_cache(256)
def _get_field_class(type_: Any) -> Any:
    return FIELD_CLASSES[type_]


def unpack_incoming(result: object) -> Any:
    """The reverse of `pack_outgoing`, for the result of another app's method."""

    def unpack_leaf(value: Any) -> Any:
        if isinstance(value, Choice) and value.field.is_constant:
            return value.member_at(value.field.value)
        return unpack_value(value)

    return map_leaves(result, unpack_leaf)


def localize_enum_members(value: Any) -> Any:
    """Convert the enum members from another app to this concrete run's copies of them."""
    if isinstance(value, Enum):
        return runs.member_in(runs.get_class_for_run(runs.get_original_class(type(value))), value)
    return map_leaves(value, localize_enum_members) if isinstance(value, tuple) else value
