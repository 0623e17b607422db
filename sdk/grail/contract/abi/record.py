"""`Record`: a dataclass or a `NamedTuple` of an app, as its users see it."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Any

from grail.display import text_of
from grail.errors import escaped


class Record(tuple[Any, ...]):  # noqa: SLOT001 -- it keeps the names of its parts
    """A value with several parts. Each part is also an attribute, as in a `NamedTuple`."""

    @classmethod
    def of(cls, parts: Mapping[str, Any]) -> Record:
        """Return the record with these parts."""
        record = cls(parts.values())
        vars(record).update(parts)
        return record

    def __eq__(self, other: object) -> bool:
        """A record also equals a dataclass with the same parts."""
        if dataclasses.is_dataclass(other) and not isinstance(other, type):
            return vars(self) == {f.name: getattr(other, f.name) for f in dataclasses.fields(other)}
        return super().__eq__(other)

    __ne__ = object.__ne__
    __hash__ = tuple.__hash__

    def __repr__(self) -> str:
        return escaped(format_inline(self))


def format_inline(result: Any) -> str:
    """Return a result as one line of text."""
    if isinstance(result, Record):
        return (
            f"({', '.join(f'{name} {format_inline(part)}' for name, part in vars(result).items())})"
        )
    if isinstance(result, tuple):
        return f"({', '.join(map(format_inline, result))})"
    return "None" if result is None else text_of(result)
