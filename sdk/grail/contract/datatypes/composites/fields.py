"""Wraps the fields of coins that hold records, `X | None` or nested maps."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from grail.contract.datatypes.bytes32.traced import Split
from grail.contract.datatypes.composites.containers import (
    FieldWrapper,
    MapField,
    PackedField,
    PackedListField,
    get_raw_attribute,
)
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.composites.packed import Packed
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.list_fields import Several
from grail.contract.datatypes.maps.declared import Declared
from grail.contract.datatypes.maps.hashes import Hash
from grail.contract.datatypes.values import Id, Owner, Text, Token
from grail.contract.language.running import raise_misuse

Wrappers = Mapping[str, FieldWrapper]


def build_wrappers(
    fields: Mapping[str, Any],
    lists: Mapping[str, Several],
    maps: Mapping[str, Declared],
    check: Callable[[str, Any], None],
) -> Wrappers:
    """Return the fields that need a wrapper. `check` is `check_changeable` for their class."""

    def check_part(name: str, field_class: Any, part: str) -> None:
        record = field_class if field_class.RECORD else field_class.PARTS["value"]
        check(f"{name}.{part}", record.PARTS[part])

    list_by_item = {item: name for name, list_field in lists.items() for item in list_field.names}
    result: dict[str, FieldWrapper] = {}
    for name, field_class in fields.items():
        if issubclass(field_class, Packed) and name in list_by_item:
            result[list_by_item[name]] = PackedListField(list_by_item[name], field_class)
        elif issubclass(field_class, Packed):
            result[name] = PackedField(name, field_class, partial(check_part, name, field_class))
    for name, declaration in maps.items():
        if (
            declaration.form
            or declaration.without_zero
            or len(declaration.shape.levels) > 1
            or issubclass(declaration.values[0], Packed)
        ):
            result[name] = MapField(declaration)
    return result


def get_record_token_fields(name: str, field_class: Any) -> dict[str, str]:
    """Return the fields that repeat the tokens in a coin's record, each with its part.

    A coin can hold only the tokens that whole fields name.
    """
    parts = field_class.PARTS.items() if getattr(field_class, "RECORD", None) else ()
    return {f"{name}_{part}": part for part, type_ in parts if type_ is Token}


def construct_coin(
    coin: object, field_wrappers: Wrappers, arguments: dict[str, Any], fill: Callable[..., None]
) -> None:
    """Let `fill` give a new coin its fields. The coin then refers to the records among them."""
    wrapped = {
        n: wrapper
        for n, wrapper in field_wrappers.items()
        if n in arguments and not isinstance(wrapper, MapField)
    }
    stored = arguments | {
        name: wrapper.stored(arguments[name]) for name, wrapper in wrapped.items()
    }
    for name, wrapper in wrapped.items():
        if isinstance(wrapper, PackedField) and wrapper.form.parts_of(arguments[name]):
            stored |= {
                n: get_raw_attribute(arguments[name], part)
                for n, part in get_record_token_fields(name, wrapper.form).items()
            }
    fill(coin, stored)
    for name, wrapper in wrapped.items():
        wrapper.track_argument(coin, arguments[name])


def is_owner_type(type_: Any) -> bool:
    """Return whether a field is an `Owner`, or an `Owner | None`."""
    is_optional = issubclass(type_, Packed) and type_.RECORD is None
    return (type_.PARTS["value"] if is_optional else type_) is Owner


def check_changeable(held: str, name: str, type_: Any, is_pool: bool) -> None:
    """Raise `InvalidInput` if methods may not assign a field of this type."""
    for part, inner in type_.PARTS.items() if issubclass(type_, Packed) else ():
        check_changeable(held, f"{name}.{part}" if type_.RECORD else name, inner, is_pool=is_pool)
    if not issubclass(type_, Id) or type_ is Hash or issubclass(type_, Text | Split | Choice):
        return
    if (type_ is Owner or issubclass(type_, AppId)) and is_pool:
        return
    hint = "close the coin and open another"
    if is_pool:
        hint = "keep it in a guarded coin, which an action can close and open again"
    elif type_ is Owner and name.isidentifier():
        hint = f"transfer the coin with tx.give(coin, {name}=...)"
    if not is_pool:
        hint += "; in an `__init__`, pass it to super().__init__(...). A coin needs no @dataclass"
    raise_misuse(
        f"{held}.{name} is fixed when its coin is made, because anybody who could change it "
        "could take what the coin holds",
        hint,
    )
