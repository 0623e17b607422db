"""An app's maps and sets as invariants see them. Reading one key decodes only that entry.

Lookups read the stored numbers until something needs the whole map, such as a loop or an edit.
From then on they read `MapDecoder.entries`, since an invariant may have changed those.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, MutableMapping
from collections.abc import Set as AbstractSet
from copy import deepcopy
from dataclasses import is_dataclass
from functools import cached_property
from typing import Any, Self

from grail.contract.audit.view_values import is_optional_type
from grail.contract.datatypes.maps.declared import Declared
from grail.contract.datatypes.maps.journal import Numbers
from grail.contract.execution.plain.map_sizes import MapSizes
from grail.contract.execution.plain.stored import Content, Snapshot

Decode = Callable[[Any, int], Any]
"""Converts a stored number of the given type."""

Encode = Callable[[Any, Any], int | None]
"""Returns the stored number of a key's part, or None if it is no value of the given type."""


class PlainMap(dict[Any, Any]):
    """A map as an invariant sees it. A missing key reads as in a method, and stays absent."""

    zero: Any
    without_zero = ""
    """The name of an enum in the values that has no default member."""

    def __missing__(self, key: object) -> Any:
        if enum := self.without_zero:
            raise KeyError(f"{key!r} is missing, and {enum} has no default member: use .get()")
        if not isinstance(self.zero, PlainMap) and not is_dataclass(self.zero):
            return self.zero
        # An edit of one missing key's inner map or record must not show under the others.
        if key not in self._defaults:
            self._defaults[key] = deepcopy(self.zero)
        return self._defaults[key]

    @cached_property
    def _defaults(self) -> dict[object, Any]:
        return {}

    def has(self, key: object) -> bool:
        """Return `key in self`."""
        return key in self

    def after(self, key: int, default: int) -> int:
        """Return the least key above `key`, or `default` if there is none."""
        return min((other for other in self if other > key), default=default)

    def up_to(self, key: int, default: int) -> int:
        """Return the greatest key that is at most `key`, or `default` if there is none."""
        return max((other for other in self if other <= key), default=default)


class PlainSet(frozenset[Any]):
    """A set as an invariant sees it."""

    def has(self, key: object) -> bool:
        """Return `key in self`."""
        return key in self


class MapDecoder:
    """Decodes the entries of one map. Level 0 is the map, and level 1 has its inner maps."""

    def __init__(self, declared: Declared, content: Content, decode: Decode) -> None:
        self.declared = declared
        self.content = content
        self.is_decoded = False
        self._decode = decode
        self._bounds = (0, *declared.shape.levels)  # where each level's part of a key begins
        self._values: dict[Numbers, object] = {}

    def get_key_types(self, level: int) -> tuple[Any, ...]:
        """Return the types of the parts of a level's key."""
        return tuple(self.declared.keys[self._bounds[level] : self._bounds[level + 1]])

    def has_inner_maps(self, level: int) -> bool:
        """Return whether a level's values are maps or sets."""
        return self._bounds[level + 1] < len(self.declared.keys)

    def measure_sizes(self) -> MapSizes | None:
        """Return the sizes of a simulation's map, unless an invariant may have edited it."""
        if self.is_decoded or not isinstance(self.content, Snapshot):
            return None
        return self.content.measure_sizes(self.declared.shape)

    def decode_key(self, level: int, key: Numbers) -> object:
        """Return a level's part of a stored key."""
        parts = tuple(map(self._decode, self.get_key_types(level), key[self._bounds[level] :]))
        return parts if len(parts) > 1 else parts[0]

    def read_value(self, key: Numbers) -> object:
        """Return a stored key's value. As in a dict, each read gives the same record."""
        if key not in self._values:
            self._values[key] = self._decode_row(self.content[key])
        return self._values[key]

    def _decode_row(self, row: Numbers) -> object:
        declared = self.declared
        if declared.form:
            return declared.form.record(map(self._decode, declared.values, row))
        if declared.record:
            return declared.record(*map(self._decode, declared.values, row))
        return self._decode(declared.values[0], row[0])

    @cached_property
    def entries(self) -> PlainMap | PlainSet:
        """The whole map."""
        self.is_decoded = True
        entries: PlainMap | PlainSet = self.build_level(0, list(self.content))
        return entries

    def build_level(self, level: int, keys: list[Numbers]) -> Any:
        """Return the `PlainMap` or `PlainSet` of these stored keys."""
        entries = PlainMap()
        if self.has_inner_maps(level):
            groups: dict[Numbers, list[Numbers]] = {}
            for key in keys:
                groups.setdefault(key[: self._bounds[level + 1]], []).append(key)
            for prefix, group in groups.items():
                entries[self.decode_key(level, prefix)] = self.build_level(level + 1, group)
            entries.zero = self.build_level(level + 1, [])
            return entries
        if self.declared.shape.is_set:
            return PlainSet(self.decode_key(level, key) for key in keys if self.content[key][0])
        for key in keys:
            entries[self.decode_key(level, key)] = self.read_value(key)
        entries.zero = self._decode_row(self.declared.shape.zeros)
        entries.without_zero = self.declared.without_zero
        return entries


def build_map_view(app_map: Declared, content: Content, decode: Decode) -> PlainMap | PlainSet:
    """Return a map with all of its entries decoded."""
    return MapDecoder(app_map, content, decode).entries


