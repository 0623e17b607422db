"""Parses the type strings of a description. Each type writes its own string as `name`.

Descriptions are untrusted, so every string gives a type. An unknown one rejects most values.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import NamedTuple

from grail.contract.datatypes.abi import composites
from grail.contract.datatypes.abi.composites import (
    EscrowsType,
    ForeignCoinType,
    GuardedCoinsType,
    ListOf,
    NamedPartsType,
    SignedMessageType,
)
from grail.contract.datatypes.abi.message_shape import MAX_FIELDS, MessageShape
from grail.contract.datatypes.abi.scalars import BOOL, TEXT, U64, Internal, find_scalar, get_scalar
from grail.contract.datatypes.abi.types import AbiType, Scalar

_LIST_PATTERN = re.compile(r"list\[([\w,]+)\]\[([0-9]{1,2})\.\.([0-9]{1,2})\]")
_MESSAGE_PATTERN = re.compile(rf"Signed\[([^\s:]+)((?: [^\s:]+:\w+){{1,{MAX_FIELDS}}})\]")

_TYPE_ALIASES: Mapping[str, AbiType] = {
    "int": U64,
    "U64": U64,
    "bool": BOOL,
    "str": TEXT,
    **{name: composites.InitialEntriesType(name) for name in ("Map", "Set")},
}
_MULTI_PART_TYPES: Mapping[str, type[NamedPartsType]] = {
    **dict.fromkeys(("Price", "AgreedPrice", "MedianPrice"), composites.PriceType),
    "Secret": composites.SecretType,
    "Note": composites.NoteType,
}


class AppTypeNames(NamedTuple):
    """The names that an app defines. They hide the SDK's: a class of coins may be called `Note`.

    `coins` has the classes of the kinds from 1 on, and `apps` the fields that name other apps.
    """

    coins: tuple[str, ...] = ()
    escrow: str | None = None
    apps: tuple[str, ...] = ()


NO_SCOPE = AppTypeNames()


def parse_parameter_type(
    text: str, scope: AppTypeNames = NO_SCOPE, parts: Iterable[str] = ()
) -> AbiType:
    """Return the type of a parameter. `parts` names its private inputs, if it has several."""
    if scope.escrow is not None and text in {scope.escrow, f"list[{scope.escrow}]"}:
        return EscrowsType(scope.escrow, is_list=text != scope.escrow)
    classes = tuple(text.split(", "))
    if set(classes) <= set(scope.coins):
        kinds = tuple(1 + scope.coins.index(class_name) for class_name in classes)
        return GuardedCoinsType(classes, kinds)
    field, dot, coin = text.partition(".")
    if dot and field in scope.apps:
        return ForeignCoinType(field, coin)
    if shape := parse_message_shape(text):
        return SignedMessageType(shape)
    type_ = find_scalar(text) or _TYPE_ALIASES.get(text) or _parse_list_type(text)
    if type_ is None or isinstance(type_, Internal):
        return _MULTI_PART_TYPES.get(text, NamedPartsType)(text, tuple(dict.fromkeys(parts)))
    return type_


def _parse_list_type(text: str) -> ListOf | None:
    match = _LIST_PATTERN.fullmatch(text)
    if match is None:
        return None
    names = match[1].split(",")
    if not all(map(find_scalar, names)):
        return None
    types = tuple(map(get_scalar, names))
    return ListOf(types, int(match[2]), int(match[3])) if all(t.in_lists for t in types) else None


def parse_message_shape(text: str) -> MessageShape | None:
    """Parse the type string of a signed message. Returns None for any other string."""
    if (match := _MESSAGE_PATTERN.fullmatch(text)) is None:
        return None
    fields = dict(field.split(":") for field in match[2].split())
    shape = MessageShape(match[1], tuple(fields.items()))
    are_names = all(name.isidentifier() for name in (shape.name, *fields))
    is_flat = not any(type_.children for type_ in shape.types.values())
    return shape if are_names and is_flat and shape.type_name == text else None


def format_field_type(type_name: str, list_name: str = "") -> str:
    """Write the type of a field. For an item of the list `votes`, it is `Number[votes]`."""
    return f"{type_name}[{list_name}]" if list_name else type_name


@lru_cache(maxsize=1024)
def parse_field_types(texts: tuple[str, ...]) -> tuple[Scalar, ...]:
    """Return the type of each field of a coin."""
    return tuple(get_scalar(text.partition("[")[0]) for text in texts)


@lru_cache(maxsize=1024)
def parse_field_list_names(texts: tuple[str, ...]) -> tuple[str, ...]:
    """Return for each field the name of the list that it belongs to, or an empty string."""
    return tuple(text.partition("[")[2].removesuffix("]") for text in texts)
