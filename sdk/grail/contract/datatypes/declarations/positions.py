"""`type_of` reads an annotation, and `REJECTIONS` says where a type cannot be used.

Every value type works in every position, unless a row of that table gives a reason.
"""

from __future__ import annotations

import dataclasses
import typing
from collections.abc import Callable, Collection, Mapping
from enum import Enum, auto
from typing import Any, NamedTuple, NoReturn

from grail.contract.datatypes.abi.defined import Defined, OptionalType
from grail.contract.datatypes.bytes32.long_texts import LongText
from grail.contract.datatypes.bytes32.traced import Split
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.values import OracleKey
from grail.errors import InvalidInput


class AnnotationPosition(Enum):
    """Where an annotation stands."""

    FIELD = auto()
    """A field of an app or of a coin, or an item of a list field."""
    PARAMETER = auto()
    LIST_ITEM = auto()
    """An item of a list parameter."""
    RECORD_FIELD = auto()
    """A field of a record, or an item of a tuple."""
    OPTIONAL = auto()
    """The X of an `X | None`."""
    MAP_KEY = auto()
    MAP_VALUE = auto()
    MESSAGE_FIELD = auto()
    INTERFACE_PARAMETER = auto()
    INTERFACE_RESULT = auto()


class PositionRule(NamedTuple):
    """In these `positions`, a traced class that `matches` is an error."""

    positions: Collection[AnnotationPosition]
    matches: Callable[[Any], bool]
    reason: str
    hint: str


def _is_mutable(class_: Any) -> bool:
    if isinstance(class_.ABI, OptionalType):
        return _is_mutable(class_.PARTS["value"])
    return getattr(class_, "IS_MUTABLE", False)


def _has_custom_equality(class_: Any) -> bool:
    """Return whether a dict would not compare a record by all its fields."""
    record = getattr(class_, "RECORD", None)
    if record is None:
        return False
    code = getattr(record.__eq__, "__code__", None)
    if code is not None and "__create_fn__" not in code.co_qualname:  # not generated
        return True
    fields = dataclasses.fields(record) if dataclasses.is_dataclass(record) else ()
    return not all(field.compare for field in fields)


def _at_any_depth(matches: Callable[[Any], bool]) -> Callable[[Any], bool]:
    def matches_any(class_: Any) -> bool:
        parts = getattr(class_, "PARTS", {}).values()
        return matches(class_) or any(map(matches_any, parts))

    return matches_any


FREEZE_HINT = "declare it with @dataclass(frozen=True), or as a NamedTuple"

REJECTIONS = (
    PositionRule(
        {AnnotationPosition.RECORD_FIELD},
        _is_mutable,
        "a record inside a record cannot be changed in place",
        FREEZE_HINT,
    ),
    PositionRule(
        {AnnotationPosition.MESSAGE_FIELD},
        _is_mutable,
        "a method could change it after the signature is verified",
        FREEZE_HINT,
    ),
    PositionRule(
        {AnnotationPosition.MAP_KEY},
        _at_any_depth(lambda class_: _is_mutable(class_) or _has_custom_equality(class_)),
        "it is mutable or has its own `==`, so no key can have this type",
        "use a tuple, a plain NamedTuple, or a plain @dataclass(frozen=True)",
    ),
    PositionRule(
        {
            AnnotationPosition.RECORD_FIELD,
            AnnotationPosition.OPTIONAL,
            AnnotationPosition.MESSAGE_FIELD,
        },
        lambda class_: issubclass(class_, AppId),
        "an app cannot be a part of another value",
        "give the app a field or a parameter of its own, and write grail.NOBODY for no app",
    ),
    PositionRule(
        {AnnotationPosition.MAP_KEY, AnnotationPosition.MAP_VALUE},
        lambda class_: class_ is OracleKey,
        "an oracle's key is fixed when its coin is created",
        "keep it in a field, or in a list field",
    ),
    PositionRule(
        {AnnotationPosition.LIST_ITEM},
        lambda class_: not class_.ABI.in_lists,
        "wallets do not support lists of oracles or seals",
        "take a parameter for each",
    ),
    PositionRule(
        {AnnotationPosition.MESSAGE_FIELD},
        _at_any_depth(lambda class_: issubclass(class_, LongText)),
        "a string with MaxBytes cannot be signed",
        "use a plain str, or sign the text's hash",
    ),
    PositionRule(
        {AnnotationPosition.INTERFACE_PARAMETER, AnnotationPosition.INTERFACE_RESULT},
        lambda class_: isinstance(class_.ABI, Defined),
        "interfaces do not support records, enums or None",
        "use single values, such as U64, bool, str, Owner, Token or an app",
    ),
    PositionRule(
        {AnnotationPosition.INTERFACE_RESULT},
        lambda class_: issubclass(class_, Split),
        "a result is limited to 253 bits",
        "return single values or a tuple of them, without a Bytes32 or a long text",
    ),
)

