"""Describes nested types for the API's clients. The web UI builds its forms from these, too."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Literal

from msgspec import Meta, Struct

from grail.contract.abi.composites import ListOf
from grail.contract.abi.defined import EnumType, FlagType, OptionalType, TupleType
from grail.contract.abi.scalars import OWNER
from grail.contract.abi.types import Kind, Scalar, join_path


class Schema(Struct):
    """The structure of a value, and how to write it in JSON.

    A `record` is an object of its `children`, and a `tuple` an array of them. A `list` is an array
    of `min_items` to `max_items` values of its only child. An `enum` is one of its `choices`.
    `flags` are any of their `choices` joined by `|`, or "0" for none. An `optional` value may be
    null. Only a value without children has a `default`; for an `owner`, "" stands for nobody.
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


def describe_value(name: str, type_: Scalar, default: int | None = None) -> Schema:
    """Return the schema of a type. `default` is the stored number of a parameter's default."""
    defaults = {leaf.path: leaf.number for leaf in type_.leaves(default)}
    return _describe_node(name, type_, "", defaults)


def describe_list(name: str, type_: ListOf) -> Schema:
    """Return the schema of a list parameter."""
    item_type = type_.types[0] if len(type_.types) == 1 else TupleType(type_.types)
    return Schema(
        name,
        "list",
        f"list[{item_type.written}]",
        children=(describe_value("item", item_type),),
        min_items=type_.least,
        max_items=type_.most,
    )


def _describe_node(
    name: str, type_: Scalar, path: str, defaults: Mapping[str, int | None]
) -> Schema:
    if isinstance(type_, OptionalType):
        schema = _describe_node(name, type_.inner, path, defaults)
        schema.optional = True
        return schema

    schema = Schema(name, type_.kind, type_.written, choices=type_.choices)
    if type_.children:
        schema.kind = "tuple" if isinstance(type_, TupleType) else "record"
        schema.children = tuple(
            _describe_node(child_name, child, join_path(path, child_name), defaults)
            for child_name, child in type_.children.items()
        )
        return schema

    if isinstance(type_, FlagType):
        schema.kind = "flags"
        schema.choices = tuple(member for member, bits in type_.members.items() if bits)
    elif isinstance(type_, EnumType):
        schema.kind = "enum"
    default = defaults[path]
    if default is not None:
        schema.default = "" if type_ is OWNER and not default else type_.to_json(default)
    return schema
