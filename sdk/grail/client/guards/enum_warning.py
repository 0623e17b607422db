"""Warns if a program has an app's enum, but opens the app without its class.

Such a handle returns members only in a process that has compiled the class, and strings in any
other. So `event.side == Side.BUY` holds in a keeper's test, and fails in the keeper's own process.
"""

from __future__ import annotations

import warnings
from collections.abc import Iterable, Iterator
from enum import Enum
from typing import Any

from grail.calls.user_warnings import EnumWarning
from grail.contract.compiled.description import Description
from grail.contract.datatypes.abi.author_classes import is_enum_like
from grail.contract.datatypes.abi.defined import EnumType
from grail.contract.datatypes.abi.results import parse_result_type
from grail.contract.datatypes.abi.types import Scalar
from grail.contract.reflection.source import iter_subclasses


def find_loaded_enums(description: Description) -> Iterator[type[Enum]]:
    """Yield this process's enums that have the name and the members of one that an app shows."""
    leaves = (leaf for type_ in _iter_output_types(description) for leaf in type_.iter_leaves(None))
    enum_types = {leaf.type for leaf in leaves if isinstance(leaf.type, EnumType)}
    if not enum_types:
        return
    for enum in iter_subclasses(Enum):
        if any(is_enum_like(enum, type_.written, type_.members) for type_ in enum_types):
            yield enum


def make_enum_warning(
    app_name: str, class_name: str, enums: Iterable[type[Enum]]
) -> EnumWarning | None:
    """Return the warning about these enums; None without any, or if the program filters it."""
    titles = sorted({enum.__name__ for enum in enums})
    if not titles or _is_category_ignored():
        return None
    return EnumWarning(
        f"{app_name} is opened without its class. In a process that has not compiled {class_name}, "
        f"such as a keeper's own, values of {', '.join(titles)} are strings, and not members. "
        f'Pass the class: net.app("{app_name}", {class_name}). If you want strings, filter '
        "grail.EnumWarning"
    )


def open_without_class(net: Any, which: object) -> Any:
    """Return `net.app(which)` without the warning, for SDK code that needs no enum's members."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", EnumWarning)
        return net.app(which)


def _is_category_ignored() -> bool:
    """Only a filter of this very category also silences a keeper's log."""
    for action, message, category, module, _ in warnings.filters:
        if message is None and module is None and issubclass(EnumWarning, category):
            return action == "ignore" and category is EnumWarning
    return False


def _iter_output_types(description: Description) -> Iterator[Scalar]:
    for coin in description.coins:
        yield from coin.types
    if description.journal is not None:
        for map_shape in description.journal.maps:
            yield from (column.abi for column in map_shape.columns)
        for event in description.journal.events:
            yield from (column.abi for column in event.columns)
    for result_types in description.answer_types().values():
        yield from (parse_result_type(text) for text in result_types if text)
