"""The types that an app's author defines: enums, flags, records and `X | None`.

Each value is one stored number, as a `Bytes32` is. A type's name in a description has its whole
definition, as JSON in hexadecimal. So it is one word, which older versions read as an unknown type.
"""

# ruff: noqa: ARG002 -- all types have the same methods
from __future__ import annotations

import dataclasses
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from enum import Enum, Flag
from functools import lru_cache, reduce
from operator import or_
from typing import Any

from grail.contract.abi.names import NameOf, Names, Resolver
from grail.contract.abi.record import Record, in_line
from grail.contract.abi.types import Kind, Scalar, about
from grail.errors import InvalidInput
from grail.markup import is_member

PREFIX = "Type_"
MAX_MEMBERS = 256
"""Maximum number of members of an enum."""
MAX_WORDS = 16
"""Maximum size of a record, in words of 128 bits."""

enum_classes: dict[str, type[Enum]] = {}
"""By the name of its type, each enum whose class this process has read."""


def words_of(type_: Scalar) -> int:
    """Return the number of words that a part of a record takes."""
    return -(-type_.bits // 128)


class Defined(Scalar):
    """Base class of these types. `definition` is what the name encodes."""

    kind: Kind = "text"
    written = expected = ""

    def __init__(self, *definition: object) -> None:
        self.definition = definition
        self.name = PREFIX + json.dumps(definition, separators=(",", ":")).encode().hex()

    def __repr__(self) -> str:
        return f"<type {self.written}>"


class EnumType(Defined):
    """An enum. A member is stored as its position.

    `digest` tells it from an enum with the same names and other values. `has_zero` says whether a
    member has the value 0, as which a missing entry then reads.
    """

    stored_as, bits = "u64", 64
    _TAG = "enum"

    def __init__(self, title: str, members: Mapping[str, int], digest: str, has_zero: bool) -> None:
        super().__init__(self._TAG, title, members, digest, has_zero)
        self.has_zero = has_zero
        self.written, self.members, self.choices = title, members, tuple(members)
        self.expected = self.given_as = self.pasted = f"one of {', '.join(members)}"

    def from_python(self, value: object, resolver: Resolver | None = None) -> int:
        """Take a member, or its name. With the enum's class, also its value."""
        if is_member(value):
            is_own = type(value).__name__ == self.written
            number = self._number(value.name or str(value.value)) if is_own else None
        else:
            number = self._number(value) if isinstance(value, str) else None
            if number is None and type(value) in {int, str} and self.name in enum_classes:
                with suppress(ValueError):
                    return self.from_python(enum_classes[self.name](value))
        if number is None:
            raise self.wrong(value, f"give a member of {self.written}, or its name")
        return number

    def _number(self, text: str) -> int | None:
        name = text.strip().removeprefix(f"{self.written}.")
        return self.members.get(name, self.members.get(name.upper()))

    def _label(self, number: int) -> str | None:
        return next((name for name, each in self.members.items() if each == number), None)

    def to_python(self, number: int, names: Names | None = None) -> Any:
        """Return the member; without the enum's class, its name."""
        label, enum = self._label(number), enum_classes.get(self.name)
        if label is None or enum is None:
            return label or str(number)
        return enum(number) if issubclass(enum, Flag) else enum[label]

    def to_json(self, number: int, names: Names | None = None) -> str:
        """Return the member's name."""
        return self._label(number) or str(number)

    def brief(self, number: int, name_of: NameOf) -> str:
        """Return the member's name."""
        return self.to_json(number)


class FlagType(EnumType):
    """A `Flag`, stored as its bits. Its text is `ADMIN|MINTER`, or `0` for no flag."""

    _TAG = "flag"

    def __init__(self, title: str, members: Mapping[str, int], digest: str, has_zero: bool) -> None:
        super().__init__(title, members, digest, has_zero)
        self.mask, self.choices = reduce(or_, members.values()), ()
        self.expected = self.given_as = self.pasted = f"any of {'|'.join(members)}, or 0"

    def _number(self, text: str) -> int | None:
        each: list[Any] = [EnumType._number(self, word) for word in text.split("|")]  # noqa: SLF001
        return 0 if text.strip() == "0" else None if None in each else reduce(or_, each)

    def _label(self, number: int) -> str | None:
        if number & ~self.mask:
            return None
        bits = sorted({n for n in self.members.values() if n & number and n.bit_count() == 1})
        return super()._label(number) or "|".join(filter(None, map(super()._label, bits))) or "0"


class Compound(Defined):
    """A value of several parts. Each takes whole words, and the first part is the highest."""

    stored_as = "u128"

    def __init__(self, tag: str, title: str, parts: Mapping[str, Scalar]) -> None:
        described = {name: getattr(part, "definition", part.name) for name, part in parts.items()}
        super().__init__(tag, title, described)
        self.parts, self.pieces = parts, sum(map(words_of, parts.values()))
        self.bits, self.is_secret = 128 * self.pieces, any(p.is_secret for p in parts.values())
        self._sizes = [128 * words_of(part) for part in parts.values()]

    def joined(self, numbers: Iterable[int]) -> int:
        """Return the stored number of the value whose parts have these stored numbers."""
        whole = 0
        for size, number in zip(self._sizes, numbers, strict=True):
            whole = whole << size | number
        return whole

    def numbers(self, whole: int) -> list[int]:
        """The reverse of `joined`."""
        numbers = []
        for size in reversed(self._sizes):
            whole, number = divmod(whole, 1 << size)
            numbers.append(number)
        return numbers[::-1]

    def shown(self, number: int, show: Callable[[Scalar, int], Any]) -> Any:
        """Return the value, with each part through `show`."""
        values = map(show, self.parts.values(), self.numbers(number))
        return Record.of(dict(zip(self.parts, values, strict=True)))

    def to_python(self, number: int, names: Names | None = None) -> Any:
        """Return a `Record`; or for `X | None`, an X or None."""
        return self.shown(number, lambda part, n: part.to_python(n, names))

    def brief(self, number: int, name_of: NameOf) -> str:
        """Return the value as one line."""
        return in_line(self.shown(number, lambda part, n: part.brief(n, name_of)))


class RecordType(Compound):
    """A dataclass or a `NamedTuple`. Its text is `bob:100`, or a JSON object."""

    def __init__(self, title: str, parts: Mapping[str, Scalar]) -> None:
        super().__init__("record", title, parts)
        self.written, self.pasted = title, ":".join(parts)
        self.expected = f"a {title}({', '.join(parts)})"
        self.given_as = f"{self.expected}, a tuple or a dict"

    def each_part(self, value: Any, read: Callable[[Scalar, Any], Any]) -> dict[str, Any]:
        """Return the parts of what a user gives by name, each through `read`."""
        given = vars(value) if isinstance(value, Record) else value
        if dataclasses.is_dataclass(type(value)):
            given = {each.name: getattr(value, each.name) for each in dataclasses.fields(value)}
        elif isinstance(given, tuple | list) and len(given) == len(self.parts):
            given = dict(zip(getattr(given, "_fields", self.parts), given, strict=True))
        if not isinstance(given, Mapping) or given.keys() != self.parts.keys():
            raise self.wrong(value, f"give {self.given_as}; as a text, write {self.pasted}")
        parts = {}
        for name, part in self.parts.items():
            with about(name):
                parts[name] = read(part, given[name])
        return parts

    def from_python(self, value: object, resolver: Resolver) -> int:
        """Take a record with these parts, a tuple of them, or a dict."""
        return self.joined(self.each_part(value, lambda t, v: t.from_python(v, resolver)).values())

    def from_text(self, text: str) -> object:
        """Take the parts with colons between them, or a JSON object."""
        if not text.lstrip().startswith("{"):
            return self.from_json([word.strip() for word in text.split(":")])
        try:
            parts = json.loads(text, parse_int=str)
        except (ValueError, RecursionError):
            raise self.wrong(text, f"write a JSON object, or {self.pasted}") from None
        return self.from_json(parts)

    def from_json(self, value: object) -> object:
        """Take an object, an array or a text."""
        if isinstance(value, str):
            return self.from_text(value)
        return self.each_part(value, lambda part, each: part.from_json(each))

    def to_json(self, number: int, names: Names | None = None) -> str:
        """Return the text of a JSON object."""
        return json.dumps(vars(self.shown(number, lambda part, n: part.to_json(n, names))))


class OptionalType(Compound):
    """`X | None`: a bool and an X. None is stored as 0, and its text is empty or `none`."""

    def __init__(self, _title: str, parts: Mapping[str, Scalar]) -> None:
        super().__init__("optional", "Optional", parts)
        _, self.inner = parts.values()
        self.written = f"{self.inner.written} | None"
        self.expected = f"{self.inner.expected}, or None"
        self.pasted = f"{self.inner.pasted or self.inner.expected}, or none"

    def from_python(self, value: object, resolver: Resolver) -> int:
        """Take None, or an X."""
        return 0 if value is None else self.joined([1, self.inner.from_python(value, resolver)])

    def from_text(self, text: str) -> object:
        """Take `none`, an empty text, or the text of an X."""
        return None if none_or_cell(self, text) is None else self.inner.from_text(text)

    def from_json(self, value: object) -> object:
        """Take null, or an X."""
        if isinstance(value, str):
            return self.from_text(value)
        return None if value is None else self.inner.from_json(value)

    def shown(self, number: int, show: Callable[[Scalar, int], Any]) -> Any:
        """Return None, or the X through `show`."""
        is_set, inner = self.numbers(number)
        return show(self.inner, inner) if is_set else None

    def to_json(self, number: int, names: Names | None = None) -> str | bool:
        """Return `none`, or the X."""
        value = self.shown(number, lambda part, n: part.to_json(n, names))
        return "none" if value is None else str(value)


def none_or_cell(type_: Scalar, cell: object) -> object:
    """Return None if a text of a shell, a form or a file stands for it, and else the cell."""
    if isinstance(type_, OptionalType) and isinstance(cell, str) and not is_member(cell):
        return None if cell.strip() in {"", "none", "None"} else cell
    return cell


def is_made_up(type_: Scalar, zero: int) -> bool:
    """Return whether a missing entry would show an enum's first member, for want of a member 0."""
    if isinstance(type_, RecordType):
        return any(map(is_made_up, type_.parts.values(), type_.numbers(zero)))
    return isinstance(type_, EnumType) and not type_.has_zero and not zero


Known = Callable[[str], Scalar | None]


@lru_cache(maxsize=1024)
def parsed(name: str, known: Known) -> Scalar | None:
    """Return the type with this name, or None if no class can define it."""
    with suppress(ValueError, RecursionError, InvalidInput):
        type_ = _defined(json.loads(bytes.fromhex(name.removeprefix(PREFIX))), known, 0)
        return type_ if type_.name == name else None
    return None


def _defined(definition: object, known: Known, depth: int) -> Scalar:
    match definition:
        case str() if not definition.startswith(PREFIX) and (type_ := known(definition)):
            return type_
        case ["enum" | "flag" as tag, str(title), dict(members), str(digest), bool(has_zero)]:
            fit = all(type(n) is int and 0 <= n < 1 << 64 for n in members.values())
            if fit and are_names([title, *members]) and 0 < len(members) <= MAX_MEMBERS:
                return (EnumType if tag == "enum" else FlagType)(title, members, digest, has_zero)
        case [tag, str(title), dict(parts)] if are_names([title, *parts]) and depth < MAX_WORDS:
            types = {name: _defined(each, known, depth + 1) for name, each in parts.items()}
            compound = (RecordType if tag == "record" else OptionalType)(title, types)
            if 0 < compound.pieces <= MAX_WORDS:
                return compound
    raise InvalidInput("got no definition of a type")


def are_names(names: Sequence[str]) -> bool:
    """Return whether a type, its parts and its members can have these names."""
    return all(name.isidentifier() and not name.startswith("__") for name in names)
