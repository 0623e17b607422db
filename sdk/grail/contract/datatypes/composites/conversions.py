"""Converts the members and records that leave a method, or come from another app."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Collection, MutableSequence
from enum import Enum
from functools import lru_cache
from typing import Any

from grail.contract.datatypes.abi.results import map_leaves
from grail.contract.datatypes.composites import runs
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.composites.packed import (
    PlainPacked,
    is_record,
    make_tuple_class,
    unpack_value,
)
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.values import Number, Wide
from grail.contract.language.running import as_owner, current_plain_call, raise_misuse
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
    elif is_event and (type_ is tuple or _is_list(value)):
        # The run knows the types of the items, and calls `pack_event_tuple`.
        return tuple(pack_outgoing(as_owner(item), enums, is_event=True) for item in value)
    elif value is None:
        type_ = bool | None
    elif not (is_event or dataclasses.is_dataclass(type_)) or not is_record(type_):
        return value
    try:
        field_class = FIELD_CLASSES[type_] if isinstance(value, Enum) else _get_field_class(type_)
    except InvalidInput as error:
        raise_misuse(str(error), error.hint or "")
    return _pack_value(field_class, value)


def _is_list(value: object) -> bool:
    return isinstance(value, MutableSequence) and not isinstance(value, bytearray)


def _pack_value(field_class: Any, value: object) -> Any:
    stored = runs.convert_for_field(field_class, value)
    if not current_plain_call.get():
        return stored
    return PlainPacked(field_class, *runs.to_stored_elements([field_class], [stored]))


def pack_event_tuple(name: str, value: object, get_class: Callable[[str, Any], Any]) -> Any:
    """Pack an event's value if it is a tuple. `get_class` returns a single value's traced class."""

    def infer_class(item: object) -> Any:
        if type(item) is not tuple:
            class_ = get_class(name, item)
            # Both take one word, and only a circuit knows whether a number can exceed 64 bits.
            return Wide if class_ is Number else class_
        if not item:
            raise_misuse(f"the event's value {name} is empty", "emit it only if it has items")
        item_classes = [infer_class(inner) for inner in item]
        try:
            return make_tuple_class(item_classes)
        except InvalidInput as error:
            raise_misuse(f"the event's value {name}: {error}", "emit an event for each item")

    return _pack_value(infer_class(value), value) if type(value) is tuple else value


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
