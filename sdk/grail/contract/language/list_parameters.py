"""Lists as parameters, such as `payments: list[tuple[Owner, U64]]`.

Each length is an execution path with its own circuit. So a method gets a Python list of exactly the
caller's items, and nothing is padded. Each value in it is a private input, as a parameter is.
"""

from __future__ import annotations

import re
import typing
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from grail.contract.bytes32.traced import Bytes32
from grail.contract.maps.hashes import Hash
from grail.contract.signed.keys import PublicKey
from grail.contract.values import Condition, Id, Number, Owner, Signed, Text, Token, Wide
from grail.errors import InvalidInput

MAX_ITEMS = 64
"""Maximum number of items in a list."""

MAX_LENGTHS = 16
"""Maximum number of different lengths that one list may have."""

MAX_PARTS = 8
"""Maximum number of values in an item that is a tuple."""

ItemClass = type[Number] | type[Condition] | type[Id]

_CLASSES: Mapping[str, ItemClass] = {
    each.__name__: each
    for each in (Number, Wide, Signed, Condition, Text, Owner, Token, Hash, PublicKey, Bytes32)
}
_WRITTEN = {"Number": "U64", "Condition": "bool", "Text": "str"}
_GROUPED = re.compile(r"(?<![0-9])[0-9]{1,3}(?:,[0-9]{3}(?![\w:]))+")
_DESCRIBED = re.compile(r"list\[([\w,]+)\]\[([0-9]{1,2})\.\.([0-9]{1,2})\]")


@dataclass(frozen=True)
class Length:
    """The length of a list parameter: `path: Annotated[list[Hash], Length(20)]`.

    `Length(20)` is exactly 20 items, and `Length(0, 4)` is 0 to 4. The default is 1 to 8.
    """

    least: int
    most: int | None = None


@dataclass(frozen=True)
class Items:
    """A list argument as stored numbers, with a row for each item."""

    rows: tuple[tuple[int, ...], ...]


@dataclass(frozen=True)
class ListType:
    """The type of a list parameter. With several `parts`, each item is a tuple."""

    parts: tuple[ItemClass, ...]
    least: int
    most: int

    @property
    def __name__(self) -> str:
        """The type's name in a description, such as `list[Owner,Number][1..8]`."""
        return f"list[{','.join(self.names)}][{self.least}..{self.most}]"

    @property
    def names(self) -> list[str]:
        """The names of the parts' types in a description."""
        return [each.__name__ for each in self.parts]

    @property
    def written(self) -> list[str]:
        """The names of the parts' types in an app's class."""
        return [_WRITTEN.get(name, name) for name in self.names]

    @property
    def lengths(self) -> range:
        """The lengths that a caller's list may have."""
        return range(self.least, self.most + 1)

    @property
    def expected(self) -> str:
        """The lengths in words, such as `1 to 8 items`."""
        least = f"{self.least} to " * (self.least < self.most)
        return f"{least}{self.most} item{'s' * (self.most != 1)}"

    def __str__(self) -> str:
        item = ", ".join(self.written)
        return f"list[{item if len(self.parts) == 1 else f'tuple[{item}]'}] of {self.expected}"

    def made(self, rows: Iterable[Sequence[Any]], value: Callable[[Any, Any], Any]) -> list[Any]:
        """Return the list that Python sees. `value` converts a row's cell, given its class."""
        items = [tuple(map(value, self.parts, row)) for row in rows]
        return items if len(self.parts) > 1 else [item for [item] in items]

    def cells(self, item: Any) -> Sequence[Any]:
        """Return the values of one item."""
        return tuple(item) if len(self.parts) > 1 else (item,)

    def input_names(self, name: str, length: int) -> list[list[str]]:
        """Return the names of the private inputs for each item, such as `payments[0][1]`."""
        ends = [f"[{at}]" for at in range(len(self.parts))] if len(self.parts) > 1 else [""]
        return [[f"{name}[{at}]{end}" for end in ends] for at in range(length)]

    def inputs(self, name: str, items: Items) -> dict[str, int]:
        """Return the private inputs of an argument."""
        found = {length_input(name): len(items.rows)}
        for names, row in zip(self.input_names(name, len(items.rows)), items.rows, strict=True):
            found |= zip(names, row, strict=True)
        return found

    def items(self, name: str, private: Mapping[str, int]) -> Items:
        """The reverse of `inputs`."""
        names = self.input_names(name, private[length_input(name)])
        return Items(tuple(tuple(private[each] for each in row) for row in names))

    def split(self, text: str) -> list[Any]:
        """Return the items of a text from a shell or a form, such as `bob:100,carol:200`.

        Raises `InvalidInput` where a comma seems to group the digits of one number.
        """
        if issubclass(self.parts[-1], Number) and (grouped := _grouped_number(text)):
            raise InvalidInput(
                f"got {grouped[:60]!r}, which looks like one number, but a comma ends an item",
                hint="write each number as digits only, such as 1000",
            )
        words = [word.strip() for word in text.split(",")] if text.strip() else []
        if len(self.parts) == 1:
            return words
        return [tuple(part.strip() for part in word.split(":")) for word in words]