def build_lazy_view(
    decoder: MapDecoder, encode: Encode, level: int = 0, prefix: Numbers = ()
) -> LazyEntries:
    """Return a map; or the inner map of a level, whose stored keys begin with `prefix`."""
    is_set = decoder.declared.shape.is_set and not decoder.has_inner_maps(level)
    return (LazySet if is_set else LazyMap)(decoder, encode, level, prefix)


class LazyEntries:
    """A proxy of a `PlainMap` or a `PlainSet`, which is built when more than a lookup needs it.

    A lazy subclass of `dict` would be wrong: Python's C code reads a dict's storage directly.
    Such code rejects a proxy, so the evaluator gives it the result of `unwrap_map`.
    """

    def __init__(self, decoder: MapDecoder, encode: Encode, level: int, prefix: Numbers) -> None:
        self._decoder = decoder
        self._encode = encode
        self._level = level
        self._prefix = prefix
        self._is_nested = decoder.has_inner_maps(level)
        self.key_types = decoder.get_key_types(level)

    @property
    def may_hold_none(self) -> bool:
        """Whether a value of this map may be None."""
        declared = self._decoder.declared
        return not self._is_nested and any(map(is_optional_type, declared.values))

    @cached_property
    def _entries(self) -> Any:
        entries: Any = self._decoder.entries
        for level in range(self._level):
            entries = entries[self._decoder.decode_key(level, self._prefix)]
        return entries

    def _encode_key(self, key: object) -> Numbers | None:
        types = self.key_types
        parts = key if len(types) > 1 and isinstance(key, tuple) else (key,)
        numbers = [number for number in map(self._encode, types, parts) if number is not None]
        return (*self._prefix, *numbers) if len(parts) == len(numbers) == len(types) else None

    def _normalize_key(self, key: object) -> object:
        """Return the key as `_entries` has it. An app's view does not hash like the app's id."""
        stored = self._encode_key(key)
        return key if stored is None else self._decoder.decode_key(self._level, stored)

    def __contains__(self, key: object) -> bool:
        if self._is_nested and (sizes := self._decoder.measure_sizes()):
            prefix = self._encode_key(key)
            return prefix is not None and sizes.count_stored_keys(prefix) > 0
        if self._decoder.is_decoded or self._is_nested:
            return key in self._entries or self._normalize_key(key) in self._entries
        row = self._decoder.content.get(self._encode_key(key) or ())
        if row is None:
            return False
        # A set stores 1 for a member, and 0 for a key that it has lost.
        return bool(row[0]) if self._decoder.declared.shape.is_set else True

    def has(self, key: object) -> bool:
        """Return `key in self`."""
        return key in self

    def __iter__(self) -> Iterator[Any]:
        entries: Iterable[Any] = self._entries
        return iter(entries)

    def __len__(self) -> int:
        decoder = self._decoder
        is_flat = not self._level and not self._is_nested
        if is_flat and not decoder.is_decoded and not decoder.declared.shape.is_set:
            return len(decoder.content)
        sizes = decoder.measure_sizes()  # a set also stores the keys that it has lost
        return sizes.get_length(self._prefix) if sizes else len(self._entries)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._entries, name)

    def __repr__(self) -> str:
        return repr(self._entries)

    def __reduce_ex__(self, protocol: Any) -> Any:
        return self._entries.__reduce_ex__(protocol)


class LazySet(LazyEntries, AbstractSet[Any]):
    """A set of the app."""

    __class__ = PlainSet  # type: ignore[assignment]  # for `isinstance`
    _from_iterable = frozenset

    def __hash__(self) -> int:
        return hash(self._entries)


class LazyMap(LazyEntries):
    """A map of the app. An invariant may change it, which does not change the app."""

    __class__ = PlainMap  # type: ignore[assignment]  # for `isinstance`

    def __getitem__(self, key: object) -> Any:
        decoder = self._decoder
        if decoder.is_decoded:
            return self._entries[key if key in self._entries else self._normalize_key(key)]
        stored = self._encode_key(key)
        if stored is not None and self._is_nested:
            return build_lazy_view(decoder, self._encode, self._level + 1, stored)
        if stored is not None and stored in decoder.content:
            return decoder.read_value(stored)
        empty_map = decoder.build_level(self._level, [])
        return empty_map[key]  # the default value, or the error of an enum without one

    def get(self, key: object, default: Any = None) -> Any:
        """Return a key's value, or `default` if it is absent."""
        return self[key] if key in self else default

    def __setitem__(self, key: object, value: object) -> None:
        self._entries[key] = value

    def __delitem__(self, key: object) -> None:
        del self._entries[key]

    def __reversed__(self) -> Iterator[Any]:
        yield from reversed(self._entries)

    def __or__(self, other: Any) -> Any:
        return self._entries | other

    def __ror__(self, other: Any) -> Any:
        return other | self._entries

    def __ior__(self, other: Any) -> Self:
        self._entries.update(other)
        return self

    def __eq__(self, other: object) -> bool:
        return bool(self._entries == other)

    __hash__ = None  # type: ignore[assignment]


# Its mixin methods would be wrong here, since they expect a `KeyError` for a missing key.
MutableMapping.register(LazyMap)

LAZY_TYPES = frozenset({LazyMap, LazySet})


def unwrap_map(value: Any) -> Any:
    """Return the real dict or set of a proxy, and any other value as it is."""
    return value._entries if type(value) in LAZY_TYPES else value  # noqa: SLF001 -- this module's class
