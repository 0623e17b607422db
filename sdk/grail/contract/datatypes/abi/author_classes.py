"""The enums and record classes of an app's author, through which a handle decodes values."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Iterable, Mapping
from enum import Enum

from grail.runtime.copying import Immutable


class AuthorClasses(Immutable):
    """Finds the author's class of a stored value.

    - `declared`: the classes of fields and parameters, by the names of their ABI types.
    - `map_values`: the record class of each map's values, by the map's name.
    - `reachable`: all classes that the app's code uses. Results and events declare no types, so
      theirs are found here, by the names of their fields or members.
    """

    def __init__(
        self,
        declared: Mapping[str, type],
        map_values: Mapping[str, type | None],
        reachable: Iterable[type],
    ) -> None:
        self.map_values = map_values
        self.enums: list[type[Enum]] = []
        self._declared = declared
        self._records: dict[tuple[str, ...], list[type]] = {}
        for class_ in dict.fromkeys([*declared.values(), *reachable]):
            if issubclass(class_, Enum):
                self.enums.append(class_)
            elif fields := _list_fields(class_):
                self._records.setdefault(fields, []).append(class_)

    def find_record(
        self, fields: Iterable[str], title: str = "", type_name: str = ""
    ) -> type | None:
        """Return the class of a record, or None unless exactly one class fits."""
        if type_name in self._declared:
            return self._declared[type_name]
        candidates = self._records.get(tuple(fields), [])
        if title:
            candidates = [class_ for class_ in candidates if class_.__name__ == title]
        return candidates[0] if len(candidates) == 1 else None

    def find_enum(self, members: Iterable[str], title: str, type_name: str) -> type[Enum] | None:
        """Return the class of an enum, or None unless exactly one class fits."""
        declared = self._declared.get(type_name)
        if declared is not None and issubclass(declared, Enum):
            return declared
        candidates = [enum for enum in self.enums if is_enum_like(enum, title, members)]
        return candidates[0] if len(candidates) == 1 else None


NO_CLASSES = AuthorClasses({}, {}, ())
"""For an app that was opened without its class."""


def is_enum_like(enum: type[Enum], title: str, members: Iterable[str]) -> bool:
    """Return whether an enum has this name and these members."""
    return enum.__name__ == title and set(enum.__members__) == set(members)


def is_same_member(member: Enum, other: object) -> bool:
    """The `==` of a loaded enum. A member equals that of an enum with the same name and members."""
    if type(other) is type(member):
        return other is member
    if not isinstance(other, Enum) or _describe_enum(type(other)) != _describe_enum(type(member)):
        return NotImplemented  # type: ignore[no-any-return]
    return bool(other._value_ == member._value_)


def _describe_enum(enum: type[Enum]) -> object:
    return enum.__name__, [(member._name_, member._value_) for member in enum]


def is_redefined_as(old: type, new: type | None) -> bool:
    """Return whether a class's name now refers to `new`, as after a notebook's cell ran again."""
    if new is None or new is old:
        return False
    value: object = sys.modules.get(old.__module__)
    for name in old.__qualname__.split("."):
        value = getattr(value, name, None)
    return value is new


def _list_fields(class_: type) -> tuple[str, ...]:
    if dataclasses.is_dataclass(class_):
        return tuple(field.name for field in dataclasses.fields(class_))
    if issubclass(class_, tuple):
        return getattr(class_, "_fields", ())
    return ()
