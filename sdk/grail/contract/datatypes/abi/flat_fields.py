"""Flattens records, tuples and `X | None` into the single fields of a signed message.

The field `terms: Terms` becomes `terms__price`, `terms__ends` and so on. The field `tip: U64 |
None` becomes `tip__not_None` and `tip`. So the message's text has the address of each owner. The
names are signed, and say how to nest the fields again.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any

from grail.contract.datatypes.abi.defined import (
    MAX_WORDS,
    Compound,
    OptionalType,
    RecordType,
    TupleType,
    list_item_names,
)
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.abi.scalars import BOOL
from grail.contract.datatypes.abi.types import Scalar

PRESENCE_FLAG = "not_None"

_SEPARATOR = re.compile(r"__(?=[^_])")  # a name may end in an underscore, as `from_` does

_PathAndType = tuple[Sequence[str], Scalar]


def flatten_types(types: Mapping[str, Scalar]) -> list[tuple[str, Scalar]]:
    """Return the name and the type of each single field, in the order of `leaves`."""
    fields: list[tuple[str, Scalar]] = []
    for name, type_ in types.items():
        if isinstance(type_, OptionalType):
            fields += flatten_types({f"{name}__{PRESENCE_FLAG}": BOOL, name: type_.inner})
        elif isinstance(type_, Compound):
            parts = {f"{name}__{part}": inner for part, inner in type_.parts.items()}
            fields += flatten_types(parts)
        else:
            fields.append((name, type_))
    return fields


def nest_types(fields: Mapping[str, Scalar]) -> Mapping[str, Scalar]:
    """The reverse of `flatten_types`. Fields that it cannot have produced stay as they are."""
    paths = [(_SEPARATOR.split(name, MAX_WORDS), type_) for name, type_ in fields.items()]
    nested = _group_by_first_name(paths)
    return nested if flatten_types(nested) == list(fields.items()) else fields


def _group_by_first_name(fields: Sequence[_PathAndType]) -> dict[str, Scalar]:
    types = {}
    for name, group in groupby(fields, lambda field: field[0][0]):
        types[name] = _infer_type([(path[1:], type_) for path, type_ in group])
    return types


def _infer_type(fields: Sequence[_PathAndType]) -> Scalar:
    first_path, first_type = fields[0]
    if first_path == [PRESENCE_FLAG] and len(fields) > 1:
        return OptionalType("", {"is_set": BOOL, "value": _infer_type(fields[1:])})
    if not all(path for path, _ in fields):
        return first_type
    parts = _group_by_first_name(fields)
    if list(parts) == list_item_names(len(parts)):
        return TupleType(list(parts.values()))
    return RecordType("record", parts)


def flatten_value(type_: Scalar, value: object, absent: object) -> list[Any]:
    """Return a user's value for each single field; inside a None, `absent`.

    Raises `InvalidInput` for a record with other fields.
    """
    if isinstance(type_, OptionalType):
        if value is None:
            return [False, *(absent for _ in type_.inner.iter_leaves(None))]
        return [True, *flatten_value(type_.inner, value, absent)]
    if isinstance(type_, RecordType):
        parts = type_.convert_parts(value, lambda part, item: flatten_value(part, item, absent))
        return [leaf for leaves in parts.values() for leaf in leaves]
    return [value]


def nest_value(type_: Scalar, values: Iterator[Any], decode: Callable[[Scalar, Any], Any]) -> Any:
    """The reverse of `flatten_value`. `decode` converts each single value that is present."""
    if isinstance(type_, OptionalType):
        if next(values):
            return nest_value(type_.inner, values, decode)
        for _ in type_.inner.iter_leaves(None):
            next(values)
        return None
    if isinstance(type_, RecordType):
        parts = {name: nest_value(part, values, decode) for name, part in type_.parts.items()}
        return tuple(parts.values()) if isinstance(type_, TupleType) else Record.of(parts)
    return decode(type_, next(values))
