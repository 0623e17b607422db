"""The types of composite parameters: lists, signed messages, prices, secrets and coins."""

# ruff: noqa: ARG002 -- all types have the same methods

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from grail.contract.datatypes.abi.defined import parse_none_cell
from grail.contract.datatypes.abi.message_shape import MessageShape
from grail.contract.datatypes.abi.names import Resolver
from grail.contract.datatypes.abi.scalars import (
    ADAPTER_NOTES,
    EXCHANGE,
    U64,
    Integer,
    parse_json_parts,
    parse_part_integer,
)
from grail.contract.datatypes.abi.types import (
    ID_BITS,
    AbiType,
    Leaf,
    LeafSource,
    Scalar,
    build_children,
    iter_child_leaves,
)
from grail.errors import InvalidInput
from grail.user_input.pasted_text import read_pasted_outpoint

NOTE_PART = "note's secret"
"""The name of a note's private input. No part of another argument has this name."""

_GROUPED_AMOUNT = re.compile(r"(?<![\w.])[0-9]{1,3}(?:,[0-9]{3}){1,9}(?:\.[0-9]+)? +[A-Za-z]\w*")
"""An amount such as `1,500.25 USD`, which must not become two items."""

_THOUSANDS_GROUPED = re.compile(r"(?<![0-9])[0-9]{1,3}(?:,[0-9]{3}(?![\w:]))+")


def split_on_commas(text: str, item_type: AbiType | None = None) -> list[str]:
    """Split a comma-separated string into its stripped items."""
    if item_type is EXCHANGE:  # an exchange is shown with a comma, which ends no item
        for note in ADAPTER_NOTES.values():
            text = text.replace(note, "")
    return [item.strip() for item in text.split(",")] if text.strip() else []


def make_length_input_name(name: str) -> str:
    """Return the name of the private input that has a list's length."""
    return f"len({name})"


@dataclass(frozen=True)
class Items:
    """A list argument as stored numbers, with a row for each item."""

    rows: tuple[tuple[int, ...], ...]


class CheckedItems(list[Any]):
    """A list whose bare numbers count units: a command, the JSON API or a replay has checked it."""


