"""The types of parameters that are several numbers, or coins."""

# ruff: noqa: ARG002 -- all types have the same methods

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from grail.contract.abi.defined import none_or_cell
from grail.contract.abi.message_shape import MessageShape
from grail.contract.abi.names import Resolver
from grail.contract.abi.scalars import U64, Integer, json_parts, part_number
from grail.contract.abi.types import ID_BITS, AbiType, Scalar
from grail.display.user_input import outpoint
from grail.errors import InvalidInput

NOTE_PART = "note's secret"
"""The name of a note's private input. No part of another argument has this name."""

_GROUPED = re.compile(r"(?<![0-9])[0-9]{1,3}(?:,[0-9]{3}(?![\w:]))+")


def words(text: str) -> list[str]:
    """Return the items of a text that has commas between them."""
    return [word.strip() for word in text.split(",")] if text.strip() else []


def length_input(name: str) -> str:
    """Return the name of the private input that has a list's length."""
    return f"len({name})"


@dataclass(frozen=True)
class Items:
    """A list argument as stored numbers, with a row for each item."""

    rows: tuple[tuple[int, ...], ...]


@dataclass(frozen=True)
class ListOf(AbiType):
    """A list of values. With several `types`, each item is a tuple."""

    types: tuple[Scalar, ...]
    least: int
    most: int
    file = "table"

    def __post_init__(self) -> None:
        items = ",".join(each.name for each in self.types)
        vars(self)["name"] = f"list[{items}][{self.least}..{self.most}]"

    @property
    def written(self) -> str:
        """Such as `list[tuple[Owner, U64]] of 1 to 8 items`."""
        item = ", ".join(each.written for each in self.types)
        return f"list[{item if len(self.types) == 1 else f'tuple[{item}]'}] of {self.length}"

    @property
    def lengths(self) -> range:
        """The lengths that a caller's list may have."""
        return range(self.least, self.most + 1)

    @property
    def length(self) -> str:
        """The lengths in words, such as `1 to 8 items`."""
        least = f"{self.least} to " * (self.least < self.most)
        return f"{least}{self.most} item{'s' * (self.most != 1)}"

    def input_names(self, name: str, length: int) -> list[list[str]]:
        """Return the names of the private inputs for each item, such as `payments[0][1]`."""
        ends = [f"[{at}]" for at in range(len(self.types))] if len(self.types) > 1 else [""]
        return [[f"{name}[{at}]{end}" for end in ends] for at in range(length)]

    def inputs(self, name: str, value: object, resolver: Resolver | None = None) -> dict[str, int]:
        """Return the private inputs of `Items`, which `client.lists` reads from any source."""
        assert isinstance(value, Items)
        found = {length_input(name): len(value.rows)}
        for names, row in zip(self.input_names(name, len(value.rows)), value.rows, strict=True):
            found |= zip(names, row, strict=True)
        return found

    def items(self, name: str, private: Mapping[str, int]) -> Items:
        """The reverse of `inputs`."""
        names = self.input_names(name, private[length_input(name)])
        return Items(tuple(tuple(private[each] for each in row) for row in names))

    def from_text(self, text: str) -> list[Any]:
        """Split a text such as `bob:100,carol:200` into cells.

        Refuses `1,000`, and `1,500` where other commas have a space after them. Without either
        sign, `1,500` is two items, as `100,200` is.
        """
        groups = _GROUPED.findall(text) if isinstance(self.types[-1], Integer) else []
        if grouped := next((each for each in groups if ",0" in each or ", " in text), ""):
            raise InvalidInput(
                f"got {grouped[:60]!r}, which looks like one number, but a comma ends an item",
                hint="write each number as digits only, such as 1000",
            )
        if len(self.types) == 1:
            return [*map(self._with_none, words(text))]
        return [self._with_none(tuple(map(str.strip, word.split(":")))) for word in words(text)]

    def from_json(self, value: object) -> object:
        """Take an array or a text."""
        if isinstance(value, list):
            value = [*map(self._with_none, value)]
        return super().from_json(value)

    def _with_none(self, item: Any) -> Any:
        if len(self.types) == 1:
            return none_or_cell(self.types[0], item)
        is_row = isinstance(item, tuple | list) and len(item) == len(self.types)
        return type(item)(map(none_or_cell, self.types, item)) if is_row else item