_INTERFACE_PROBLEM = (
    "{label} takes or returns a {type}, which no call through an interface can pass"
)
_PROBLEMS = {
    AnnotationPosition.FIELD: "{label} is a {type}",
    AnnotationPosition.PARAMETER: "{label} is a {type}",
    AnnotationPosition.LIST_ITEM: (
        "{label} is a list of items that a method cannot take, such as a {type}"
    ),
    AnnotationPosition.RECORD_FIELD: "{label} cannot hold a {type}",
    AnnotationPosition.OPTIONAL: "{label} cannot hold a {type}",
    AnnotationPosition.MAP_KEY: "{label}: a map cannot hold a {type}",
    AnnotationPosition.MAP_VALUE: "{label}: a map cannot hold a {type}",
    AnnotationPosition.MESSAGE_FIELD: "{label}, a {type}",
    AnnotationPosition.INTERFACE_PARAMETER: _INTERFACE_PROBLEM,
    AnnotationPosition.INTERFACE_RESULT: _INTERFACE_PROBLEM,
}

_SINGLE_TYPES = "U64, U128, I64, bool, str, Owner, Token, Hash, Bytes32, PublicKey"
_FURTHER_TYPES = {
    AnnotationPosition.FIELD: "OracleKey, Seal, an app, Map[K, V], Set[K], or list[U64] = [0] * 5",
    AnnotationPosition.PARAMETER: "OracleKey, Seal, an app, a guarded coin, a Price, or list[U64]",
    AnnotationPosition.MAP_VALUE: "a Map or a Set",
}


def resolve_traced_type(
    annotation: Any, position: AnnotationPosition, label: str, classes: Mapping[object, Any]
) -> Any:
    """Return the traced class for an evaluated annotation. Its `ABI` is the type's tree.

    `classes` is `FIELD_CLASSES`. Raises `InvalidInput`, whose message begins with `label`.
    """
    if annotation not in classes:
        reject_annotation(annotation, position, label)
    class_ = classes[annotation]
    for rejection in REJECTIONS:
        if position in rejection.positions and rejection.matches(class_):
            problem = _PROBLEMS[position].format(label=label, type=class_.ABI.written)
            raise InvalidInput(f"{problem}: {rejection.reason}", hint=rejection.hint)
    return class_


def reject_annotation(annotation: Any, position: AnnotationPosition, label: str) -> NoReturn:
    """Raise `InvalidInput` for an annotation that is no value type."""
    type_name = getattr(annotation, "__name__", str(annotation))
    if annotation is None:
        type_name = "value without a type"
    problem = _PROBLEMS[position].format(label=label, type=type_name)
    if annotation is float:
        problem += ": there are no fractions in an app, so count in small units"
    raise InvalidInput(problem, hint=_suggest_types(annotation, position))


def _suggest_types(annotation: Any, position: AnnotationPosition) -> str:
    if position in {AnnotationPosition.INTERFACE_PARAMETER, AnnotationPosition.INTERFACE_RESULT}:
        return f"use single values: {_SINGLE_TYPES} or an app"
    origin = typing.get_origin(annotation) or annotation
    if origin is tuple and position is AnnotationPosition.FIELD:
        return "give each item a type, as in tuple[U64, U64]; for a constant, write Final"
    if origin is tuple:
        return "give each item a type, as in tuple[U64, U64], and do not mix values with coins"
    if origin is list and position not in {AnnotationPosition.FIELD, AnnotationPosition.PARAMETER}:
        return "use a tuple such as tuple[U64, U64], or keep the list in a field of its own"
    items = typing.get_args(annotation)
    if origin is list and any(typing.get_origin(item) is list for item in items):
        return (
            "lists cannot be nested. Use one list, as in `list[U64] = [0] * 9` with the index "
            "row * 3 + column, or a Map[tuple[U64, U64], U64]"
        )
    hint = f"use {_SINGLE_TYPES}, an enum, a tuple, a dataclass or X | None"
    return f"{hint}; or {_FURTHER_TYPES[position]}" if position in _FURTHER_TYPES else hint
