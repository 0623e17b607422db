"""The base classes of ABI types. `scalars` and `composites` have the types themselves."""

# ruff: noqa: ARG002 -- all types have the same methods

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Literal, NamedTuple

from grail.contract.datatypes.abi.names import NameLookup, Names, Resolver
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input

Kind = Literal[
    "number", "boolean", "text", "token", "owner", "coin", "escrow", "note", "hash", "object"
]

ID_BITS = 253

IS_SET = "?"
"""The name of the child of an `X | None` that says whether it has a value."""


class Leaf(NamedTuple):
    """A value without parts, inside a stored value.

    `number` is the stored number, which `type.to_python` decodes: an `I64` has an offset. It is
    None inside an `X | None` that is None.
    """

    path: str
    type: Scalar
    number: int | None

    @property
    def is_presence_flag(self) -> bool:
        """Whether this leaf only says if an `X | None` has a value."""
        return self.path.endswith(IS_SET)


LeafSource = Callable[[str, "Scalar"], int | None]
"""Returns the stored number of the leaf with this path and type. None is stored as 0."""


def join_path(path: str, child: str) -> str:
    """Return the path of a child, such as `job.pay`, `span[0]` or `pay?`."""
    if child.isdecimal():
        return f"{path}[{child}]"
    if not path or child in {"", IS_SET}:
        return path + child
    return f"{path}.{child}"


class AbiType:
    """A parameter's type. Its parsers raise `InvalidInput`; callers add the location."""

    name: str
    """The type's text in a description. It is hashed into the ids of apps, so it never changes."""
    kind: Kind = "object"
    """The type's kind in the JSON API, which also selects its control in the page."""
    given_as = ""
    """For `help()`: what a caller passes, if the type's name does not say it."""
    pasted = ""
    """For a form: what to enter, if the kind does not say it."""
    choices: tuple[str, ...] = ()
    """For a form: the texts of all values, if they are few."""
    file_format: Literal["", "json", "text", "table"] = ""
    """What the file has that `@FILE` names in a shell. If empty, `@` is an ordinary character."""
    is_secret = False
    """Whether errors must not repeat a value."""

    @property
    def written(self) -> str:
        """The type as an app's author writes it."""
        return self.name

    @property
    def expected(self) -> str:
        """A valid value in words, for errors."""
        # A leading U is spoken as "you", as in U64.
        return f"{'an' if self.written.startswith(tuple('AEIO')) else 'a'} {self.written}"

    @property
    def children(self) -> Mapping[str, Scalar]:
        """The direct subtypes by name, in stored order.

        A record and a message have their fields, and a tuple has "0", "1" and so on. `X | None`
        has `IS_SET`, and the X under the name "". A list has the children of an item that is a
        tuple, or else the item under the name "".
        """
        return {}

    def iter_leaves(self, stored: Any, path: str = "") -> Iterator[Leaf]:
        """Yield the leaves of a stored value, in stored order. Their paths begin with `path`.

        Coins, prices and secrets are not stored values, so they have no leaves.
        """
        return iter(())

    def build(self, get_leaf: LeafSource, path: str = "") -> Any:
        """Return the stored value whose leaves `get_leaf` supplies: the inverse of `iter_leaves`.

        It asks for every leaf once, in the order of `iter_leaves`, and discards those of an
        `X | None` that is not set. It does not check that a number fits its type.
        """
        raise TypeError(f"a {self.written} is not built from leaves")

    def from_text(self, text: str) -> object:
        """Parse a string from a shell, a web form, JSON or a file into a Python argument."""
        return text

    def from_json(self, value: object) -> object:
        """Convert a value of the JSON API into a Python argument."""
        return self.from_text(value) if isinstance(value, str) else value

    def build_private_inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Return a proof's private inputs for the parameter `name`."""
        raise self.make_value_error(value)

    def make_value_error(self, value: object, hint: str = "", expected: str = "") -> InvalidInput:
        """Return the error for a value that is not of this type."""
        actual = format_input(value, 60).partition("\n")[0]
        type_name = type(value).__name__
        actual = f"a value of type {type_name}" if self.is_secret else f"{actual} ({type_name})"
        return InvalidInput(f"got {actual}, expected {expected or self.expected}", hint=hint)


class Scalar(AbiType):
    """A type whose value is one stored number. Fields, maps, events and messages have these.

    This class itself stands for a type that this version does not know.
    """

    stored_as = "id"
    """The type of a field on chain."""
    bits = ID_BITS
    """The size of the stored number."""
    pieces = 1
    """The number of fields that a value takes on chain. Each of several has 128 bits."""
    in_lists = True
    """Whether a list parameter may have such items."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __repr__(self) -> str:
        return f"<type {self.name}>"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Scalar) and other.name == self.name

    def __hash__(self) -> int:
        return hash(self.name)

    def iter_leaves(self, stored: int | None, path: str = "") -> Iterator[Leaf]:
        """Yield the leaves of a stored number. Pass None to list only their paths and types."""
        yield Leaf(path, self, stored)

    def build(self, get_leaf: LeafSource, path: str = "") -> int:
        """Return the stored number whose leaves `get_leaf` supplies."""
        number = get_leaf(path, self)
        return 0 if number is None else number

    def from_python(self, value: object, resolver: Resolver) -> int:
        """Return the stored number of a value."""
        raise self.make_value_error(
            value, "use a newer version of Grail Pro, which knows this type"
        )

    def from_cell(self, cell: object) -> object:
        """Convert a cell of a file or a table into a Python argument."""
        return self.from_text(cell) if isinstance(cell, str) else cell

    def is_typical_cell(self, cell: object) -> bool:
        """Whether a valid cell suggests that its column has this type."""
        return True

    def build_private_inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Return the one private input."""
        return {name: self.from_python(value, resolver)}

    def to_python(self, number: int, names: Names | None = None) -> Any:
        """Return a stored number as users see it. `from_text` reads the result's `str`."""
        return f"{number:064x}"

    def to_json(self, number: int, names: Names | None = None) -> str | bool:
        """Return a stored number for the JSON API. JavaScript would round a large integer."""
        value = self.to_python(number, names)
        return value if isinstance(value, bool) else str(value)

    def format_briefly(self, number: int, name_of: NameLookup) -> int | bool | str:
        """Return a stored number for a trace or a `repr`."""
        value = self.to_python(number)
        return value if isinstance(value, int) else str(value)


def iter_child_leaves(
    type_: AbiType, numbers: Iterable[int | None] | None, path: str
) -> Iterator[Leaf]:
    """Yield the leaves of a type's children, given the stored number of each, or None."""
    children = type_.children
    if numbers is None:
        numbers = [None] * len(children)
    for (name, child), number in zip(children.items(), numbers, strict=True):
        yield from child.iter_leaves(number, join_path(path, name))


def build_children(type_: AbiType, get_leaf: LeafSource, path: str) -> tuple[int, ...]:
    """Return the stored number of each of a type's children."""
    children = type_.children.items()
    return tuple(child.build(get_leaf, join_path(path, name)) for name, child in children)


@contextmanager
def prefix_errors(*labels: str) -> Iterator[None]:
    """Prefix an `InvalidInput`'s message with labels, such as an action and its parameter."""
    try:
        yield
    except InvalidInput as exc:
        exc.args = (": ".join([*filter(None, labels), str(exc)]),)
        raise