@dataclass(frozen=True)
class ListOf(AbiType):
    """A list of values. With several `types`, each item is a tuple."""

    types: tuple[Scalar, ...]
    least: int
    most: int
    file_format = "table"

    def __post_init__(self) -> None:
        items = ",".join(type_.name for type_ in self.types)
        vars(self)["name"] = f"list[{items}][{self.least}..{self.most}]"

    @property
    def written(self) -> str:
        """The type for display, such as `list[tuple[Owner, U64]] of 1 to 8 items`."""
        item = ", ".join(type_.written for type_ in self.types)
        if len(self.types) != 1:
            item = f"tuple[{item}]"
        return f"list[{item}] of {self.length_text}"

    @property
    def lengths(self) -> range:
        """The lengths that a caller's list may have."""
        return range(self.least, self.most + 1)

    @property
    def length_text(self) -> str:
        """The lengths in words, such as `1 to 8 items`."""
        prefix = f"{self.least} to " if self.least < self.most else ""
        noun = "item" if self.most == 1 else "items"
        return f"{prefix}{self.most} {noun}"

    @property
    def children(self) -> Mapping[str, Scalar]:
        """The types of the values in one item."""
        if len(self.types) == 1:
            return {"": self.types[0]}
        return {str(index): type_ for index, type_ in enumerate(self.types)}

    def iter_leaves(self, stored: Items, path: str = "") -> Iterator[Leaf]:
        """Yield the leaves of each item, with paths such as `payments[0].to`."""
        for index, row in enumerate(stored.rows):
            yield from iter_child_leaves(self, row, f"{path}[{index}]")

    def build(self, get_leaf: LeafSource, path: str = "", length: int | None = None) -> Items:
        """Build a list of `length` items; by default, of the maximum length."""
        indexes = range(self.most if length is None else length)
        return Items(tuple(build_children(self, get_leaf, f"{path}[{index}]") for index in indexes))

    def list_input_names(self, name: str, length: int) -> list[list[str]]:
        """Return the names of the private inputs for each item, such as `payments[0][1]`."""
        suffixes = [""]
        if len(self.types) > 1:
            suffixes = [f"[{index}]" for index in range(len(self.types))]
        return [[f"{name}[{index}]{suffix}" for suffix in suffixes] for index in range(length)]

    def build_private_inputs(
        self, name: str, value: object, resolver: Resolver | None = None
    ) -> dict[str, int]:
        """Return the private inputs of `Items`, which `client.lists` reads from any source."""
        assert isinstance(value, Items)
        private = {make_length_input_name(name): len(value.rows)}
        input_names = self.list_input_names(name, len(value.rows))
        for names, row in zip(input_names, value.rows, strict=True):
            private |= zip(names, row, strict=True)
        return private

    def items(self, name: str, private: Mapping[str, int]) -> Items:
        """Rebuild a list argument from a proof's private inputs."""
        names = self.list_input_names(name, private[make_length_input_name(name)])
        return Items(tuple(tuple(private[input_name] for input_name in row) for row in names))

    def from_text(self, text: str) -> list[Any]:
        """Split a string such as `bob:100,carol:200` into cells.

        Refuses `1,000`, and `1,500` where other commas have a space after them. Without either
        sign, `1,500` is two items, as `100,200` is.
        """
        groups = _THOUSANDS_GROUPED.findall(text) if isinstance(self.types[-1], Integer) else []
        grouped = next((group for group in groups if ",0" in group or ", " in text), "")
        if isinstance(self.types[-1], Integer) and (amount := _GROUPED_AMOUNT.search(text)):
            grouped = amount[0]
        if grouped:
            raise InvalidInput(
                f"got {grouped[:60]!r}, which looks like one number, but a comma ends an item",
                hint="write each number as digits only, such as 1000",
            )
        items = split_on_commas(text, self.types[0])
        if len(self.types) == 1:
            return CheckedItems(map(self._parse_none_cells, items))
        rows = [tuple(map(str.strip, item.split(":"))) for item in items]
        return CheckedItems(map(self._parse_none_cells, rows))

    def from_json(self, value: object) -> object:
        """Accept a JSON array or a string."""
        if isinstance(value, list):
            value = CheckedItems(map(self._parse_none_cells, value))
        return super().from_json(value)

    def _parse_none_cells(self, item: Any) -> Any:
        if len(self.types) == 1:
            return parse_none_cell(self.types[0], item)
        is_row = isinstance(item, tuple | list) and len(item) == len(self.types)
        make_row = getattr(item, "_make", type(item))  # a NamedTuple takes no iterable
        return make_row(map(parse_none_cell, self.types, item)) if is_row else item


@dataclass(frozen=True)
class SignedMessageType(AbiType):
    """The type of a signed message, which callers pass as a string."""

    shape: MessageShape
    kind = "text"
    file_format = "text"

    def __post_init__(self) -> None:
        vars(self)["name"] = self.shape.type_name

    @property
    def written(self) -> str:
        """The type for display, such as `Signed[Voucher(channel, total)]`."""
        return f"Signed[{self.shape}]"

    @property
    def children(self) -> Mapping[str, Scalar]:
        """The signed fields, without the key and the signature."""
        return self.shape.types

    def iter_leaves(self, stored: Sequence[int] | None, path: str = "") -> Iterator[Leaf]:
        """Yield the leaves of a message, given the stored number of each of `shape.names`."""
        return iter_child_leaves(self, stored, path)

    def build(self, get_leaf: LeafSource, path: str = "") -> tuple[int, ...]:
        """Return the stored number of each of `shape.names`."""
        return build_children(self, get_leaf, path)


