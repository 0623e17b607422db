"""Merging versions of the lookups in dicts, lists, maps and enums."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Any, NoReturn

from grail.contract.datatypes.composites.enums import get_enum_class
from grail.contract.datatypes.list_fields import Cells
from grail.contract.datatypes.maps.entries import Entries
from grail.contract.datatypes.values import Id, Number
from grail.contract.execution.merging import by_value, enum_tests
from grail.contract.execution.merging.comparisons import (
    compare_items_equal,
    evaluate_contains,
    is_symbolic_lookup,
)
from grail.contract.execution.merging.conditions import (
    branch,
    identity,
    reject_call,
    select_value,
)
from grail.contract.language.running import NO_ITEM, get_flow


def raise_if_key_missing(table: Any, key: object) -> None:
    """Raise as Python does, on an execution path for the calls whose key a table lacks."""
    is_dict = type(table) is dict
    presence_table = dict.fromkeys(table, True) if is_dict else [True] * len(table)
    if not by_value.look_up_symbolic_key(presence_table, key, compare_items_equal, bool):
        raise KeyError(NO_ITEM) if is_dict else IndexError(NO_ITEM)


def get_dict_item(table: dict[Any, Any], key: object, default: object = None, /) -> Any:
    """`table.get(key, default)`."""
    if not is_symbolic_lookup(table, key):
        return table.get(key, default)
    return by_value.look_up_symbolic_key(
        table, key, compare_items_equal, partial(identity, default)
    )


def count_equal_items(items: Iterable[Any], item: Any, /) -> Any:
    """`items.count(item)`."""
    return sum(select_value(compare_items_equal(candidate, item), 1, 0) for candidate in items)


def find_item_index(items: Any, item: Any, /, *span: int) -> Any:
    """`items.index(item, *span)`."""
    if span or (isinstance(items, Cells) and items.items and isinstance(items[0], Id)):
        return items.index(item, *span)
    flow = get_flow()

    def search_items() -> NoReturn:
        for index, candidate in enumerate(items):
            branch(compare_items_equal(candidate, item), partial(flow.jump, "found", index))
        reject_call("the value is not in the list")

    return flow.scope("found", search_items)


def get_map_entry(entries: Entries, key: object, default: Any = None) -> Any:
    """`entries.get(key, default)`."""
    value = entries[key]
    if isinstance(value, Number) and (type(default) is int or isinstance(default, Number)):
        return entries.get(key, default)
    return select_value(entries.has(key), value, default)


def set_default_entry(entries: Entries, key: object, default: Any = None) -> Any:
    """`entries.setdefault(key, default)`."""
    branch(entries.has(key), identity, partial(entries.__setitem__, key, default))
    return entries[key]


def pop_map_entry(entries: Entries, key: object = None, *default: Any) -> Any:
    """`entries.pop(key, *default)`."""
    if not default:
        return entries.pop(key)
    value = get_map_entry(entries, key, *default)
    entries.has(key)  # as `pop` does, this tells the map that keys must leave
    del entries[key]
    return value


def should_raise_lookup_error() -> bool:
    """Return whether a failed lookup must raise, because the app's code may catch the error."""
    return get_flow().plan.raises_in_try and get_flow().is_in_try()


def look_up_enum_member(enum: Any, value: Any) -> Any:
    """`enum(value)`."""
    if not isinstance(value, Number | Id):
        return enum(value)
    if should_raise_lookup_error() and enum_tests.is_unknown_value(value):
        if not enum_tests.has_fixed_values(enum):
            return enum(value)  # a compile error: only Python knows which values it accepts
        if not evaluate_contains(value, enum_tests.list_values(enum)):
            return enum(object())  # Python's own `ValueError`
    member = get_enum_class(enum).with_value(value)
    return member if enum in get_flow().plan.enums else member._cases(identity)  # noqa: SLF001
