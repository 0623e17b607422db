"""Reads the lists that a deploy takes, such as `signers=[alice, bob]`.

An app's description has one parameter for each item: `signers_0`, `signers_1`. The same holds for
a tuple or a list of prices, or of signed messages.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description import Description, Method
from grail.contract.datatypes.abi.composites import (
    NamedPartsType,
    SignedMessageType,
    split_on_commas,
)
from grail.contract.datatypes.abi.defined import OptionalType
from grail.contract.datatypes.abi.types import prefix_errors
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input


def find_deploy_lists(description: Description) -> dict[str, list[str]]:
    """Return the lists that the deployer gives, each with the parameters of its items."""
    main_utxo = description.main_utxo
    lists = dict[str, list[str]]()
    for (item, _), list_name in zip(main_utxo.fields, main_utxo.lists, strict=True):
        if list_name and item in description.get_method(DEPLOY).parameters:
            lists.setdefault(list_name, []).append(item)
    return lists


def expand_list_arguments(
    description: Description, method: Method, kwargs: Mapping[str, object]
) -> dict[str, object]:
    """Return named arguments with each list replaced by its items. Raises `InvalidInput`."""
    arguments = dict(kwargs)
    for name, items in find_deploy_lists(description).items() if method.name == DEPLOY else ():
        if name in kwargs or not kwargs.keys() & items:
            arguments |= zip(
                items, _read_list_items(method, name, arguments.pop(name, None), items), strict=True
            )
    return arguments


def expand_signed_groups(
    method: Method, args: Sequence[object], kwargs: Mapping[str, object]
) -> tuple[list[object], dict[str, object]]:
    """Replace each tuple or list of prices or messages by its items. Raises `InvalidInput`."""
    names = list(method.types)
    positional: list[object] = []
    for value in args:
        name = names[len(positional)] if len(positional) < len(names) else ""
        items = _split_group(method, name.removesuffix("_0"), value)
        positional += items.values() if items else [value]
    named: dict[str, object] = {}
    for name, value in kwargs.items():
        items = _split_group(method, name, value)
        if duplicates := items.keys() & kwargs.keys():
            raise InvalidInput(f"{method.name}: {min(duplicates)} is given twice")
        named |= items or {name: value}
    return positional, named


def _split_group(method: Method, name: str, value: object) -> dict[str, object]:
    """Return a group's items by their parameters, or nothing if the value is no group."""
    if name in method.types or not isinstance(value, tuple | list):
        return {}
    items: list[str] = []
    while isinstance(method.types.get(f"{name}_{len(items)}"), NamedPartsType | SignedMessageType):
        items.append(f"{name}_{len(items)}")
    if not items or any(method.types[item].is_secret for item in items):
        return {}
    if len(value) != len(items):
        raise InvalidInput(
            f"{method.name}: {name} has {len(value)} items, expected {len(items)}",
            hint=f"pass one for each of {', '.join(items)}",
        )
    return dict(zip(items, value, strict=True))


def _read_list_items(
    method: Method, name: str, value: object, item_names: Sequence[str]
) -> list[object]:
    """Return the items of a list. The shell gives them as one comma-separated string."""
    values = [*value] if isinstance(value, list | tuple) else [] if value is None else [value]
    if isinstance(value, str):
        values = [*split_on_commas(value, method.types[item_names[0]])] or [""]
    if len(values) != len(item_names):
        problem = "is missing" if value is None else f"has {len(values)}: {format_input(value, 60)}"
        raise InvalidInput(
            f"{method.name}: {name} {problem}, expected a list of {len(item_names)}",
            hint=f"write {name}=[a, b, ...]; in a shell, put commas between the items",
        )
    with prefix_errors(method.name, name):
        type_ = method.types[item_names[0]]
        if isinstance(type_, OptionalType) and not isinstance(value, str):
            type_ = type_.inner  # in Python, a text is never None
        return [type_.from_text(item) if isinstance(item, str) else item for item in values]
