"""Reads the texts in which a description states types. Each type writes its own `name`.

Descriptions come from strangers, so every text gives a type. An unknown one refuses most values.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import NamedTuple

from grail.contract.abi import composites
from grail.contract.abi.composites import Coins, Escrows, ForeignCoin, ListOf, Message, Parts
from grail.contract.abi.message_shape import MAX_FIELDS, MessageShape
from grail.contract.abi.scalars import BOOL, TEXT, U64, Internal, known, scalar
from grail.contract.abi.types import AbiType, Scalar

_LIST = re.compile(r"list\[([\w,]+)\]\[([0-9]{1,2})\.\.([0-9]{1,2})\]")
_MESSAGE = re.compile(rf"Signed\[([^\s:]+)((?: [^\s:]+:\w+){{1,{MAX_FIELDS}}})\]")

_OTHER_NAMES: Mapping[str, AbiType] = {
    "int": U64,
    "U64": U64,
    "bool": BOOL,
    "str": TEXT,
    **{name: composites.FirstEntries(name) for name in ("Map", "Set")},
}
_PARTS: Mapping[str, type[Parts]] = {
    **dict.fromkeys(("Price", "AgreedPrice", "MedianPrice"), composites.PriceParts),
    "Secret": composites.SecretParts,
    "Note": composites.NoteParts,
}


class Scope(NamedTuple):
    """The names that an app defines. They hide the SDK's: a class of coins may be called `Note`.

    `coins` has the classes of the kinds from 1 on, and `apps` the fields that name other apps.
    """

    coins: tuple[str, ...] = ()
    escrow: str | None = None
    apps: tuple[str, ...] = ()


NO_SCOPE = Scope()


def parameter_type(text: str, scope: Scope = NO_SCOPE, parts: Iterable[str] = ()) -> AbiType:
    """Return the type of a parameter. `parts` names its private inputs, if it has several."""
    if scope.escrow is not None and text in {scope.escrow, f"list[{scope.escrow}]"}:
        return Escrows(scope.escrow, is_list=text != scope.escrow)
    if {*(classes := tuple(text.split(", ")))} <= {*scope.coins}:
        return Coins(classes, tuple(1 + scope.coins.index(each) for each in classes))
    field, dot, coin = text.partition(".")
    if dot and field in scope.apps:
        return ForeignCoin(field, coin)
    if shape := described_message(text):
        return Message(shape)
    found = known(text) or _OTHER_NAMES.get(text) or _described_list(text)
    if found is None or isinstance(found, Internal):
        return _PARTS.get(text, Parts)(text, tuple(dict.fromkeys(parts)))
    return found


def _described_list(text: str) -> ListOf | None:
    found = _LIST.fullmatch(text)
    if found is None or not all(map(known, names := found[1].split(","))):
        return None
    types = tuple(map(scalar, names))
    return ListOf(types, int(found[2]), int(found[3])) if all(t.in_lists for t in types) else None


def described_message(text: str) -> MessageShape | None:
    """Return the message that a type's text stands for, or None."""
    if (found := _MESSAGE.fullmatch(text)) is None:
        return None
    fields = dict(each.split(":") for each in found[2].split())
    shape = MessageShape(found[1], tuple(fields.items()))
    are_names = all(name.isidentifier() for name in (shape.name, *fields))
    return shape if are_names and shape.described == text else None


def field_text(type_name: str, of_list: str = "") -> str:
    """Write the type of a field. For an item of the list `votes`, it is `Number[votes]`."""
    return f"{type_name}[{of_list}]" if of_list else type_name


@lru_cache(maxsize=1024)
def field_types(texts: tuple[str, ...]) -> tuple[Scalar, ...]:
    """Return the type of each field of a coin."""
    return tuple(scalar(text.partition("[")[0]) for text in texts)


@lru_cache(maxsize=1024)
def field_lists(texts: tuple[str, ...]) -> tuple[str, ...]:
    """Return for each field the list whose item it is, or an empty text."""
    return tuple(text.partition("[")[2].removesuffix("]") for text in texts)
