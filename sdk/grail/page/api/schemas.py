"""Describes nested types for the API's clients. The web UI builds its forms from these, too."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Literal

from msgspec import UNSET, Meta, Struct, UnsetType

from grail.client.apps.record_defaults import RecordDefaults
from grail.contract.datatypes.abi.composites import ListOf
from grail.contract.datatypes.abi.defined import (
    EnumType,
    FlagType,
    OptionalType,
    RecordType,
    TupleType,
)
from grail.contract.datatypes.abi.scalars import OWNER
from grail.contract.datatypes.abi.types import Kind, Scalar


class Schema(Struct):
    """The structure of a value, and how to write it in JSON.

    A `record` is an object of its `children`, and a `tuple` an array of them. A `list` is an array
    of `min_items` to `max_items` values of its only child. An `enum` is one of its `choices`.
    `flags` are any of their `choices` joined by `|`, or "0" for none. An `optional` value may be
    null. Only a value without children has a `default`; for an `owner`, "" stands for nobody.
    If an optional record is null by default, `when_set` has the defaults of its fields.
    """

    name: Annotated[str, Meta(description="The name of a field, or an index in a tuple.")]
    kind: Literal[Kind, "record", "tuple", "list", "enum", "flags"]
    type: Annotated[str, Meta(description="The type in the app's code, without `| None`.")]
    optional: bool = False
    default: str | bool | None = None
    choices: tuple[str, ...] = ()
    children: tuple[Schema, ...] = ()
    min_items: int | None = None
    max_items: int | None = None
    when_set: Schema | UnsetType = UNSET


def describe_list(name: str, type_: ListOf, record_defaults: RecordDefaults) -> Schema:
    """Return the schema of a list parameter."""
    item_type = type_.types[0] if len(type_.types) == 1 else TupleType(type_.types)
    return Schema(
        name,
        "list",
        f"list[{item_type.written}]",
        children=(describe_value("item", item_type, None, record_defaults),),
        min_items=type_.least,
        max_items=type_.most,
    )


def describe_value(
    name: str, type_: Scalar, default: int | None, record_defaults: RecordDefaults
) -> Schema:
    """Return the schema of a type. `default` is a stored number, and overrides a record's own."""
    if isinstance(type_, OptionalType):
        is_set, inner_default = type_.numbers(default or 0)
        if is_set:
            schema = describe_value(name, type_.inner, inner_default, record_defaults)
        else:
            schema = describe_value(name, type_.inner, None, {})
            when_set = describe_value(name, type_.inner, None, record_defaults)
            if when_set != schema:
                schema.when_set = when_set
        schema.optional = True
        return schema

    schema = Schema(name, type_.kind, type_.written, choices=type_.choices)
    if isinstance(type_, RecordType):
        schema.kind = "tuple" if isinstance(type_, TupleType) else "record"
        schema.children = tuple(_describe_fields(type_, default, record_defaults))
        return schema

    if isinstance(type_, FlagType):
        schema.kind = "flags"
        schema.choices = tuple(member for member, bits in type_.members.items() if bits)
    elif isinstance(type_, EnumType):
        schema.kind = "enum"
    if default is not None:
        schema.default = "" if type_ is OWNER and not default else type_.to_json(default)
    return schema


def _describe_fields(
    record: RecordType, default: int | None, record_defaults: RecordDefaults
) -> Iterator[Schema]:
    defaults = record_defaults.get(record.name, {})
    if default is not None:
        defaults = dict(zip(record.children, record.numbers(default), strict=True))
    for name, type_ in record.children.items():
        is_unknown = name in defaults and defaults[name] is None
        yield describe_value(name, type_, defaults.get(name), {} if is_unknown else record_defaults)