def _grouped_number(text: str) -> str:
    """Return digits such as `1,000`, or `1,500` where other commas have a space after them.

    Without either sign, `1,500` is two items, as `100,200` is.
    """
    found = (each[0] for each in _GROUPED.finditer(text))
    return next((each for each in found if ",0" in each or ", " in text), "")


def length_input(name: str) -> str:
    """Return the name of the private input that has a list's length."""
    return f"len({name})"


def described_list(type_: str) -> ListType | None:
    """Return the list that a type's name in a description stands for, or None."""
    found = _DESCRIBED.fullmatch(type_)
    if found is None or not _CLASSES.keys() >= {*(names := found[1].split(","))}:
        return None
    return ListType(tuple(_CLASSES[name] for name in names), int(found[2]), int(found[3]))


def input_type(parameters: Mapping[str, str], name: str) -> str:
    """Return the type of a private input that is a parameter or a value in a list, or else ""."""
    of, *places = name.replace("]", "").split("[")
    if not places or (listed := described_list(parameters.get(of, ""))) is None:
        return parameters.get(name, "")
    return listed.names[int(places[1]) if len(places) > 1 else 0]


def stated_lengths(annotated: object) -> list[Length]:
    """Return each `Length` in an annotation."""
    return [each for each in getattr(annotated, "__metadata__", ()) if isinstance(each, Length)]


def list_type(
    what: str, hint: object, stated: Sequence[Length], classes: Mapping[object, ItemClass]
) -> ListType:
    """Return the type of the parameter `what`, which is a list. Raises `InvalidInput`."""
    [item, *more] = typing.get_args(hint) or (None,)
    is_tuple = typing.get_origin(item) is tuple
    parts = [classes.get(each) for each in (typing.get_args(item) if is_tuple else (item,))]
    known = tuple(each for each in parts if each is not None and each in _CLASSES.values())
    if more or len(known) != len(parts) or not 1 + is_tuple <= len(parts) <= MAX_PARTS:
        raise InvalidInput(
            f"{what} is a list of items that a method cannot take",
            hint="write list[U64], or use U128, I64, bool, str, Owner, Token, Hash or Bytes32, "
            f"or a tuple of 2 to {MAX_PARTS} of these: list[tuple[Owner, U64]]",
        )
    length = stated[-1] if stated else Length(1, 8)
    least, most = length.least, length.least if length.most is None else length.most
    are_whole = type(least) is int and type(most) is int
    if not (are_whole and 0 <= least <= most and 0 < most <= MAX_ITEMS):
        raise InvalidInput(
            f"{what} has a length from {least!r:.20} to {most!r:.20}, expected at most {MAX_ITEMS}",
            hint="write Length(20) for exactly 20 items, or Length(0, 4) for 0 to 4",
        )
    if most - least >= MAX_LENGTHS:
        raise InvalidInput(
            f"{what} has {most - least + 1} different lengths, expected at most {MAX_LENGTHS}",
            hint=f"each length is a circuit: allow fewer, or write Length({most}) for only one",
        )
    return ListType(known, least, most)