@dataclass(frozen=True)
class Message(AbiType):
    """A signed message, which is given as its text."""

    shape: MessageShape
    kind, file = "text", "text"

    def __post_init__(self) -> None:
        vars(self)["name"] = self.shape.described

    @property
    def written(self) -> str:
        """Such as `Signed[Voucher(channel, total)]`."""
        return f"Signed[{self.shape}]"


@dataclass(frozen=True)
class Parts(AbiType):
    """Numbers by name, such as a signed price. `parts` has those that the method's circuits use."""

    name: str
    parts: tuple[str, ...] = ()
    file, pasted = "json", "paste dict(oracle.sign(..))"
    hint = "have an oracle sign the value: oracle.sign(app, value)"

    def from_text(self, text: str) -> object:
        """Read a JSON object, or a dict as Python prints it."""
        return json_parts(text)

    def from_json(self, value: object) -> object:
        """Read an object, or its text."""
        return json_parts(value)

    def inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Return a private input for each part."""
        if not isinstance(value, Mapping) or not set(self.parts) <= set(value):
            raise self.wrong(value, self.hint)
        return {f"{name}.{part}": part_number(part, value[part]) for part in self.parts}


class PriceParts(Parts):
    """A value that an oracle has signed."""

    given_as = "oracle.sign(app, value)"


class SecretParts(Parts):
    """A secret number with its salt."""

    given_as, pasted, is_secret = "the grail.Secret that was sealed", "paste dict(secret)", True
    hint = "give the grail.Secret(..) that was sealed"


class NoteParts(Parts):
    """A note. A shell and the API name a wallet's note by its number, and look it up."""

    kind, given_as, is_secret = "note", "a note, such as wallet.note(app, 0)", True
    hint = "give wallet.note(app, 0), or a grail.Note()"

    def from_text(self, text: str) -> object:
        """Leave the text as it is."""
        return text

    def inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Take a `Note`, or a dict with its `secret`."""
        if isinstance(value, Mapping) and [*value] == ["secret"]:
            if type(secret := value["secret"]) is not int or secret >> ID_BITS:
                raise self.wrong(value, self.hint, "a secret of at most 253 bits")
            value = {NOTE_PART: secret}
        elif not isinstance(value, Mapping) or not hasattr(value, "secret"):
            raise self.wrong(value, self.hint)
        return super().inputs(name, value, resolver)


@dataclass(frozen=True)
class FirstEntries(AbiType):
    """The entries that a deployer gives to a map or a set. They become part of the description."""

    name: str

    def inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Return no input: the pool has only their root."""
        return {}


class Handles(AbiType):
    """Coins that a call takes. `what` names their class, and `is_list` says if they are several."""

    what: str
    is_list: bool

    def one(self, word: object) -> object:
        """Read the id of one coin: its serial number."""
        return U64.from_json(word)

    def from_text(self, text: str) -> object:
        """Read ids with commas between them."""
        return [*map(self.one, words(text))] if self.is_list else self.one(text)

    def from_json(self, value: object) -> object:
        """Read an id, an array of ids, or their text."""
        if self.is_list and isinstance(value, list):
            return [*map(self.one, value)]
        return self.from_text(value) if isinstance(value, str) else self.one(value)


class Coins(Handles):
    """One guarded coin of the app, or a tuple of them, with the kind and the class of each."""

    kind = "coin"

    def __init__(self, classes: tuple[str, ...], kinds: tuple[int, ...] = ()) -> None:
        self.name, self.what, self.is_list = ", ".join(classes), classes[0], len(classes) > 1
        self.kinds = kinds


class ForeignCoin(Handles):
    """A coin of class `coin` of the app that `field` names, such as `box.Locker`."""

    kind, is_list = "coin", False

    def __init__(self, field: str, coin: str) -> None:
        self.name = self.what = f"{field}.{coin}"
        self.field, self.coin = field, coin


class Escrows(Handles):
    """One escrow, such as an order, or a list of them."""

    kind = "escrow"

    def __init__(self, what: str, *, is_list: bool) -> None:
        self.name, self.what, self.is_list = f"list[{what}]" if is_list else what, what, is_list

    def one(self, word: object) -> object:
        """Read the id of one escrow: its outpoint."""
        return outpoint(word) if isinstance(word, str) else word
