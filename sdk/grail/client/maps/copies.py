"""Copies of an app's maps and sets, which still find a key by the thing that it names.

A token, an app or an address equals its name but has another hash, so a plain dict would miss it.
Pickles name these classes.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import fields, is_dataclass
from typing import Any

from grail.display import Renderable
from grail.display.plain_data import register_yaml_representer
from grail.markup import is_enum_member
from grail.pickling.enum_holders import EnumHolder
from grail.wallet.named_values import OwnerName, TokenName, extract_owner_number, extract_token

_Position = tuple[int, ...]
"""The indices that lead to a part of a key, through its tuples and records."""


class _KeyIndex:
    """Finds the stored spelling of a key, without a network."""

    def __init__(self, keys: Iterable[Any]) -> None:
        self._parts = dict(alias for key in keys for alias in _iter_aliases(key, ()))

    def resolve(self, key: Any, position: _Position = ()) -> Any:
        """Replace each part of a key by the stored part that means the same, if there is one."""
        if isinstance(key, tuple | list):
            return tuple(self.resolve(part, (*position, index)) for index, part in enumerate(key))
        if isinstance(key, str):
            return self._parts.get((position, key), key)
        # An app is an owner, and also stands for its token.
        for alias in (extract_owner_number(key), extract_token(key)):
            if (position, alias) in self._parts:
                return self._parts[position, alias]
        if is_dataclass(key) and not isinstance(key, Renderable | type):
            return self.resolve([getattr(key, field.name) for field in fields(key)], position)
        return key


def _iter_aliases(key: Any, position: _Position) -> Iterator[tuple[tuple[_Position, object], Any]]:
    """Yield the other spellings of each part of a key, with that part."""
    if isinstance(key, tuple):
        for index, part in enumerate(key):
            yield from _iter_aliases(part, (*position, index))
    elif isinstance(key, OwnerName):
        yield (position, key.number), key
        if key.address:
            yield (position, key.address), key
    elif isinstance(key, TokenName):
        yield (position, key.token), key
        yield (position, str(key.token)), key
    elif is_enum_member(key) and key.name:
        yield (position, key.name), key


def needs_key_index(keys: Iterable[Any], levels: Sequence[int]) -> bool:
    """Whether a plain dict or set would miss a key that the view finds."""
    return len(levels) > 1 or any(any(_iter_aliases(key, ())) for key in keys)


class _Copy(EnumHolder):
    """What both copies share. `levels` is `MapShape.levels`."""

    def __init__(self, keys: Iterable[Any], levels: Sequence[int]) -> None:
        self._index = _KeyIndex(keys)
        self._levels = tuple(levels)

    def _is_outer_key(self, key: object) -> bool:
        """Whether a key names an inner map of a nested one."""
        if len(self._levels) < 2:
            return False
        length = len(key) if type(key) is tuple else 1
        return length == self._levels[0]

    def _iter_inner_keys(self, keys: Iterable[Any], outer_key: object) -> Iterator[tuple[Any, Any]]:
        """Yield each whole key that begins with `outer_key`, with its key in the inner map."""
        length = self._levels[0]
        prefix = self._index.resolve(outer_key if length > 1 else (outer_key,))
        for key in keys:
            if key[:length] == prefix:
                rest = key[length:]
                yield key, rest if len(rest) > 1 else rest[0]

    @property
    def _inner_levels(self) -> list[int]:
        return [level - self._levels[0] for level in self._levels[1:]]


class MapCopy(_Copy, dict[Any, Any]):
    """A copied or unpickled map. As in any dict, a missing key raises `KeyError`."""

    def __init__(self, items: Iterable[tuple[Any, Any]] = (), levels: Sequence[int] = ()) -> None:
        dict.__init__(self, items)
        _Copy.__init__(self, self, levels)

    def __reduce__(self) -> tuple[Any, ...]:
        return MapCopy, (list(self.items()), self._levels)

    def _find_key(self, key: object) -> object:
        """Return the stored spelling of a key, or else the key as it was given."""
        resolved = self._index.resolve(key)
        return resolved if super().__contains__(resolved) or not isinstance(key, Hashable) else key

    def __getitem__(self, key: object) -> Any:
        if self._is_outer_key(key) and (keys := list(self._iter_inner_keys(self, key))):
            return MapCopy(((inner, self[whole]) for whole, inner in keys), self._inner_levels)
        return super().__getitem__(self._find_key(key))

    def __contains__(self, key: object) -> bool:
        if self._is_outer_key(key):
            return any(self._iter_inner_keys(self, key))
        return super().__contains__(self._find_key(key))

    def __setitem__(self, key: object, value: object) -> None:
        super().__setitem__(self._find_key(key), value)

    def __delitem__(self, key: object) -> None:
        super().__delitem__(self._find_key(key))

    def get(self, key: object, default: Any = None, /) -> Any:
        """The value of a key, or `default` if the key is absent."""
        return self[key] if key in self else default

    def pop(self, key: object, /, *default: Any) -> Any:
        """Remove a key, and return its value."""
        return super().pop(self._find_key(key), *default)

    def setdefault(self, key: object, default: Any = None, /) -> Any:
        """The value of a key, which becomes `default` if the key is absent."""
        return super().setdefault(self._find_key(key), default)

    def update(self, *args: Any, **kwargs: Any) -> None:
        """Write several entries."""
        for key, value in dict(*args, **kwargs).items():
            self[key] = value

    def copy(self) -> MapCopy:
        """A shallow copy that finds the same keys."""
        return MapCopy(self.items(), self._levels)


class SetCopy(_Copy, set[Any]):
    """A copied or unpickled set."""

    def __init__(self, keys: Iterable[Any] = (), levels: Sequence[int] = ()) -> None:
        set.__init__(self, keys)
        _Copy.__init__(self, self, levels)

    def __reduce__(self) -> tuple[Any, ...]:
        return SetCopy, (list(self), self._levels)

    def __repr__(self) -> str:
        return repr(set(self))

    def _find_key(self, key: object) -> object:
        """Return the stored spelling of a key, or else the key as it was given."""
        resolved = self._index.resolve(key)
        return resolved if super().__contains__(resolved) or not isinstance(key, Hashable) else key

    def __contains__(self, key: object) -> bool:
        if self._is_outer_key(key):
            return any(self._iter_inner_keys(self, key))
        return super().__contains__(self._find_key(key))

    def __ge__(self, other: AbstractSet[object]) -> bool:
        return all(key in self for key in other)

    def add(self, key: object, /) -> None:
        """Add a key, unless it is a member in any spelling."""
        super().add(self._find_key(key))

    def discard(self, key: object, /) -> None:
        """Remove a key if it is a member."""
        super().discard(self._find_key(key))

    def remove(self, key: object, /) -> None:
        """Remove a key. Raises `KeyError`."""
        super().remove(self._find_key(key))

    def copy(self) -> SetCopy:
        """A copy that finds the same keys."""
        return SetCopy(self, self._levels)


register_yaml_representer(MapCopy, dict)
register_yaml_representer(SetCopy, set)
