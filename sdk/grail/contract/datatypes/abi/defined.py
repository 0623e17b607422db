"""The types that an app's author defines: enums, flags, records, tuples and `X | None`.

Each value is one stored number, as a `Bytes32` is. A type's name in a description has its whole
definition, as JSON in hexadecimal. So it is one word, like the name of any other type.
"""

# ruff: noqa: ARG002 -- all types have the same methods
from __future__ import annotations

import dataclasses
import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import Enum, Flag
from functools import lru_cache, reduce
from operator import or_
from typing import Any

from grail.contract.datatypes.abi.author_classes import is_redefined_as
from grail.contract.datatypes.abi.names import NameLookup, Names, Resolver, get_author_classes
from grail.contract.datatypes.abi.record import Record, format_inline
from grail.contract.datatypes.abi.types import (
    IS_SET,
    Kind,
    Leaf,
    LeafSource,
    Scalar,
    build_children,
    iter_child_leaves,
    prefix_errors,
)
from grail.errors import InvalidInput
from grail.markup import is_enum_member
from grail.runtime.web_wording import add_web_wording

PREFIX = "Type_"
MAX_MEMBERS = 256
"""Maximum number of members of an enum."""
MAX_WORDS = 16
"""Maximum size of a record, in words of 128 bits."""

enum_classes: dict[str, type[Enum]] = {}
"""By the name of its type, each enum whose class this process has read.

It serves handles that were opened without their app's class.
"""

_RECORD_FORMS = add_web_wording(
    "give a {title}({fields}), a tuple or a dict", web="give an object with {fields}"
)