@dataclass(frozen=True)
class NamedPartsType(AbiType):
    """Numbers by name, such as a signed price. `parts` has those that the method's circuits use."""

    name: str
    parts: tuple[str, ...] = ()
    file_format = "json"
    pasted = "paste dict(oracle.sign(...))"
    hint = "have an oracle sign the value: oracle.sign(app, value)"

    def from_text(self, text: str) -> object:
        """Read a JSON object, or a dict as Python prints it."""
        return parse_json_parts(text)

    def from_json(self, value: object) -> object:
        """Read an object, or its text."""
        return parse_json_parts(value)

    def build_private_inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Return a private input for each part."""
        if not isinstance(value, Mapping) or not set(self.parts) <= set(value):
            raise self.make_value_error(value, self.hint)
        return {f"{name}.{part}": parse_part_integer(part, value[part]) for part in self.parts}


class PriceType(NamedPartsType):
    """A value that an oracle has signed."""

    given_as = "oracle.sign(app, value)"


class SecretType(NamedPartsType):
    """A secret number with its salt."""

    given_as = "the grail.Secret that was sealed"
    pasted = "paste dict(secret)"
    is_secret = True
    hint = "pass the grail.Secret(...) that was sealed"


class NoteType(NamedPartsType):
    """A note. A shell and the API name a wallet's note by its number, and look it up."""

    kind = "note"
    given_as = "a note, such as wallet.note(app, 0)"
    is_secret = True
    hint = "pass a grail.Note(), or wallet.note(app, 0) if the app is deployed"

    def from_text(self, text: str) -> object:
        """Leave the text as it is."""
        return text

    def build_private_inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Take a `Note`, or a dict with its `secret`."""
        if isinstance(value, Mapping) and list(value) == ["secret"]:
            secret = value["secret"]
            if type(secret) is not int or secret >> ID_BITS:
                raise self.make_value_error(value, self.hint, "a secret of at most 253 bits")
            value = {NOTE_PART: secret}
        elif not isinstance(value, Mapping) or not hasattr(value, "secret"):
            raise self.make_value_error(value, self.hint)
        return super().build_private_inputs(name, value, resolver)


@dataclass(frozen=True)
class InitialEntriesType(AbiType):
    """The initial entries of a map or a set. They become part of the description."""

    name: str

    def build_private_inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Return no input: the main UTXO stores only the entries' Merkle root."""
        return {}


class CoinReferenceType(AbiType):
    """Coins that a call takes. `what` names their class, and `is_list` says if they are several."""

    what: str
    is_list: bool

    def parse_id(self, value: object) -> object:
        """Read the id of one coin: its serial number."""
        return U64.from_json(value)

    def from_text(self, text: str) -> object:
        """Read ids with commas between them."""
        if self.is_list:
            return [self.parse_id(item) for item in split_on_commas(text)]
        return self.parse_id(text)

    def from_json(self, value: object) -> object:
        """Read an id, an array of ids, or their text."""
        if self.is_list and isinstance(value, list):
            return [self.parse_id(item) for item in value]
        return self.from_text(value) if isinstance(value, str) else self.parse_id(value)


class GuardedCoinsType(CoinReferenceType):
    """One guarded coin of the app, or a tuple of them, with the kind and the class of each."""

    kind = "coin"

    def __init__(self, classes: tuple[str, ...], kinds: tuple[int, ...] = ()) -> None:
        self.name = ", ".join(classes)
        self.what = classes[0]
        self.is_list = len(classes) > 1
        self.kinds = kinds


class ForeignCoinType(CoinReferenceType):
    """A coin of class `coin` of the app that `field` names, such as `box.Locker`."""

    kind = "coin"
    is_list = False

    def __init__(self, field: str, coin: str) -> None:
        self.name = f"{field}.{coin}"
        self.what = self.name
        self.field = field
        self.coin = coin


class EscrowsType(CoinReferenceType):
    """One escrow, such as an order, or a list of them."""

    kind = "escrow"

    def __init__(self, what: str, *, is_list: bool) -> None:
        self.name = f"list[{what}]" if is_list else what
        self.what = what
        self.is_list = is_list

    def parse_id(self, value: object) -> object:
        """Read the id of one escrow: its outpoint."""
        return read_pasted_outpoint(value) if isinstance(value, str) else value
