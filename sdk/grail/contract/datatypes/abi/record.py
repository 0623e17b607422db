"""`Record`: a dataclass or a `NamedTuple` of an app, as its users see it."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from copy import deepcopy
from typing import Any

from grail.display import format_cell_text
from grail.errors import escaped


class Record(tuple[Any, ...]):  # noqa: SLOT001 -- it keeps the names of its parts
    """A value with several parts. Each part is also an attribute, as in a `NamedTuple`.

    If the app was opened with its class, a record also has the public methods and properties of
    the author's class. They run on a copy, so they cannot change the record.
    """

    # No field of an author can begin with two underscores.
    __record_fields__: tuple[str, ...] = ()
    __record_class__: type | None = None
    __record_name__ = ""

    @classmethod
    def of(
        cls, parts: Mapping[str, Any], record_class: type | None = None, name: str = ""
    ) -> Record:
        """Return the record with these parts, and with the methods of `record_class`.

        It prints with `name`; by default, with that of `record_class`.
        """
        record = cls(parts.values())
        record.__setstate__(parts)
        record.__record_class__ = record_class
        record.__record_name__ = name or (record_class or cls).__name__
        return record

    @property
    def __dict__(self) -> dict[str, Any]:  # type: ignore[override]
        """Programs read the parts with `vars(record)`, so it must have nothing else."""
        return {name: getattr(self, name) for name in self.__record_fields__}

    def __getstate__(self) -> dict[str, Any]:
        """Pickle only the parts and the name: the reader may not have the author's class."""
        return {**vars(self), "__record_name__": self.__record_name__}

    def __setstate__(self, parts: Mapping[str, Any]) -> None:
        self.__record_fields__ = tuple(name for name in parts if name != "__record_name__")
        for name, part in parts.items():
            setattr(self, name, part)

    def __copy__(self) -> Record:
        return Record.of(vars(self), self.__record_class__, self.__record_name__)

    def __deepcopy__(self, memo: dict[int, Any]) -> Record:
        return Record.of(deepcopy(vars(self), memo), self.__record_class__, self.__record_name__)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):  # with `_fields`, libraries would treat it as a NamedTuple
            raise AttributeError(name)
        if self.__record_class__ is None:
            raise AttributeError(
                f"this record has no {name!r}: it has {', '.join(self.__record_fields__)}. "
                "For the methods of its class, open the app with net.app(name, Class)"
            )
        return getattr(_to_author_value(self), name)

    def __eq__(self, other: object) -> bool:
        """A record also equals a dataclass with the same parts."""
        if dataclasses.is_dataclass(other) and not isinstance(other, type):
            return vars(self) == {f.name: getattr(other, f.name) for f in dataclasses.fields(other)}
        return super().__eq__(other)

    __ne__ = object.__ne__
    __hash__ = tuple.__hash__

    def __repr__(self) -> str:
        if not self.__record_name__:  # a pickle may lack the name
            return escaped(format_inline(self))
        fields = ", ".join(f"{name}={value!r}" for name, value in vars(self).items())
        return escaped(f"{self.__record_name__}({fields})")


def _to_author_value(value: Any) -> Any:
    """Convert records to the author's classes. As for a pickle, no constructor runs."""
    if type(value) is tuple:
        return tuple(map(_to_author_value, value))
    if not isinstance(value, Record) or value.__record_class__ is None:
        return value
    record_class = value.__record_class__
    parts = map(_to_author_value, value)
    if issubclass(record_class, tuple):
        return tuple.__new__(record_class, parts)
    instance: object = object.__new__(record_class)
    for name, part in zip(value.__record_fields__, parts, strict=True):
        object.__setattr__(instance, name, part)
    return instance


def format_inline(result: Any) -> str:
    """Return a result as one line of text. Keys in JSON and values in traces have this form."""
    if isinstance(result, Record):
        return (
            f"({', '.join(f'{name} {format_inline(part)}' for name, part in vars(result).items())})"
        )
    if isinstance(result, tuple):
        return f"({', '.join(map(format_inline, result))})"
    return "None" if result is None else format_cell_text(result)