def count_words(type_: Scalar) -> int:
    """Return the number of words that a part of a record takes."""
    return -(-type_.bits // 128)


class Defined(Scalar):
    """Base class of user-defined types. The type's name encodes its `definition`."""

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

    stored_as = "u64"
    bits = 64
    _TAG = "enum"

    def __init__(self, title: str, members: Mapping[str, int], digest: str, has_zero: bool) -> None:
        super().__init__(self._TAG, title, members, digest, has_zero)
        self.has_zero = has_zero
        self.written = title
        self.members = members
        self.choices = tuple(members)
        self.expected = self.given_as = self.pasted = f"one of {', '.join(members)}"

    def from_python(self, value: object, resolver: Resolver | None = None) -> int:
        """Take a member, or its name. With the enum's class, also its value."""
        if is_enum_member(value):
            is_own = type(value).__name__ == self.written
            number = self._parse_member(value.name or str(value.value)) if is_own else None
        else:
            number = self._parse_member(value) if isinstance(value, str) else None
            if number is None and type(value) in {int, str} and self.name in enum_classes:
                with suppress(ValueError):
                    return self.from_python(enum_classes[self.name](value))
        if number is None:
            raise self.make_value_error(value, f"pass a member of {self.written}, or its name")
        return number

    def _parse_member(self, text: str) -> int | None:
        name = text.strip().removeprefix(f"{self.written}.")
        return self.members.get(name, self.members.get(name.upper()))

    def _find_member_name(self, number: int) -> str | None:
        return next((name for name, value in self.members.items() if value == number), None)

    def _find_class(self, names: Names | None) -> type[Enum] | None:
        """Prefer the handle's own class, unless the program can no longer name it."""
        own = get_author_classes(names).find_enum(self.members, self.written, self.name)
        latest = enum_classes.get(self.name)
        if own is None or is_redefined_as(own, latest):
            return latest
        return own

    def to_python(self, number: int, names: Names | None = None) -> Any:
        """Return the member; without the enum's class, its name."""
        label = self._find_member_name(number)
        enum = self._find_class(names)
        if label is None or enum is None:
            return label or str(number)
        return enum(number) if issubclass(enum, Flag) else enum[label]

    def to_json(self, number: int, names: Names | None = None) -> str:
        """Return the member's name."""
        return self._find_member_name(number) or str(number)

    def format_briefly(self, number: int, name_of: NameLookup) -> str:
        """Return the member's name."""
        return self.to_json(number)


class FlagType(EnumType):
    """A `Flag`, stored as its bits. Its text is `ADMIN|MINTER`, or `0` for no flag."""

    _TAG = "flag"

    def __init__(self, title: str, members: Mapping[str, int], digest: str, has_zero: bool) -> None:
        super().__init__(title, members, digest, has_zero)
        self.mask = reduce(or_, members.values())
        self.choices = ()
        self.expected = self.given_as = self.pasted = f"any of {'|'.join(members)}, or 0"

    def _parse_member(self, text: str) -> int | None:
        numbers: list[Any] = [EnumType._parse_member(self, name) for name in text.split("|")]  # noqa: SLF001
        if text.strip() == "0":
            return 0
        return None if None in numbers else reduce(or_, numbers)

    def _find_member_name(self, number: int) -> str | None:
        if number & ~self.mask:
            return None
        if name := super()._find_member_name(number):
            return name
        bits = sorted({n for n in self.members.values() if n & number and n.bit_count() == 1})
        names = map(super()._find_member_name, bits)
        return "|".join(filter(None, names)) or "0"


class Compound(Defined):
    """A value of several parts. Each takes whole words, and the first part is the highest."""

    stored_as = "u128"

    def __init__(self, tag: str, title: str, parts: Mapping[str, Scalar]) -> None:
        definitions = {name: getattr(part, "definition", part.name) for name, part in parts.items()}
        super().__init__(tag, title, definitions)
        self.parts = parts
        self.pieces = sum(map(count_words, parts.values()))
        self.bits = 128 * self.pieces
        self.is_secret = any(p.is_secret for p in parts.values())
        self._sizes = [128 * count_words(part) for part in parts.values()]

    @property
    def children(self) -> Mapping[str, Scalar]:
        """The parts by name."""
        return self.parts

    def iter_leaves(self, stored: int | None, path: str = "") -> Iterator[Leaf]:
        """Yield the leaves of all parts. Each takes `count_words(leaf.type)` words."""
        numbers = None if stored is None else self.numbers(stored)
        return iter_child_leaves(self, numbers, path)

    def build(self, get_leaf: LeafSource, path: str = "") -> int:
        """Build each part, and pack them."""
        return self.joined(build_children(self, get_leaf, path))

    def joined(self, numbers: Iterable[int]) -> int:
        """Pack the stored numbers of a value's parts into one integer."""
        packed = 0
        for size, number in zip(self._sizes, numbers, strict=True):
            packed = packed << size | number
        return packed

    def numbers(self, packed: int) -> list[int]:
        """Unpack a stored integer into the stored numbers of its parts."""
        numbers = []
        for size in reversed(self._sizes):
            packed, number = divmod(packed, 1 << size)
            numbers.append(number)
        return numbers[::-1]

    def decode_parts(self, number: int, decode: Callable[[Scalar, int], Any]) -> Any:
        """Unpack a stored number into a record, and apply `decode` to each part."""
        values = map(decode, self.parts.values(), self.numbers(number))
        return Record.of(dict(zip(self.parts, values, strict=True)), name=self.written)

    def to_python(self, number: int, names: Names | None = None) -> Any:
        """Return a `Record`; or for `X | None`, an X or None."""
        return self.decode_parts(number, lambda part, n: part.to_python(n, names))

    def format_briefly(self, number: int, name_of: NameLookup) -> str:
        """Return the value as one line."""
        return format_inline(
            self.decode_parts(number, lambda part, n: part.format_briefly(n, name_of))
        )


class RecordType(Compound):
    """A dataclass or a `NamedTuple`. Its text is `bob:100`, or a JSON object."""

    def __init__(self, title: str, parts: Mapping[str, Scalar]) -> None:
        super().__init__("record", title, parts)
        self.written = title
        self.pasted = ":".join(parts)
        self.expected = f"a {title}({', '.join(parts)})"
        self.given_as = f"{self.expected}, a tuple or a dict"

    def to_python(self, number: int, names: Names | None = None) -> Any:
        """Return the value. A `Record` gets the methods of the author's class, if that is known."""
        value = super().to_python(number, names)
        if isinstance(value, Record):
            classes = get_author_classes(names)
            value.__record_class__ = classes.find_record(self.parts, self.written, self.name)
        return value

    def convert_parts(self, value: Any, convert: Callable[[Scalar, Any], Any]) -> dict[str, Any]:
        """Apply `convert` to each part of a user's record, and return the parts by name."""
        raw_parts = vars(value) if isinstance(value, Record) else value
        if dataclasses.is_dataclass(type(value)):
            raw_parts = {
                field.name: getattr(value, field.name) for field in dataclasses.fields(value)
            }
        elif isinstance(raw_parts, tuple | list) and len(raw_parts) == len(self.parts):
            raw_parts = dict(zip(getattr(raw_parts, "_fields", self.parts), raw_parts, strict=True))
        if not isinstance(raw_parts, Mapping) or raw_parts.keys() != self.parts.keys():
            forms = _RECORD_FORMS.format(title=self.written, fields=", ".join(self.parts))
            raise self.make_value_error(value, f"{forms}; as a string, write {self.pasted} or JSON")
        parts = {}
        for name, part in self.parts.items():
            with prefix_errors(name):
                parts[name] = convert(part, raw_parts[name])
        return parts

    def from_python(self, value: object, resolver: Resolver) -> int:
        """Take a record with these parts, a tuple of them, or a dict."""
        numbers = self.convert_parts(value, lambda part, item: part.from_python(item, resolver))
        return self.joined(numbers.values())

    def from_text(self, text: str) -> object:
        """Take the parts with colons between them, or a JSON object."""
        if not text.lstrip().startswith("{"):
            return self.from_json([word.strip() for word in text.split(":")])
        try:
            parts = json.loads(text, parse_int=str)
        except (ValueError, RecursionError):
            raise self.make_value_error(text, f"write a JSON object, or {self.pasted}") from None
        return self.from_json(parts)

    def from_json(self, value: object) -> object:
        """Accept a JSON object, an array or a string."""
        if isinstance(value, str):
            return self.from_text(value)
        return self.convert_parts(value, lambda part, item: part.from_json(item))

    def to_json(self, number: int, names: Names | None = None) -> str:
        """Return the text of a JSON object."""
        return json.dumps(vars(self.decode_parts(number, lambda part, n: part.to_json(n, names))))


class TupleType(RecordType):
    """A `tuple[A, B]`. Its text is `bob:100`, or a JSON array.

    It is encoded as the record `tuple(item0, item1)`.
    """

    TITLE = "tuple"

    def __init__(self, items: Sequence[Scalar]) -> None:
        parts = dict(zip(list_item_names(len(items)), items, strict=True))
        super().__init__(self.TITLE, parts)
        item_types = [item.written for item in items]
        self.written = f"tuple[{', '.join(item_types)}]"
        self.pasted = ":".join(item_types)
        self.expected = f"a {self.written}"
        self.given_as = self.expected

    @property
    def children(self) -> Mapping[str, Scalar]:
        """The items by index."""
        return {str(index): item for index, item in enumerate(self.parts.values())}

    def convert_parts(self, value: Any, convert: Callable[[Scalar, Any], Any]) -> dict[str, Any]:
        """Convert the items of any tuple or list, or of a dict with the keys of `children`."""
        if isinstance(value, Mapping) and value.keys() == self.children.keys():
            value = [value[index] for index in self.children]
        elif isinstance(value, tuple):
            value = tuple(value)  # the field names of a NamedTuple do not matter
        return super().convert_parts(value, convert)

    def decode_parts(self, number: int, decode: Callable[[Scalar, int], Any]) -> Any:
        """Unpack a stored number into a plain tuple, and apply `decode` to each item."""
        return tuple(map(decode, self.parts.values(), self.numbers(number)))

    def from_text(self, text: str) -> object:
        """Also take a JSON array."""
        if not text.lstrip().startswith("["):
            return super().from_text(text)
        try:
            items = json.loads(text, parse_int=str)
        except (ValueError, RecursionError):
            raise self.make_value_error(text, f"write a JSON array, or {self.pasted}") from None
        return self.from_json(items)

    def to_json(self, number: int, names: Names | None = None) -> str:
        """Return the text of a JSON array."""
        return json.dumps(self.decode_parts(number, lambda item, n: item.to_json(n, names)))


def list_item_names(length: int) -> list[str]:
    """Return the field names of the record that encodes a tuple."""
    return [f"item{index}" for index in range(length)]


def make_record_type(title: str, parts: Mapping[str, Scalar]) -> RecordType:
    """Return the type of a record, or of the tuple that it encodes."""
    if title == TupleType.TITLE and list(parts) == list_item_names(len(parts)):
        return TupleType(list(parts.values()))
    return RecordType(title, parts)


class OptionalType(Compound):
    """`X | None`: a bool and an X. None is stored as 0, and its text is empty or `none`."""

    def __init__(self, _title: str, parts: Mapping[str, Scalar]) -> None:
        super().__init__("optional", "Optional", parts)
        _, self.inner = parts.values()
        self.written = f"{self.inner.written} | None"
        self.expected = f"{self.inner.expected}, or None"
        self.pasted = f"{self.inner.pasted or self.inner.expected}, or none"

    @property
    def children(self) -> Mapping[str, Scalar]:
        """The presence flag and the X, which has the path of the optional value itself."""
        flag, inner = self.parts.values()
        return {IS_SET: flag, "": inner}

    def iter_leaves(self, stored: int | None, path: str = "") -> Iterator[Leaf]:
        """Yield the presence flag, then the X's leaves. For None, those have no numbers."""
        if stored is None:
            return super().iter_leaves(None, path)
        is_set, inner = self.numbers(stored)
        return iter_child_leaves(self, [is_set, inner if is_set else None], path)

    def build(self, get_leaf: LeafSource, path: str = "") -> int:
        """Build the X, or 0 for None."""
        is_set, inner = build_children(self, get_leaf, path)
        return self.joined([is_set, inner]) if is_set else 0

    def from_python(self, value: object, resolver: Resolver) -> int:
        """Take None, or an X."""
        return 0 if value is None else self.joined([1, self.inner.from_python(value, resolver)])

    def from_text(self, text: str) -> object:
        """Accept `none`, an empty string, or the string form of an X."""
        return None if parse_none_cell(self, text) is None else self.inner.from_text(text)

    def from_json(self, value: object) -> object:
        """Take null, or an X."""
        if isinstance(value, str):
            return self.from_text(value)
        return None if value is None else self.inner.from_json(value)

    def decode_parts(self, number: int, decode: Callable[[Scalar, int], Any]) -> Any:
        """Return None, or `decode` applied to the X."""
        is_set, inner = self.numbers(number)
        return decode(self.inner, inner) if is_set else None

    def to_json(self, number: int, names: Names | None = None) -> str | bool:
        """Return `none`, or the X."""
        value = self.decode_parts(number, lambda part, n: part.to_json(n, names))
        return "none" if value is None else str(value)


def parse_none_cell(type_: Scalar, cell: object) -> object:
    """Return None if the type is optional and the cell is empty or `none`; else the cell."""
    if isinstance(type_, OptionalType) and isinstance(cell, str) and not is_enum_member(cell):
        return None if cell.strip() in {"", "none", "None"} else cell
    return cell


def has_arbitrary_default(type_: Scalar, zero: int) -> bool:
    """Return whether a missing entry reads as an enum's first member, as none has value 0."""
    if isinstance(type_, RecordType):
        return any(map(has_arbitrary_default, type_.parts.values(), type_.numbers(zero)))
    return isinstance(type_, EnumType) and not type_.has_zero and not zero


TypeLookup = Callable[[str], Scalar | None]


@lru_cache(maxsize=1024)
def parse_type_name(name: str, lookup: TypeLookup) -> Scalar | None:
    """Return the type with this name, or None if no class can define it."""
    with suppress(ValueError, RecursionError, InvalidInput):
        type_ = _build_type(json.loads(bytes.fromhex(name.removeprefix(PREFIX))), lookup, 0)
        return type_ if type_.name == name else None
    return None


def _build_type(definition: object, lookup: TypeLookup, depth: int) -> Scalar:
    match definition:
        case str() if not definition.startswith(PREFIX) and (type_ := lookup(definition)):
            return type_
        case ["enum" | "flag" as tag, str(title), dict(members), str(digest), bool(has_zero)]:
            are_in_range = all(type(n) is int and 0 <= n < 1 << 64 for n in members.values())
            is_valid_size = 0 < len(members) <= MAX_MEMBERS
            if are_in_range and is_valid_size and are_valid_names([title, *members]):
                enum_type = EnumType if tag == "enum" else FlagType
                return enum_type(title, members, digest, has_zero)
        case [tag, str(title), dict(parts)] if (
            are_valid_names([title, *parts]) and depth < MAX_WORDS
        ):
            types = {name: _build_type(part, lookup, depth + 1) for name, part in parts.items()}
            make_type = make_record_type if tag == "record" else OptionalType
            compound = make_type(title, types)
            if 0 < compound.pieces <= MAX_WORDS:
                return compound
    raise InvalidInput("invalid type definition")


def are_valid_names(names: Sequence[str]) -> bool:
    """Return whether a type, its parts and its members can have these names."""
    return all(name.isidentifier() and not name.startswith("__") for name in names)
