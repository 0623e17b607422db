"""The methods of `dict` and `set` that take several keys, or need all keys of a map."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NoReturn

from grail.contract.language.running import raise_misuse

_ONE_KEY_HINT = "use one key at a time; keep a sum in a field"

_NEW_ROUND_HINT = (
    "remove the keys one at a time; or make a round number part of the key, and increase it"
)

WHOLE_MAP_HINTS: Mapping[str, str] = {
    **dict.fromkeys(("keys", "values", "items", "copy"), _ONE_KEY_HINT),
    **dict.fromkeys(("clear", "intersection_update"), _NEW_ROUND_HINT),
    "popitem": "take the key as a parameter, and write {map}.pop(key)",
    "fromkeys": "write a loop: for key in keys: {map}[key] = value",
    "issuperset": "write all(key in {map} for key in keys)",
    "isdisjoint": "write not any(key in {map} for key in keys)",
    "issubset": "count the members in a field, and compare with sum(key in {map} for key in keys)",
    "union": "test one key: key in {map} or key in other",
    "intersection": "test one key: key in {map} and key in other",
    "difference": "test one key: key in {map} and key not in other",
    "symmetric_difference": "test one key: (key in {map}) != (key in other)",
    "symmetric_difference_update": "for each key, call remove(key) if key in {map}, else add(key)",
}
"""What to write in place of each method that an app's maps and sets lack."""


def reject_whole_map_method(map_name: str, method: str) -> NoReturn:
    """Raise the compile error for a method in `WHOLE_MAP_HINTS`."""
    hint = WHOLE_MAP_HINTS[method].format(map=f"self.{map_name}")
    raise_misuse(f"a method cannot use all of {map_name} at once", hint)


def update_map(target: Any, entries: Any = (), /, **named_entries: object) -> None:
    """`dict.update`, as one write for each entry."""
    if hasattr(entries, "keys"):
        entries = [(key, entries[key]) for key in entries.keys()]  # noqa: SIM118 -- as `dict` does
    for key, value in _in_fixed_order(entries):
        target[key] = value
    for key, value in named_entries.items():
        target[key] = value


def add_keys(target: Any, /, *groups: Iterable[object]) -> None:
    """`set.update`, as one write for each key."""
    for keys in groups:
        for key in _in_fixed_order(keys):
            target.add(key)


def discard_keys(target: Any, /, *groups: Iterable[object]) -> None:
    """`set.difference_update`, as one write for each key."""
    for keys in groups:
        for key in _in_fixed_order(keys):
            target.discard(key)


def _in_fixed_order(items: Iterable[Any]) -> Iterable[Any]:
    # The order of writes is part of an app's id, and that of a set differs between processes.
    return sorted(items, key=repr) if isinstance(items, set | frozenset) else items
