"""Aims an audit's calls at the entries of maps.

An action such as `claim(number)` works only with a stored key, and for a user whom that entry
names. A sender and arguments that are drawn independently rarely match.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Mapping, Sequence
from random import Random
from types import FunctionType
from typing import Any, NamedTuple

from grail.auditing.constants import collect_names
from grail.auditing.leaves import get_leaf_name
from grail.contract.audit.leaf_classes import flatten_row, flatten_types, get_leaf_classes
from grail.contract.audit.named_values import OWNERS, NamedId, name_hash
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, Value
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.maps.declared import Declared
from grail.contract.datatypes.maps.hashes import Hash
from grail.contract.datatypes.values import Id, Owner
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode

ENTRY_RATE = 0.7
"""Fraction of an action's calls that are aimed at an entry, if its maps have any."""

SENDER_AS_KEY_RATE = 0.7
"""Chance that the sender's own part of a key is left to `tx.sender`, and is not an argument."""

KEY_ORDER_RATE = 0.8
"""Chance that the parameters take a key's parts in the key's own order."""


class MapEntry(NamedTuple):
    """The class and the stored number of each leaf of a key, and the users whom its entry names."""

    key: Sequence[tuple[Any, int]] = ()
    owners: Sequence[NamedId] = ()


class EntryChooser:
    """Chooses entries of the maps that one action uses, and the arguments that select them."""

    def __init__(self, chain: AuditChain, action: str) -> None:
        self._chain = chain
        self._maps = [app_map.of for app_map in chain.plain.maps]
        types = chain.get_parameter_types(action).items()
        self._parameters = flatten_types(
            {name: FIELD_CLASSES.get(t, t) for name, t in types if isinstance(t, type)}
        )
        functions = chain.layout.code.find_called_functions(action) if self._maps else ()
        names = {name for each in functions for name in summarize_bytecode(each.__code__).names}
        self._targets = [
            index
            for index, app_map in enumerate(self._maps)
            if app_map.shape.name in names and self._needs_aiming(app_map)
        ]
        self._key_names = _find_key_names(functions, {each.shape.name for each in self._maps})

    def _needs_aiming(self, app_map: Declared) -> bool:
        keys = _list_leaf_classes(app_map.keys)
        values = _list_leaf_classes(app_map.values)
        if Owner in values:
            return True
        # There are so few users that random calls find their accounts and their allowances.
        if keys == [Owner] or (keys == [Owner, Owner] and len(values) == 1):
            return False
        return not {Owner, *self._parameters.values()}.isdisjoint(keys)

    def choose_entry(self, state: AuditState, random: Random) -> MapEntry:
        """Return a stored entry, or an empty one for a call that stays random."""
        indexes = [index for index in self._targets if state.maps[index]]
        if not indexes or random.random() >= ENTRY_RATE:
            return MapEntry()
        index = random.choice(indexes)
        classes = self._maps[index].keys
        key = random.choice(list(state.maps[index]))
        key_leaves = list(flatten_row(classes, key))
        leaves = set(key_leaves)
        # Another map may name the owner, as `sellers[lot]` does for `bids[lot][bidder]`.
        for app_map, content in zip(self._maps, state.maps, strict=True):
            length = len(app_map.keys)
            if app_map.keys == classes[:length] and key[:length] in content:
                leaves.update(flatten_row(app_map.values, content[key[:length]]))
        return MapEntry(key_leaves, [owner for owner in OWNERS if (Owner, owner) in leaves])

    def choose_key_arguments(
        self, entry: MapEntry, sender: NamedId, random: Random
    ) -> Mapping[str, Value]:
        """Give each part of the entry's key to a parameter of its type. Returns them by path."""
        parts = list(entry.key)
        if (Owner, sender) in parts and random.random() < SENDER_AS_KEY_RATE:
            parts.remove((Owner, sender))
        arguments = {}
        for class_ in dict.fromkeys(class_ for class_, _ in parts):
            numbers = [number for other, number in parts if other is class_]
            paths = [path for path, other in self._parameters.items() if other is class_]
            key_paths = [path for path in paths if get_leaf_name(path) in self._key_names]
            if len(key_paths) >= len(numbers):
                paths = key_paths
            count = min(len(numbers), len(paths))
            positions = sorted(random.sample(range(len(numbers)), count))
            chosen_paths = random.sample(paths, count)
            if random.random() < KEY_ORDER_RATE:
                chosen_paths.sort(key=paths.index)
            for path, position in zip(chosen_paths, positions, strict=True):
                if (value := self._to_argument(class_, numbers[position])) is not None:
                    arguments[path] = value
        return arguments

    def _to_argument(self, class_: Any, number: int) -> Value | None:
        """Return None for an id that the audit's users never pass, such as NOBODY or the app."""
        if class_ is Hash:
            return name_hash(number)
        value: Value = self._chain.make_argument(class_, number)
        is_unnamed = issubclass(class_, Id) and not isinstance(value, NamedId)
        return None if is_unnamed or (class_ is Owner and value not in OWNERS) else value


def _find_key_names(functions: Iterable[FunctionType], map_names: set[str]) -> set[str]:
    """Return the names in subscripts of maps, such as `number` in `self.jobs[number]`."""
    key_names = set[str]()
    for tree in filter(None, map(source.parse_function, functions)):
        for node in ast.walk(tree):
            if isinstance(node, ast.Subscript) and collect_names(node.value) & map_names:
                key_names |= collect_names(node.slice)
    return key_names


def _list_leaf_classes(classes: Iterable[Any]) -> list[Any]:
    return [leaf for class_ in classes for leaf in get_leaf_classes(class_).values()]
