"""Finds the default values of records' fields in an app's class. A description has none of them."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence
from typing import Any

from grail.client.lists.cells import get_named_values
from grail.client.lists.schema import Defaults, Position
from grail.contract.app_class.utxo_classes import get_fields, get_maps
from grail.contract.datatypes.abi.defined import OptionalType
from grail.contract.datatypes.composites.packed import is_record
from grail.contract.datatypes.values import Number
from grail.contract.reflection.dataclass_defaults import is_missing


def find_map_defaults(app: Any, name: str) -> Defaults:
    """Return the defaults in the keys and values of a map or a set."""
    declaration = get_maps(app)[name]
    defaults = dict(_iter_nested_defaults([*declaration.keys, *declaration.values], ()))
    # A map stores each field of its value as a column of its own.
    record = declaration.form.RECORD if declaration.form else declaration.record
    for index, default in _iter_field_defaults(record):
        defaults[len(declaration.keys) + index,] = _unwrap_constants(default)
    return defaults


def find_item_defaults(app: Any, item_name: str) -> Defaults:
    """Return the defaults in an item of a list field, such as `tiers_0`."""
    return dict(_iter_nested_defaults([get_fields(app)[item_name]], ()))


def find_parameter_defaults(plain_app: Any, method: str, name: str) -> Defaults:
    """Return the defaults in the items of a list parameter."""
    list_type = plain_app.methods[method].types[name]
    return dict(_iter_nested_defaults(list_type.parts, ()))


def _iter_nested_defaults(
    classes: Sequence[Any], parent: Position
) -> Iterator[tuple[Position, Any]]:
    """Yield the defaults inside values of these circuit classes, at any depth."""
    for index, outer in enumerate(classes):
        is_optional = isinstance(getattr(outer, "ABI", None), OptionalType)
        packed = outer.PARTS["value"] if is_optional else outer
        record = getattr(packed, "RECORD", None)
        if record is None:
            continue
        position = (*parent, index)
        for field_index, default in _iter_field_defaults(record):
            yield (*position, field_index), _unwrap_constants(default)
        yield from _iter_nested_defaults(list(packed.PARTS.values()), position)


def _unwrap_constants(default: Any) -> Any:
    """Convert a circuit's constant, such as `U64(4)`, to the integer that a caller would give."""
    if isinstance(default, Number):
        return default.ABI.to_python(default.element.value)
    if isinstance(default, tuple):
        return tuple(map(_unwrap_constants, default))
    if is_record(type(default)) and (parts := get_named_values(default)):
        return {name: _unwrap_constants(part) for name, part in parts.items()}
    return default


def _iter_field_defaults(record: Any) -> Iterator[tuple[int, Any]]:
    if not dataclasses.is_dataclass(record):
        for name, default in getattr(record, "_field_defaults", {}).items():
            yield record._fields.index(name), default
        return
    for index, field in enumerate(dataclasses.fields(record)):
        if callable(field.default_factory):
            yield index, field.default_factory()
        elif not is_missing(field.default):
            yield index, field.default
