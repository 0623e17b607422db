"""Gives the classes of coins their fields with records, `X | None` and nested maps."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from grail.contract.bytes32.traced import Split
from grail.contract.declarations.app_values import AppId
from grail.contract.forms.containers import ListField, MapField, PackedField, Wrapper, raw
from grail.contract.forms.enums import Choice
from grail.contract.forms.packed import Packed
from grail.contract.list_fields import Several
from grail.contract.maps.declared import Declared
from grail.contract.maps.hashes import Hash
from grail.contract.values import Id, Owner, Text, Token, misused

Wrappers = Mapping[str, Wrapper]


def wrappers(
    fields: Mapping[str, Any],
    lists: Mapping[str, Several],
    maps: Mapping[str, Declared],
    check: Callable[[str, Any], None],
) -> Wrappers:
    """Return the fields that need a wrapper. `check` is `check_changeable` for their class."""

    def check_part(name: str, form: Any, part: str) -> None:
        record = form if form.RECORD else form.PARTS["value"]
        check(f"{name}.{part}", record.PARTS[part])

    list_of = {item: name for name, several in lists.items() for item in several.names}
    result: dict[str, Wrapper] = {}
    for name, form in fields.items():
        if issubclass(form, Packed) and name in list_of:
            result[list_of[name]] = ListField(list_of[name], form)
        elif issubclass(form, Packed):
            result[name] = PackedField(name, form, partial(check_part, name, form))
    for name, of in maps.items():
        if (
            of.form
            or of.without_zero
            or len(of.shape.levels) > 1
            or issubclass(of.values[0], Packed)
        ):
            result[name] = MapField(of)
    return result


def token_fields(name: str, form: Any) -> dict[str, str]:
    """Return the fields that repeat the tokens in a coin's record, each with its part.

    A coin can hold only the tokens that whole fields name.
    """
    parts = form.PARTS.items() if getattr(form, "RECORD", None) else ()
    return {f"{name}_{part}": part for part, type_ in parts if type_ is Token}


def construct(
    coin: object, own: Wrappers, given: dict[str, Any], fill: Callable[..., None]
) -> None:
    """Let `fill` give a new coin its fields. The coin then refers to the records among them."""
    wrapped = {n: each for n, each in own.items() if n in given and not isinstance(each, MapField)}
    stored = given | {name: each.stored(given[name]) for name, each in wrapped.items()}
    for name, each in wrapped.items():
        if isinstance(each, PackedField) and each.form.parts_of(given[name]):
            stored |= {
                n: raw(given[name], part) for n, part in token_fields(name, each.form).items()
            }
    fill(coin, stored)
    for name, each in wrapped.items():
        each.adopt(coin, given[name])


def is_owner(type_: Any) -> bool:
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
    instead = "close the coin and open another"
    if is_pool:
        instead = "keep it in a guarded coin, which an action can close and open again"
    elif type_ is Owner and name.isidentifier():
        instead = f"transfer the coin with tx.give(coin, {name}=..)"
    if not is_pool:
        instead += "; in an `__init__`, pass it to super().__init__(..). A coin needs no @dataclass"
    misused(
        f"{held}.{name} is fixed when its coin is made, because anybody who could change it "
        "could take what the coin holds",
        instead,
    )
