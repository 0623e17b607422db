"""The base classes of ABI types. `scalars` and `composites` have the types themselves."""

# ruff: noqa: ARG002 -- all types have the same methods

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Literal

from grail.contract.abi.names import NameLookup, Names, Resolver
from grail.display.user_input import as_given
from grail.errors import InvalidInput

Kind = Literal[
    "number", "boolean", "text", "token", "owner", "coin", "escrow", "note", "hash", "object"
]

ID_BITS = 253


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
    file: Literal["", "json", "text", "table"] = ""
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
        return f"a {self.written}"

    def from_text(self, text: str) -> object:
        """Parse a string from a shell, a web form, JSON or a file into a Python argument."""
        return text

    def from_json(self, value: object) -> object:
        """Convert a value of the JSON API into a Python argument."""
        return self.from_text(value) if isinstance(value, str) else value

    def inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Return a proof's private inputs for the parameter `name`."""
        raise self.make_value_error(value)

    def make_value_error(self, value: object, hint: str = "", expected: str = "") -> InvalidInput:
        """Return the error for a value that is not of this type."""
        actual = as_given(value, 60).partition("\n")[0]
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

    def inputs(self, name: str, value: object, resolver: Resolver) -> dict[str, int]:
        """Return the one private input."""
        return {name: self.from_python(value, resolver)}

    def to_python(self, number: int, names: Names | None = None) -> Any:
        """Return a stored number as users see it. `from_text` reads the result's `str`."""
        return f"{number:064x}"

    def to_json(self, number: int, names: Names | None = None) -> str | bool:
        """Return a stored number for the JSON API. JavaScript would round a large integer."""
        value = self.to_python(number, names)
        return value if isinstance(value, bool) else str(value)

    def brief(self, number: int, name_of: NameLookup) -> int | bool | str:
        """Return a stored number for a trace or a `repr`."""
        value = self.to_python(number)
        return value if isinstance(value, int) else str(value)


@contextmanager
def prefix_errors(*labels: str) -> Iterator[None]:
    """Prefix an `InvalidInput`'s message with labels, such as an action and its parameter."""
    try:
        yield
    except InvalidInput as exc:
        exc.args = (": ".join([*filter(None, labels), str(exc)]),)
        raise
